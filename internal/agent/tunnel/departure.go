package tunnel

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/election"
)

// moveTime is how long agents may need to find another replica after their own has left the election, apart from their random delay.
const moveTime = 10 * time.Second

// returnTime is how long agents may need to connect again after all replicas were down.
const returnTime = 20*time.Second + maxSpread

// departures tracks when replicas leave the election. Followers track this too, so that the time of a takeover counts.
type departures struct {
	mu      sync.Mutex // no other lock is taken while mu is held
	members []election.Leader
	movedBy map[string]time.Time // by instance: when the agents of a replica should have moved, if it has left
}

// noteMembers postpones the deadlines of the replicas in the election. It ignores a list without this replica, because after an outage
// of etcd all replicas have to join again.
func (h *Hub) noteMembers(replicas []election.Leader) {
	d := &h.departures
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.ContainsFunc(replicas, func(r election.Leader) bool { return r.Instance == h.config.Instance }) {
		d.members = replicas
	}
	for _, r := range d.members {
		d.movedBy[r.Instance] = time.Now().Add(moveTime + spread(h.agents.Load())) // replicas have about the same number of agents
	}
	maps.DeleteFunc(d.movedBy, func(_ string, at time.Time) bool { return time.Since(at) > awayFor })
}

// Departed reports whether a replica has left the election and has no working link. The second result is true once its agents have had
// the time to move. Departed does not block.
func (h *Hub) Departed(instance string) (gone, overdue bool) {
	if _, elects := h.replica(instance); elects || instance == h.config.Instance || h.reaches(instance) {
		return false, false
	}
	d := &h.departures
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.movedBy[instance].IsZero() { // the replica left before this process started, so its agents may have had no replica to reconnect to
		d.movedBy[instance] = time.Now().Add(returnTime)
	}
	return true, time.Now().After(d.movedBy[instance])
}

// reaches reports whether the link to a replica is up.
func (h *Hub) reaches(instance string) bool {
	h.mu.Lock()
	l := h.links[instance]
	h.mu.Unlock()
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.channel != nil
}
