package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// viewInterval is the minimum interval between rounds of queries to a cluster, however many people view it.
	viewInterval = 2 * time.Second
	// maxViewQueries limits the queries in flight per cluster. In a larger cluster, the agents take turns.
	maxViewQueries = 200
	// maxViewCalls limits the concurrent status requests to agents, across all clusters.
	maxViewCalls = 32
	// viewTimeout is how long a viewer waits for responses, counted from the start of the round.
	viewTimeout = time.Second
	// viewRetention is how long answers are kept after the last viewer has left.
	viewRetention = time.Minute
)

// StatusCache fetches and caches the status of nodes for people who view a cluster. It is separate from the inventory, so runs
// never see or wait for its responses, and nothing is stored. It is safe for concurrent use.
type StatusCache struct {
	inventory *Inventory
	limiter   *Limiter
	// spawn starts work that ends with the term, or reports that the term is over.
	spawn func(work func(context.Context) error) bool

	mu       sync.Mutex // no other lock is taken while mu is held
	clusters map[string]*cachedCluster
}

// cachedCluster is the state that the viewers of one cluster share.
type cachedCluster struct {
	used  time.Time
	begun time.Time     // when the latest round began
	done  chan struct{} // closed when that round has ended
	open  int           // the number of queries in flight
	nodes map[string]*cachedNode
}

// cachedNode holds the result of the latest queries to one agent.
type cachedNode struct {
	asked  time.Time
	open   bool
	answer *record.Node // the last response; nil if there has been none
	silent string       // why the last query failed; empty if it succeeded
}

// NewStatusCache returns an empty cache for the nodes of an inventory.
func NewStatusCache(inventory *Inventory, spawn func(work func(context.Context) error) bool) *StatusCache {
	return &StatusCache{inventory: inventory, limiter: NewLimiter(maxViewCalls), spawn: spawn, clusters: map[string]*cachedCluster{}}
}

// Nodes returns the known nodes of a cluster with their newest facts, in any order. If an agent does not respond, its node keeps the
// previous facts and ObservedTS, and the returned map `silent` contains the reason. The argument `first` names a node that has
// priority in a large cluster.
func (c *StatusCache) Nodes(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string) {
	nodes = c.inventory.unsorted(cluster)
	if len(nodes) == 0 {
		return nil, nil
	}
	defer c.inventory.show(nodes) // comes last, because a cached response may be from an agent that has since lost its replica
	cached, done, begun, due := c.join(cluster, first, nodes)
	if due != nil && !c.spawn(func(term context.Context) error { c.ask(term, cached, due, done); return nil }) {
		return nodes, nil
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(time.Until(begun.Add(viewTimeout))):
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	silent = map[string]string{}
	for i := range nodes {
		known, seen := &nodes[i], cached.nodes[nodes[i].NodeID]
		if seen == nil || !known.Present {
			continue
		}
		if seen.answer != nil && !observedAfter(known, *seen.answer.ObservedTS) {
			*known = *seen.answer
		}
		if seen.silent != "" && known.Status != record.StatusUnreachable {
			silent[known.NodeID] = seen.silent
		}
	}
	return nodes, silent
}

func observedAfter(n *record.Node, at time.Time) bool {
	return n.ObservedTS != nil && n.ObservedTS.After(at)
}

// join returns the latest round of status queries for a cluster. If it begins a new round, the caller must query the returned due nodes.
func (c *StatusCache) join(cluster, first string, nodes []record.Node) (cached *cachedCluster, done chan struct{}, begun time.Time, due []record.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(c.clusters, func(_ string, old *cachedCluster) bool { return old.open == 0 && now.Sub(old.used) > viewRetention })
	cached = cmp.Or(c.clusters[cluster], &cachedCluster{})
	c.clusters[cluster], cached.used = cached, now
	if now.Sub(cached.begun) >= viewInterval {
		cached.begun, cached.done, due = now, make(chan struct{}), cached.takeDue(first, nodes, now)
	}
	return cached, cached.done, cached.begun, due
}

// takeDue chooses the nodes for a round, least recently queried first, and marks their queries as in flight. It drops the responses of
// nodes that are gone.
func (cached *cachedCluster) takeDue(first string, nodes []record.Node, now time.Time) []record.Node {
	type turn struct {
		node *record.Node
		*cachedNode
	}
	var turns []turn
	present := make(map[string]*cachedNode, len(nodes))
	for i := range nodes {
		if n := &nodes[i]; n.Present {
			seen := cmp.Or(cached.nodes[n.NodeID], &cachedNode{})
			present[n.NodeID] = seen
			if n.NodeID == first {
				seen.asked = time.Time{}.Add(-1) // sorts first, even before nodes that were never queried
			}
			if !seen.open {
				turns = append(turns, turn{n, seen})
			}
		}
	}
	cached.nodes = present
	slices.SortFunc(turns, func(a, b turn) int { return a.asked.Compare(b.asked) })
	due := []record.Node{}
	for _, t := range turns[:min(len(turns), maxViewQueries-cached.open)] {
		t.asked, t.open = now, true
		due = append(due, *t.node)
	}
	cached.open += len(due)
	return due
}

// ask sends the queries of a round, and closes the done channel when all queries have finished or timed out.
func (c *StatusCache) ask(ctx context.Context, cached *cachedCluster, due []record.Node, done chan struct{}) {
	defer close(done)
	var round sync.WaitGroup
	defer round.Wait()
	for _, n := range due {
		round.Add(1)
		c.limiter.Do(ctx, n.ClusterID, func() {
			defer round.Done()
			// Without this timeout, askNode would keep retrying for as long as this process is unable to call agents.
			asking, cancel := context.WithTimeout(ctx, timeoutOf(&n)+callMargin)
			defer cancel()
			c.inventory.askNode(asking, &n, new(atomic.Pointer[time.Time]))
			c.answered(cached, &n)
		}, round.Done)
	}
}

func (c *StatusCache) answered(cached *cachedCluster, n *record.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached.open--
	seen := cached.nodes[n.NodeID]
	switch {
	case seen == nil: // the node has gone meanwhile
	case n.Status == record.StatusUnreachable:
		seen.open, seen.silent = false, n.StatusReason
	default:
		seen.open, seen.silent, seen.answer = false, "", n
	}
}
