package mongo

import (
	"slices"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"

	"github.com/replicante-io/playbooks/record"
)

// restarts counts the restarts of the members. The driver keeps asking each member for its state, and the answer identifies the process.
type restarts struct {
	mu      sync.Mutex
	members map[string]*processes // by address
}

type processes struct {
	current bson.ObjectID
	changes []time.Time
}

func (r *restarts) monitor() *event.ServerMonitor {
	return &event.ServerMonitor{ServerHeartbeatSucceeded: func(e *event.ServerHeartbeatSucceededEvent) {
		r.note(e.Reply.Addr.String(), e.Reply.TopologyVersionProcessID, time.Now())
	}}
}

func (r *restarts) note(address string, process bson.ObjectID, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch m := r.members[address]; {
	case process.IsZero():
	case m == nil:
		r.members[address] = &processes{current: process}
	case m.current != process:
		m.current, m.changes = process, append(recent(m.changes, now), now)
	}
}

func recent(times []time.Time, now time.Time) []time.Time {
	return slices.DeleteFunc(times, func(at time.Time) bool { return now.Sub(at) > record.RestartsWindow })
}

// Restarts returns record.ReplicaState.StoreRestarts.
func (s *database) Restarts() map[string]int {
	s.restarts.mu.Lock()
	defer s.restarts.mu.Unlock()
	counts := map[string]int{}
	for address, m := range s.restarts.members {
		m.changes = recent(m.changes, time.Now())
		if len(m.changes) > 0 {
			counts[address] = len(m.changes)
		}
	}
	return counts
}
