package cluster

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// Two runs that each lock a node, and then ask for a hold in the other's cluster, would wait for each other: each has used up one cluster's
// limit. So a batch that needs holds first gets the turn over all clusters of its machine, in the same call as its lock. A run that waits for
// a turn has nothing, and the owner of a turn waits only for work that needs none.

// turnWaiter is a batch that another run's turn has refused.
type turnWaiter struct {
	runID string
	node  record.NodeKey
	turn  *reservation.Turn
	run   run
	asked time.Time
}

// awaitTurn returns who keeps a request from its turn, and queues the request. If it returns nil, the request has left the queue, so a
// batch that its own cluster refuses delays no other. The caller holds mu.
func (c *Capacity) awaitTurn(cluster, runID string, request reservation.Request, by run) *reservation.TurnHolder {
	if request.Turn == nil {
		return nil
	}
	now := c.clock.Now()
	c.leaveTurnQueue(func(w *turnWaiter) bool { return now.Sub(w.asked) > 3*reservation.TurnRetry })
	own := &turnWaiter{runID, record.NodeKey{Cluster: cluster, Node: request.Nodes[0]}, request.Turn, by, now}
	at := slices.IndexFunc(c.turnQueue, func(w *turnWaiter) bool { return w.runID == runID })
	if at < 0 {
		at, c.turnQueue = len(c.turnQueue), append(c.turnQueue, own)
	}
	c.turnQueue[at] = own
	for _, name := range own.turn.Clusters {
		if held := c.turns[name]; held != nil {
			return &reservation.TurnHolder{RunID: held.runID, Machine: held.turn.Machine, Cluster: name}
		}
	}
	for _, earlier := range c.turnQueue[:at] {
		if i := slices.IndexFunc(own.turn.Clusters, func(name string) bool { return slices.Contains(earlier.turn.Clusters, name) }); i >= 0 {
			return &reservation.TurnHolder{RunID: earlier.runID, Machine: earlier.turn.Machine, Cluster: own.turn.Clusters[i]}
		}
	}
	c.leaveTurnQueue(func(w *turnWaiter) bool { return w == own })
	return nil
}

// leaveTurnQueue removes waiters, and lets the others try again. The caller holds mu.
func (c *Capacity) leaveTurnQueue(leaves func(*turnWaiter) bool) {
	before := len(c.turnQueue)
	c.turnQueue = slices.DeleteFunc(c.turnQueue, leaves)
	if len(c.turnQueue) < before {
		c.wakeTurnQueue()
	}
}

func (c *Capacity) wakeTurnQueue() {
	for _, w := range c.turnQueue {
		w.run.Unlocked(w.node.Node)
	}
}

// setTurn replaces the turn that goes with a lock. The turn may be nil. The caller holds mu.
func (c *Capacity) setTurn(held *lock, turn *reservation.Turn) {
	if held.turn != nil {
		for _, name := range held.turn.Clusters {
			if c.turns[name] == held {
				delete(c.turns, name)
			}
		}
		c.wakeTurnQueue()
	}
	held.turn = turn
	if turn != nil {
		for _, name := range turn.Clusters {
			c.turns[name] = held
		}
	}
}

// RestoreTurns gives the locks of a claimed run exactly the turns that its records have. Call it after RestoreLocks.
func (c *Capacity) RestoreTurns(cluster, runID string, nodes []record.RunNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range nodes {
		var turn *reservation.Turn
		if stored := nodes[i].Machine; stored.Owned() {
			turn = &reservation.Turn{Machine: stored.Machine, Clusters: stored.Clusters}
		}
		c.setTurnOf(cluster, runID, nodes[i].Node, turn)
	}
}

// ReturnTurns ends the turns that go with a run's locks on nodes.
func (c *Capacity) ReturnTurns(cluster, runID string, nodes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range nodes {
		c.setTurnOf(cluster, runID, node, nil)
	}
}

func (c *Capacity) setTurnOf(cluster, runID, node string, turn *reservation.Turn) {
	if state := c.clusters[cluster]; state != nil && state.locks[node] != nil && state.locks[node].runID == runID {
		c.setTurn(state.locks[node], turn)
	}
}

// StoppingRun returns a run that may have taken a node out of service now, or "". It ignores the given runs, and holds that are granted.
func (c *Capacity) StoppingRun(except []string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, state := range c.clusters {
		for _, held := range state.locks {
			p := state.place(held.runID)
			if !held.idle && !held.unsettled && p != nil && p.needs == "" && !p.hold.Is(record.HoldGranted) && !slices.Contains(except, held.runID) {
				return held.runID
			}
		}
	}
	return ""
}

// PausedWithLocks returns the paused runs that have locked nodes of a cluster.
func (c *Capacity) PausedWithLocks(cluster string) (runs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state := c.clusters[cluster]; state != nil {
		for _, held := range state.locks {
			if p := state.place(held.runID); p != nil && p.needs == record.WaitPause && !slices.Contains(runs, held.runID) {
				runs = append(runs, held.runID)
			}
		}
	}
	return runs
}
