package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// refreshEvery is the polling interval for a node whose key in etcd does not track its status.
	refreshEvery = time.Minute
	// dueEvery is how often Refresh checks which agents are due.
	dueEvery = time.Second
)

// Refresh polls the nodes whose keys are written by third parties, and returns nil when ctx ends. Such a key has no status, or
// has no lease and so outlives the agent. Our own agents keep their keys up to date, and are only asked to confirm a split or an outage.
// Refresh also finds the keys that have outlived their replica.
func (v *Inventory) Refresh(ctx context.Context) error {
	var asked sync.WaitGroup
	defer asked.Wait()
	ticker := time.NewTicker(dueEvery)
	defer ticker.Stop()
	askEach := func(nodes []record.Node, ask func(context.Context, *record.Node)) {
		for _, n := range nodes {
			asked.Add(1)
			v.limiter.Do(ctx, n.ClusterID, func() {
				defer asked.Done()
				ask(ctx, &n)
			}, asked.Done)
		}
	}
	for {
		v.checkRelays()
		askEach(v.takeUnconfirmed(), v.confirmSide)
		askEach(v.takeReporters(), v.askReporter)
		askEach(v.takeDue(), v.poll)
		select {
		case <-ticker.C:
		case <-v.refresh:
		case <-ctx.Done():
			return nil
		}
	}
}

func (v *Inventory) poll(ctx context.Context, n *record.Node) {
	v.askNode(ctx, n, new(atomic.Pointer[time.Time]))
	if ctx.Err() == nil {
		v.applyResponses(n.ClusterID, []*record.Node{n})
	}
	v.askLater(n.Key())
}

// followKey records whether Refresh has to poll a node. The argument follows is true if the node's key tracks its status. The caller
// holds mu.
func (v *Inventory) followKey(key record.NodeKey, follows, moved bool) {
	if follows {
		delete(v.due, key)
	} else if _, known := v.due[key]; !known || moved {
		v.due[key] = time.Now()
	}
}

// takeDue returns the nodes that must be polled now. A node is not returned again until askLater() has rescheduled it.
func (v *Inventory) takeDue() []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	var nodes []record.Node
	for key, at := range v.due {
		known := v.nodes[key.Cluster][key.Node]
		switch {
		case known == nil || !known.Present:
			delete(v.due, key)
		case !at.IsZero() && !at.After(time.Now()):
			v.due[key] = time.Time{}
			nodes = append(nodes, *known)
		}
	}
	return nodes
}

func (v *Inventory) askLater(key record.NodeKey) {
	v.mu.Lock()
	defer v.mu.Unlock()
	// The due time is zero during a query. If it is no longer zero, the agent's address has changed meanwhile.
	if at, known := v.due[key]; known && at.IsZero() {
		v.due[key] = time.Now().Add(refreshEvery)
	}
}
