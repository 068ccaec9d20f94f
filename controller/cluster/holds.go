package cluster

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// A hold has a place that conflicts with none, so it stands outside the queue. It meets runs only at their locks:
//
//   - It gets none while a run is unbroken, and no run becomes so while a hold has one.
//   - When a batch ends, the holds that wait for nodes get a turn: no further batch opens until they have tried.

// turnLasts is how long after the last open batch has ended holds keep their turn. Those that are still blocked then wait for the next.
const turnLasts = 5 * time.Second

// precedes reports whether a run has to go before another one's next batch, because one of them is a hold.
func (one *capacity) precedes(other, p *place) bool {
	if p.hold != nil {
		return other.unbroken && !p.hold.IsReplacement()
	}
	return other.hold != nil && (other.turn && p.request.Yields && !p.unbroken || p.request.Unbroken && one.has(other))
}

// has reports whether a hold has locked its node.
func (one *capacity) has(p *place) bool {
	held := one.locks[p.hold.Node]
	return held != nil && held.runID == p.id
}

// giveTurns lets the holds that wait for nodes go next.
func (one *capacity) giveTurns(now time.Time) {
	for _, p := range one.places {
		if p.hold != nil && p.wantsTurn && p.run != nil && !one.has(p) {
			p.turn, one.turnsSince = true, now
			p.run.Unlocked(p.hold.Node)
		}
	}
}

// batchOpen reports whether a run that is no hold takes a node out of service.
func (one *capacity) batchOpen() bool {
	for _, held := range one.locks {
		if p := one.place(held.runID); !held.idle && !held.unsettled && p != nil && p.hold == nil {
			return true
		}
	}
	return false
}

// Decided takes note that a run has decided something, and whether it is unbroken now: see reservation.Request. A hold decides whenever its
// holder asks, so its turn ends without a timer.
func (c *Capacity) Decided(cluster, runID string, unbroken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.clusters[cluster]
	if one == nil || one.place(runID) == nil {
		return
	}
	p := one.place(runID)
	turn := p.turn && p.wantsTurn && (c.clock.Now().Sub(one.turnsSince) < turnLasts || one.batchOpen())
	if p.unbroken != unbroken || p.turn != turn {
		p.unbroken, p.turn = unbroken, turn
		one.wake()
	}
}

// wantsTurn reports whether a run is a hold that only other nodes may be keeping from its grant.
func wantsTurn(r *record.Run) bool {
	w := r.Waiting
	return r.Hold.Is(record.HoldWaiting) && r.Running() && (w == nil || w.For == record.WaitNode || w.For == record.WaitQueue || w.For == record.WaitGuard)
}

// wake tells each run what has changed for it: the holds that have their nodes, and that nobody is ahead of it any longer.
func (one *capacity) wake() {
	var holds []*record.Hold
	for _, p := range one.places {
		if p.hold != nil && one.has(p) {
			holds = append(holds, p.hold)
		}
	}
	for _, p := range one.places {
		if p.run == nil {
			continue
		}
		if !slices.Equal(p.knows, holds) {
			p.knows = holds
			p.run.Holds(holds)
		}
		if len(p.wants) > 0 && one.ahead(p) == nil {
			for _, node := range p.wants {
				p.run.Unlocked(node)
			}
			p.wants = nil
		}
	}
}

// LockedBy returns the run that has locked a node, or "".
func (c *Capacity) LockedBy(node record.NodeKey) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one := c.clusters[node.Cluster]; one != nil && one.locks[node.Node] != nil {
		return one.locks[node.Node].runID
	}
	return ""
}
