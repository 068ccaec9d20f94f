package cluster

import (
	"sync"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Capacity holds the run queue and the node locks of each cluster. Its state is derived from the records of the open runs, so a new
// leader rebuilds it before any run continues. It is safe for concurrent use.
type Capacity struct {
	clock record.Clock // the clock of the leader's term
	// Left is called when a run leaves a cluster's queue, or begins to let other runs overtake it. Set it before any run is queued. It
	// may be nil, and must not block.
	Left func(cluster string)

	// mu is taken before the locks of runs' mailboxes. The mailboxes never call back.
	mu       sync.Mutex
	clusters map[string]*clusterState
	queued   time.Time // the timestamp of the latest queue position

	// See turns.go.
	turns     map[string]*lock // by cluster
	turnQueue []*turnWaiter    // in the order of arrival
}

// clusterState holds the queue and the locks of one cluster.
type clusterState struct {
	places     []*place // sorted by queued_ts and ID
	locks      map[string]*lock
	waiters    []*waiter            // in the order in which they began to wait
	freed      map[string]time.Time // when each node was last unlocked
	turnsSince time.Time            // the last time that it was the turn of the waiting holds
}

// run receives notifications from a Capacity. Its methods must not block.
type run interface {
	// Queued tells the run which run it waits for. An empty value means that the run may begin.
	Queued(behind Before)
	// Unlocked tells the run to try again to lock a node.
	Unlocked(node string)
	// Holds tells the run which holds have locked nodes in its cluster.
	Holds([]*record.Hold)
	// Blocks tells a hold which run's rollback waits for it. The ID is empty once no rollback does.
	Blocks(runID string)
}

// NewCapacity returns a Capacity without runs or locks.
func NewCapacity(clock record.Clock) *Capacity {
	return &Capacity{clock: clock, clusters: map[string]*clusterState{}, turns: map[string]*lock{}}
}

// stateOf returns the state of a cluster, and creates it if necessary. The caller holds mu.
func (c *Capacity) stateOf(cluster string) *clusterState {
	if c.clusters[cluster] == nil {
		c.clusters[cluster] = &clusterState{locks: map[string]*lock{}, freed: map[string]time.Time{}}
	}
	return c.clusters[cluster]
}

// dropIfEmpty drops the state of a cluster if it is empty. The caller holds mu.
func (c *Capacity) dropIfEmpty(cluster string) {
	if state := c.clusters[cluster]; state != nil && len(state.places) == 0 && len(state.locks) == 0 && len(state.waiters) == 0 {
		delete(c.clusters, cluster)
	}
}

// locked returns the nodes of a cluster that runs have locked.
func (c *Capacity) locked(cluster string) map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := map[string]bool{}
	if state := c.clusters[cluster]; state != nil {
		for node := range state.locks {
			nodes[node] = true
		}
	}
	return nodes
}
