package tunnel

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/election"
)

const (
	// spreadPerAgent is the average interval between reconnects when all agents of a replica move elsewhere.
	spreadPerAgent = 2 * time.Millisecond
	// minSpread keeps even a small number of agents from reconnecting at the same moment.
	minSpread = 100 * time.Millisecond
	// maxConcurrentAnnouncements bounds the announcements in flight.
	maxConcurrentAnnouncements = 64
)

// lastAnnouncement records the last announcement to this replica's agents.
type lastAnnouncement struct {
	instances []string
	agents    int64
	left      time.Time // when the agents were last asked to leave
}

// outdated reports whether the agents need a new announcement, and if so records the announcement as sent. The loss of a replica is not announced,
// because the remaining replicas are busy accepting its agents.
func (a *lastAnnouncement) outdated(h *Hub, replicas []election.Leader) bool {
	outdated := false
	instances := make([]string, len(replicas))
	for i, r := range replicas {
		instances[i] = r.Instance
		outdated = outdated || !slices.Contains(a.instances, r.Instance)
	}
	a.instances = instances
	agents := h.agents.Load()
	if spread(agents) >= 2*spread(a.agents) {
		outdated = true
	}
	// Each announcement restarts the agents' random delay, so wait for the longest possible delay before asking them to leave again.
	if h.cutOff.Load() && time.Since(a.left) > h.config.CutOffTimeout+spread(agents) {
		outdated, a.left = true, time.Now()
	}
	if outdated || agents < a.agents {
		a.agents = agents
	}
	return outdated
}

func spread(agents int64) time.Duration {
	return min(max(time.Duration(agents)*spreadPerAgent, minSpread), maxSpread)
}

// announcement returns the current announcement as JSON.
func (h *Hub) announcement() []byte {
	a := announcement{Self: h.config.URL, SpreadMS: int(spread(h.agents.Load()).Milliseconds()), Leave: h.cutOff.Load()}
	for _, r := range h.config.Replicas() {
		a.Replicas = append(a.Replicas, r.Advertise)
	}
	encoded, _ := json.Marshal(a) // encoding strings and numbers cannot fail
	return encoded
}

// announceAll sends the announcement to all agents of this replica whenever the channel due fires. Failures are ignored, because an
// announcement is only a hint.
func (h *Hub) announceAll(due <-chan struct{}) {
	for {
		select {
		case <-due:
		case <-h.life.Done():
			return
		}
		h.mu.Lock()
		tunnels := slices.Collect(maps.Values(h.tunnels))
		h.mu.Unlock()
		news := h.announcement()
		var senders errgroup.Group
		senders.SetLimit(maxConcurrentAnnouncements)
		for _, t := range tunnels {
			senders.Go(func() error {
				ctx, cancel := context.WithTimeout(h.life, time.Second)
				defer cancel()
				t.exchange(ctx, &message{Method: http.MethodPost, Path: pathReplicas, body: news})
				return nil
			})
		}
		_ = senders.Wait() // the goroutines return no errors
	}
}
