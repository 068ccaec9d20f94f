package cluster

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// lock reserves a node for a run. It lasts for a batch, or for as long as an action may still be running on the node.
type lock struct {
	runID string
	// unsettled is true if the run is done with the node, but keeps the lock because an action may still be running.
	unsettled bool
	// idle is true when the run does not take the node out of service.
	idle bool
	// turn is nil unless the run has the turn over the clusters of the node's machine.
	turn *reservation.Turn
}

// waiter is a run that could not lock its nodes. Waiters are served in order, so no run can take a node that an earlier waiter
// wants. A run that waits because too many nodes are out of service reserves no nodes.
type waiter struct {
	runID string
	nodes []string
	run   run
	// unsettled lists the wanted nodes that are blocked by another run's unsettled action. The run works on other nodes meanwhile,
	// and is notified when a blocked node becomes free.
	unsettled []string
}

// Lock locks nodes for a run. If that is not possible now, the run's Unlocked method is called when the run should try again.
//
// A run gets all nodes of a batch or none, because two runs that each had some and waited for more would deadlock. The run keeps
// the locks for the whole batch. With a lock per action, a shared run could stop a node between another run's stop and start.
// Locks are in this package because the engine of one run cannot see other runs.
func (c *Capacity) Lock(cluster, runID string, request reservation.Request, by run) reservation.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	defer c.dropIfEmpty(cluster)
	nodes, place := request.Nodes, state.place(runID)
	if place != nil {
		place.request.Yields, place.request.Unbroken = request.Yields, request.Unbroken
	}
	if ahead := state.ahead(place); ahead != nil {
		holders := make(map[string]reservation.Holder, len(nodes))
		for _, node := range nodes {
			holders[node] = reservation.Holder{RunID: ahead.id, Ahead: true, Needs: ahead.needs, Hold: ahead.hold}
		}
		place.wants = append(without(place.wants, nodes), nodes...)
		return reservation.Answer{Holders: holders}
	}
	if holder := c.awaitTurn(cluster, runID, request, by); holder != nil {
		state.withdraw(runID)
		return reservation.Answer{Turn: holder}
	}
	if request.Limit != nil {
		fit, outdated := state.fit(nodes, request.Limit)
		if fit == 0 {
			state.wait(&waiter{runID: runID, run: by}, nil)
			return reservation.Answer{Out: state.listOut(request.Limit), Outdated: outdated}
		}
		nodes = nodes[:fit]
	}
	if request.Admit != nil {
		alreadyOut := state.outOfService()
		fit := request.Admit(nodes, alreadyOut)
		if fit == 0 {
			state.wait(&waiter{runID: runID, run: by}, nil)
			return reservation.Answer{Beside: alreadyOut}
		}
		nodes = nodes[:fit]
	}
	if holders := state.holders(runID, nodes); len(holders) > 0 {
		state.wait(&waiter{runID: runID, nodes: nodes, run: by}, holders)
		return reservation.Answer{Holders: holders}
	}
	for _, node := range nodes {
		state.lock(node, runID)
		state.locks[node].idle = request.Idle
		c.setTurn(state.locks[node], request.Turn)
	}
	if place != nil {
		place.touched, place.turn, place.unbroken = true, false, place.unbroken || request.Unbroken
		if place.hold != nil {
			state.wake()
		}
	}
	if at := state.waiting(runID); at >= 0 {
		w := state.waiters[at]
		dropped := without(w.nodes, nodes)
		w.nodes = nil
		w.unsettled = slices.DeleteFunc(w.unsettled, func(node string) bool { return state.locks[node] == nil || state.locks[node].runID == runID })
		if len(w.unsettled) == 0 {
			state.waiters = slices.Delete(state.waiters, at, at+1)
		}
		wakeWaiters(state.waiters[at:], dropped)
	}
	return reservation.Answer{Locked: nodes}
}

// OutOfService returns the nodes of a cluster that runs have locked and take out of service.
func (c *Capacity) OutOfService(cluster string) map[string]reservation.Holder {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.dropIfEmpty(cluster)
	return c.stateOf(cluster).outOfService()
}

// outOfService returns the locked nodes that runs take out of service.
func (state *clusterState) outOfService() map[string]reservation.Holder {
	nodes := make(map[string]reservation.Holder, len(state.locks))
	for node, held := range state.locks {
		if !held.idle {
			nodes[node] = state.holderOf(held)
		}
	}
	for _, p := range state.places {
		if p.hold != nil && state.holdHasLock(p) {
			nodes[p.hold.Node] = reservation.Holder{RunID: p.id, Unsettled: state.locks[p.hold.Node].unsettled, Hold: p.hold}
		}
	}
	return nodes
}

// holderOf describes the run that has a lock.
func (state *clusterState) holderOf(held *lock) reservation.Holder {
	holder := reservation.Holder{RunID: held.runID, Unsettled: held.unsettled}
	if p := state.place(held.runID); p != nil {
		holder.Needs = p.needs
	}
	return holder
}

// waiting returns the index of a run in waiters, or -1.
func (state *clusterState) waiting(runID string) int {
	return slices.IndexFunc(state.waiters, func(w *waiter) bool { return w.runID == runID })
}

// without returns the nodes that are not in the second list.
func without(nodes, others []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(others, node) })
}

// holders maps each contested node to the competing run, which has either locked the node or waited longer for it.
func (state *clusterState) holders(runID string, nodes []string) map[string]reservation.Holder {
	holders := map[string]reservation.Holder{}
	for _, w := range state.waiters {
		if w.runID == runID {
			break
		}
		for _, node := range w.nodes {
			if state.locks[node] == nil && slices.Contains(nodes, node) {
				holders[node] = reservation.Holder{RunID: w.runID}
			}
		}
	}
	for _, node := range nodes {
		if held := state.locks[node]; held != nil && held.runID != runID {
			holders[node] = state.holderOf(held)
		}
	}
	return holders
}

// wait adds a waiter, or updates it and keeps its position. A run that is blocked only by unsettled actions reserves no nodes,
// because it could block other runs for a very long time.
func (state *clusterState) wait(w *waiter, holders map[string]reservation.Holder) {
	at := state.waiting(w.runID)
	if at < 0 {
		state.waiters = append(state.waiters, w)
		at = len(state.waiters) - 1
	}
	before := state.waiters[at].nodes
	w.unsettled = state.waiters[at].unsettled
	state.waiters[at] = w
	busy := false
	for node, holder := range holders {
		if !holder.Unsettled {
			busy = true
		} else if !slices.Contains(w.unsettled, node) {
			w.unsettled = append(w.unsettled, node)
		}
	}
	if !busy {
		w.nodes = nil
	}
	wakeWaiters(state.waiters[at+1:], without(before, w.nodes)) // the run no longer wants these nodes
}

func (state *clusterState) lock(node, runID string) {
	if state.locks[node] == nil {
		state.locks[node] = &lock{runID: runID}
	}
}

// Unlock releases nodes, and notifies the waiting runs.
func (c *Capacity) Unlock(cluster, runID string, nodes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	for _, node := range nodes {
		c.unlock(state, node, runID)
	}
	if p := state.place(runID); p != nil && p.hold != nil {
		state.wake()
	} else {
		state.giveTurns(c.clock.Now())
	}
	c.dropIfEmpty(cluster)
}

func (c *Capacity) unlock(state *clusterState, node, runID string) {
	held := state.locks[node]
	if held == nil || held.runID != runID {
		return
	}
	c.setTurn(held, nil)
	delete(state.locks, node)
	state.freed[node] = c.clock.Now()
	wakeWaiters(state.waiters, []string{node})
}

// wakeWaiters notifies waiters, in order, that they should try again to lock nodes.
func wakeWaiters(waiters []*waiter, nodes []string) {
	for _, w := range waiters {
		for _, node := range nodes {
			w.run.Unlocked(node)
		}
	}
}

// Withdraw cancels a run's pending lock request when the run pauses or ends.
func (c *Capacity) Withdraw(cluster, runID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	state.withdraw(runID)
	c.leaveTurnQueue(func(w *turnWaiter) bool { return w.runID == runID })
	c.dropIfEmpty(cluster)
}

func (state *clusterState) withdraw(runID string) {
	at := state.waiting(runID)
	if at < 0 {
		return
	}
	nodes := state.waiters[at].nodes
	state.waiters = slices.Delete(state.waiters, at, at+1)
	wakeWaiters(state.waiters[at:], nodes)
}

// RestoreLocks sets the locks of a claimed run to exactly the nodes in the argument busy. The argument unsettled lists the busy
// nodes that are locked only because an action may still be running. Any lock request of the run's previous runner is cancelled.
func (c *Capacity) RestoreLocks(cluster, runID string, busy, unsettled []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	state.withdraw(runID)
	keep := make(map[string]bool, len(busy))
	for _, node := range busy {
		keep[node] = true
		state.lock(node, runID)
	}
	for node, held := range state.locks {
		if held.runID == runID && !keep[node] {
			c.unlock(state, node, runID)
		}
	}
	state.markUnsettled(runID, unsettled)
	c.dropIfEmpty(cluster)
}

// MarkUnsettled records that a run is done with nodes, but keeps their locks because actions may still be running.
func (c *Capacity) MarkUnsettled(cluster, runID string, nodes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stateOf(cluster).markUnsettled(runID, nodes)
	c.dropIfEmpty(cluster)
}

func (state *clusterState) markUnsettled(runID string, nodes []string) {
	for _, node := range nodes {
		if held := state.locks[node]; held != nil && held.runID == runID && !held.unsettled {
			held.unsettled = true
			wakeWaiters(state.waiters, []string{node})
		}
	}
}

// lockedBy returns the nodes that a run has locked. The caller holds mu.
func (state *clusterState) lockedBy(runID string) []string {
	var nodes []string
	for node, held := range state.locks {
		if held.runID == runID {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Ended cancels the pending lock request of an ended run, and marks its remaining locks as unsettled.
func (c *Capacity) Ended(cluster, runID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	state.withdraw(runID)
	state.markUnsettled(runID, state.lockedBy(runID))
	c.dropIfEmpty(cluster)
}

// InBatch reports whether a run has locked a node for an open batch.
func (c *Capacity) InBatch(node record.NodeKey) bool {
	runID, _ := c.WorkOn(node)
	return runID != ""
}

// TakenOut returns the nodes of a cluster that open batches may have taken out of service, and whether any batch is open.
func (c *Capacity) TakenOut(cluster string) (out map[string]bool, busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out = map[string]bool{}
	if state := c.clusters[cluster]; state != nil {
		for node, held := range state.locks {
			busy = busy || !held.unsettled
			if !held.unsettled && !held.idle {
				out[node] = true
			}
		}
	}
	return out, busy
}

// WorkOn returns the run that has locked a node for an open batch, or "". It also reports whether the batch takes nodes out of service.
func (c *Capacity) WorkOn(node record.NodeKey) (runID string, takesOut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state := c.clusters[node.Cluster]; state != nil {
		if held := state.locks[node.Node]; held != nil && !held.unsettled {
			return held.runID, !held.idle
		}
	}
	return "", false
}
