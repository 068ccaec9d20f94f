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
	// glanceEvery is how often the agents of a cluster are asked at most, however many people look at it.
	glanceEvery = 2 * time.Second
	// glanceNodes bounds the open questions of a cluster. In a larger one, the agents take turns.
	glanceNodes = 200
	// glanceCalls bounds the calls that are made at one time, for all clusters.
	glanceCalls = 32
	// glancePatience is how long after their beginning a viewer waits for the answers of a round.
	glancePatience = time.Second
	// glanceKept is how long answers are kept after the last viewer has left.
	glanceKept = time.Minute
)

// Glances ask agents for the people who look at a cluster. The answers stay in memory, apart from the inventory: no run learns of them or waits
// for them, and none is stored. It is safe for concurrent use.
type Glances struct {
	inventory *Inventory
	limiter   *Limiter
	// spawn starts work that ends with the term, or reports that the term is over.
	spawn func(work func(context.Context) error) bool

	mu       sync.Mutex // no other lock is taken under it
	clusters map[string]*glance
}

// glance is what the viewers of one cluster share.
type glance struct {
	used  time.Time
	begun time.Time     // of the latest round
	done  chan struct{} // closed when that round has ended
	open  int           // questions
	nodes map[string]*glimpse
}

// glimpse is what one agent has told viewers.
type glimpse struct {
	asked  time.Time
	open   bool
	answer *record.Node // its last one; nil if it has given none
	silent string       // why its last question has failed
}

// NewGlances makes the glances at the nodes of an inventory.
func NewGlances(inventory *Inventory, spawn func(work func(context.Context) error) bool) *Glances {
	return &Glances{inventory: inventory, limiter: NewLimiter(glanceCalls), spawn: spawn, clusters: map[string]*glance{}}
}

// Look returns the known nodes of a cluster, in any order, each with its newest facts. A node whose agent does not answer keeps the facts and
// the ObservedTS that it had; silent says why. In a large cluster, the agent of the node first is asked before the others.
func (g *Glances) Look(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string) {
	nodes = g.inventory.unsorted(cluster)
	if len(nodes) == 0 {
		return nil, nil
	}
	at, done, begun, due := g.join(cluster, first, nodes)
	if due != nil && !g.spawn(func(term context.Context) error { g.ask(term, at, due, done); return nil }) {
		return nodes, nil
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(time.Until(begun.Add(glancePatience))):
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	silent = map[string]string{}
	for i := range nodes {
		known, seen := &nodes[i], at.nodes[nodes[i].NodeID]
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

// join returns the latest round of a cluster. If a new one is due, the caller has to ask the nodes in due.
func (g *Glances) join(cluster, first string, nodes []record.Node) (at *glance, done chan struct{}, begun time.Time, due []record.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(g.clusters, func(_ string, old *glance) bool { return old.open == 0 && now.Sub(old.used) > glanceKept })
	at = cmp.Or(g.clusters[cluster], &glance{})
	g.clusters[cluster], at.used = at, now
	if now.Sub(at.begun) >= glanceEvery {
		at.begun, at.done, due = now, make(chan struct{}), at.takeDue(first, nodes, now)
	}
	return at, at.done, at.begun, due
}

// takeDue opens the questions of a round, to the agents that have not been asked for longest. It drops the answers of nodes that are gone.
func (at *glance) takeDue(first string, nodes []record.Node, now time.Time) []record.Node {
	type turn struct {
		node *record.Node
		*glimpse
	}
	var turns []turn
	present := make(map[string]*glimpse, len(nodes))
	for i := range nodes {
		if n := &nodes[i]; n.Present {
			seen := cmp.Or(at.nodes[n.NodeID], &glimpse{})
			present[n.NodeID] = seen
			if n.NodeID == first {
				seen.asked = time.Time{}.Add(-1) // even before those that were never asked
			}
			if !seen.open {
				turns = append(turns, turn{n, seen})
			}
		}
	}
	at.nodes = present
	slices.SortFunc(turns, func(a, b turn) int { return a.asked.Compare(b.asked) })
	due := []record.Node{}
	for _, t := range turns[:min(len(turns), glanceNodes-at.open)] {
		t.asked, t.open = now, true
		due = append(due, *t.node)
	}
	at.open += len(due)
	return due
}

// ask puts the questions of a round, and closes done when each has its answer or has timed out.
func (g *Glances) ask(ctx context.Context, at *glance, due []record.Node, done chan struct{}) {
	defer close(done)
	var round sync.WaitGroup
	defer round.Wait()
	for _, n := range due {
		round.Add(1)
		g.limiter.Do(ctx, n.ClusterID, func() {
			defer round.Done()
			asking, cancel := context.WithTimeout(ctx, timeoutOf(&n)+callMargin) // askNode alone waits as long as this process cannot call
			defer cancel()
			g.inventory.askNode(asking, &n, new(atomic.Pointer[time.Time]))
			g.answered(at, &n)
		}, round.Done)
	}
}

func (g *Glances) answered(at *glance, n *record.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at.open--
	seen := at.nodes[n.NodeID]
	switch {
	case seen == nil: // the node has gone meanwhile
	case n.Status == record.StatusUnreachable:
		seen.open, seen.silent = false, n.StatusReason
	default:
		seen.open, seen.silent, seen.answer = false, "", n
	}
}
