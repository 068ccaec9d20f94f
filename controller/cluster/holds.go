package cluster

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// A hold never waits in the queue. It competes with runs only for node locks, by two rules:
//
//   - A hold gets no lock while a run is "unbroken", which means that it is in maintenance or runs stages together.
//     Likewise, a batch that needs either gets no lock while a hold has one. A rollback skips maintenance instead.
//   - When a batch ends, the waiting holds get a turn. No further batch opens until they have tried to lock their nodes.

// turnLasts is how long holds keep their turn after the last open batch has ended. A hold that is still blocked then waits for
// the next turn.
const turnLasts = 5 * time.Second

// precedes reports whether the rules for holds make p wait for the other run before locking nodes.
func (state *clusterState) precedes(other, p *place) bool {
	if p.hold != nil {
		return other.unbroken && !p.hold.IsReplacement()
	}
	return other.hold != nil && (other.turn && p.request.Yields && !p.unbroken || p.request.Unbroken && state.holdHasLock(other))
}

// holdHasLock reports whether a hold has locked its node.
func (state *clusterState) holdHasLock(p *place) bool {
	held := state.locks[p.hold.Node]
	return held != nil && held.runID == p.id
}

// giveTurns lets the holds that wait for nodes go next.
func (state *clusterState) giveTurns(now time.Time) {
	for _, p := range state.places {
		if p.hold != nil && p.wantsTurn && p.run != nil && !state.holdHasLock(p) {
			p.turn, state.turnsSince = true, now
			p.run.Unlocked(p.hold.Node)
		}
	}
}

// batchOpen reports whether a run other than a hold has taken a node out of service.
func (state *clusterState) batchOpen() bool {
	for _, held := range state.locks {
		if p := state.place(held.runID); !held.idle && !held.unsettled && p != nil && p.hold == nil {
			return true
		}
	}
	return false
}

// Decided is called after each decision of a run, and records whether the run is unbroken now (see reservation.Request). It also
// ends a hold's expired turn. That needs no timer, because a hold makes a decision whenever its holder polls.
func (c *Capacity) Decided(cluster, runID string, unbroken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.clusters[cluster]
	if state == nil || state.place(runID) == nil {
		return
	}
	p := state.place(runID)
	turn := p.turn && p.wantsTurn && (c.clock.Now().Sub(state.turnsSince) < turnLasts || state.batchOpen())
	if p.unbroken != unbroken || p.turn != turn {
		p.unbroken, p.turn = unbroken, turn
		state.wake()
	}
}

// wantsTurn reports whether r is a waiting hold that might be granted once other nodes are back in service.
func wantsTurn(r *record.Run) bool {
	w := r.Waiting
	return r.Hold.Is(record.HoldWaiting) && r.Running() && (w == nil || w.For == record.WaitNode || w.For == record.WaitQueue || w.For == record.WaitGuard)
}

// awaitedHold returns the run ID of the hold that a rollback waits for, or "".
func awaitedHold(r *record.Run) string {
	if w := r.Waiting; w != nil && record.KeyRollback.Get(w.Data) {
		return w.HoldRun()
	}
	return ""
}

// wake notifies a run if the set of holds that own locks has changed, if a rollback begins or ceases to wait for the run, or if the
// run is no longer blocked. It checks every queued run.
func (state *clusterState) wake() {
	var holds []*record.Hold
	blocked := map[string]string{} // maps a hold to a rollback
	for _, p := range state.places {
		if p.awaitsHold != "" {
			blocked[p.awaitsHold] = p.id
		}
		if p.hold != nil && state.holdHasLock(p) {
			holds = append(holds, p.hold)
		}
	}
	for _, p := range state.places {
		if p.run == nil {
			continue
		}
		if !slices.Equal(p.knows, holds) {
			p.knows = holds
			p.run.Holds(holds)
		}
		if p.blocks != blocked[p.id] {
			p.blocks = blocked[p.id]
			p.run.Blocks(p.blocks)
		}
		if len(p.wants) > 0 && state.ahead(p) == nil {
			for _, node := range p.wants {
				p.run.Unlocked(node)
			}
			p.wants = nil
		}
	}
}

// Holds returns the holds that were last sent to a run, which may not have read them yet.
func (c *Capacity) Holds(cluster, runID string) []*record.Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state := c.clusters[cluster]; state != nil && state.place(runID) != nil {
		return state.place(runID).knows
	}
	return nil
}

// ForTrial returns a separate Capacity in which a simulated run competes only with the holds that have locked their nodes. It also returns
// those holds.
func (c *Capacity) ForTrial(cluster, runID string) (*Capacity, []*record.Hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.dropIfEmpty(cluster)
	trial, state := NewCapacity(c.clock), c.stateOf(cluster)
	copied := trial.stateOf(cluster)
	var holds []*record.Hold
	for _, p := range state.places {
		if p.hold != nil && state.holdHasLock(p) {
			holds, copied.places = append(holds, p.hold), append(copied.places, &place{id: p.id, hold: p.hold})
			copied.locks[p.hold.Node] = new(*state.locks[p.hold.Node])
		}
	}
	copied.places = append(copied.places, &place{id: runID})
	return trial, holds
}

// LockedBy returns the run that has locked a node, or "".
func (c *Capacity) LockedBy(node record.NodeKey) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state := c.clusters[node.Cluster]; state != nil && state.locks[node.Node] != nil {
		return state.locks[node.Node].runID
	}
	return ""
}
