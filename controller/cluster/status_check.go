package cluster

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const (
	// defaultWait is the time after which a response counts as late. For a slow agent, the limit is its last response time multiplied by
	// slowFactor, if that is longer.
	defaultWait = 3 * time.Second
	slowFactor  = 2
	// tunnelWait is added for an agent without a port. The replica that the agent is connected to may be down, and the tunnel takes five
	// seconds to detect that.
	tunnelWait = 3 * time.Second
	// silentWait replaces defaultWait for an agent whose last query has failed.
	silentWait = 500 * time.Millisecond
	// pollInterval is how often a waiting round checks the state of a query.
	pollInterval = 50 * time.Millisecond
	// checkOnceTimeout limits CheckOnce.
	checkOnceTimeout = 10 * time.Second
)

// StatusCheck asks the agents of one cluster for the status of their nodes, in repeated rounds. It is not safe for concurrent
// use.
//
// A round waits for the full probe timeout of each agent that is believed to be alive. If that takes long, the other agents are
// asked again. An agent that is known to be unresponsive does not delay the round. Its query continues in the background.
type StatusCheck struct {
	inventory *Inventory
	cluster   string
	open      map[string]*query // queries still in flight from earlier rounds, by node
}

// query is one status request to one agent.
type query struct {
	node    record.Node
	called  atomic.Pointer[time.Time] // when the agent was called; nil while this process cannot make the call
	created time.Time
	took    time.Duration
	delayed time.Duration // how long the call was delayed by a fault in the control plane; see wire.ErrCannotCall
	done    chan struct{}
	// answered is set if the query finished before its context ended.
	answered atomic.Bool
}

// NewStatusCheck returns a StatusCheck for the nodes of a cluster.
//
// Each batch gets a new check, because a node can fail or become the primary between two batches. If a batch relied on the keys
// in etcd or on earlier responses, it could take a second node out while the first is down. Letting agents push changes would be
// no cheaper. For the same certainty, each agent would have to confirm after every batch that nothing has changed.
func (v *Inventory) NewStatusCheck(cluster string) *StatusCheck {
	return &StatusCheck{inventory: v, cluster: cluster, open: map[string]*query{}}
}

// Round returns the current status of the named nodes. No fact is older than the start of the first round. All rounds must use
// the same ctx, and Round returns nil when it ends.
//
// A node is UNREACHABLE if its agent does not respond. In a round with several nodes, that includes a previously unresponsive
// agent that responds late. A later round returns its response.
func (c *StatusCheck) Round(ctx context.Context, names []string) []record.Node {
	return c.Poll(ctx, names).Nodes
}

// Poll runs one round. It returns the same nodes as Round, and also how long the leader was unable to call agents.
func (c *StatusCheck) Poll(ctx context.Context, names []string) CheckResult {
	return c.round(ctx, names, time.Time{})
}

// CheckOnce returns the given nodes of a cluster with their current status. Nodes that do not respond in time are UNREACHABLE.
func (v *Inventory) CheckOnce(ctx context.Context, cluster string, nodes []record.Node) []record.Node {
	names := make([]string, len(nodes))
	for i := range nodes {
		names[i] = nodes[i].NodeID
	}
	return v.NewStatusCheck(cluster).Within(ctx, names, checkOnceTimeout)
}

// Within runs one round with a time limit. A node is UNREACHABLE if its agent has not responded by then, or could not be called.
func (c *StatusCheck) Within(ctx context.Context, names []string, limit time.Duration) []record.Node {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nodes, queries := c.send(ctx, names)
	var answered []*record.Node
	for i, q := range queries {
		switch {
		case q.answered.Load():
			c.inventory.adaptTimeout(q)
			nodes[i] = q.node
			answered = append(answered, &nodes[i])
		case ctx.Err() == nil:
			nodes[i] = c.inventory.unanswered(nodes[i], "has not answered yet")
		case nodes[i].AgentURL == wire.NoPort:
			nodes[i] = c.inventory.unanswered(nodes[i], "did not answer within "+limit.String()+"; the replicore process that it is connected to may be down")
		default:
			nodes[i] = c.inventory.unanswered(nodes[i], "did not answer within "+limit.String())
		}
	}
	c.inventory.applyResponses(c.cluster, answered)
	return nodes
}

// round runs one round of queries. It ignores responses to queries that are older than the argument since.
func (c *StatusCheck) round(ctx context.Context, names []string, since time.Time) CheckResult {
	seen, late := c.askAll(ctx, names, since)
	if late && len(names) > 1 { // the other responses have become stale meanwhile
		again, _ := c.askAll(ctx, names, since)
		seen.Nodes, seen.Stalled = again.Nodes, seen.Stalled+again.Stalled
	}
	return seen
}

// send queries each agent that has no query in flight, and waits until each response has arrived or is late. It returns the
// cached nodes and their queries.
func (c *StatusCheck) send(ctx context.Context, names []string) (nodes []record.Node, queries []*query) {
	v := c.inventory
	nodes = v.cachedNodes(c.cluster, names)
	queries = make([]*query, len(nodes))
	var round sync.WaitGroup
	for i := range nodes {
		if q := c.open[nodes[i].NodeID]; q != nil && q.node.AgentURL == nodes[i].AgentURL {
			queries[i] = q
			continue
		}
		queries[i] = &query{node: nodes[i], created: time.Now(), done: make(chan struct{})}
		timeout := time.Duration(0) // a query to a single node needs no timeout, because it delays no other node
		if len(nodes) > 1 {
			timeout = v.lateAfter(&nodes[i])
		}
		round.Add(1)
		v.limiter.Do(ctx, c.cluster, func() {
			defer round.Done()
			go queries[i].ask(ctx, v)
			queries[i].await(timeout)
		}, round.Done)
	}
	round.Wait()
	for i, q := range queries {
		// A query from an earlier round is usually late already. This call waits only if the query could not be sent at first.
		if c.open[nodes[i].NodeID] == q {
			q.await(v.lateAfter(&nodes[i]))
		}
	}
	return nodes, queries
}

// askAll queries each agent once, and returns the responses. The result `late` is true if a response was unexpectedly late.
func (c *StatusCheck) askAll(ctx context.Context, names []string, since time.Time) (seen CheckResult, late bool) {
	v := c.inventory
	nodes, queries := c.send(ctx, names)
	for i, q := range queries { // wait outside the limiter, so that a hung agent blocks no other query
		late = q.awaitLate(ctx, func() bool { return v.silent(&nodes[i]) }) || late
	}
	if ctx.Err() != nil {
		return CheckResult{}, false
	}
	var answered []*record.Node
	for i, q := range queries {
		name := nodes[i].NodeID
		select {
		case <-q.done:
			delete(c.open, name)
			v.adaptTimeout(q)
			if q.delayed > defaultWait {
				late, seen.Stalled = true, max(seen.Stalled, q.delayed)
			}
			if q.created.Before(since) {
				answered, nodes[i] = append(answered, &q.node), v.unanswered(nodes[i], "has not answered yet")
				late = late || q.node.Status != record.StatusUnreachable
				continue
			}
			nodes[i] = q.node
			answered = append(answered, &nodes[i])
		default:
			c.open[name] = q
			nodes[i] = v.unanswered(nodes[i], "has not answered yet")
		}
	}
	v.applyResponses(c.cluster, answered)
	seen.Nodes = nodes
	return seen, late
}

// ask runs the query, and measures its duration.
func (q *query) ask(ctx context.Context, v *Inventory) {
	defer close(q.done)
	begun := time.Now()
	v.askNode(ctx, &q.node, &q.called)
	called := cmp.Or(q.called.Load(), &begun)
	q.took, q.delayed = time.Since(*called), called.Sub(begun)
	q.answered.Store(ctx.Err() == nil)
}

// await waits for the response. The timeout starts when the agent is called, and zero means no limit.
func (q *query) await(timeout time.Duration) {
	if timeout == 0 {
		<-q.done
		return
	}
	for {
		left := timeout
		if called := q.called.Load(); called != nil {
			left -= time.Since(*called)
			if left <= 0 {
				return
			}
		} else {
			left = pollInterval
		}
		select {
		case <-q.done:
			return
		case <-time.After(left):
		}
	}
}

// awaitLate waits for a late response until the query ends or the agent is known to be unresponsive. It reports whether it had to
// wait.
func (q *query) awaitLate(ctx context.Context, silent func() bool) (waited bool) {
	for ; ctx.Err() == nil && !silent(); waited = true {
		select {
		case <-q.done:
			return waited
		case <-time.After(pollInterval):
		}
	}
	return waited
}

// cachedNodes returns the cached state of the named nodes.
func (v *Inventory) cachedNodes(cluster string, names []string) []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	nodes := make([]record.Node, len(names))
	for i, name := range names {
		nodes[i] = record.Node{NodeID: name, ClusterID: cluster, Disabled: true} // an unknown node counts as forgotten
		if known := v.nodes[cluster][name]; known != nil {
			nodes[i] = *known
		}
	}
	return nodes
}

// lateAfter returns the time after which the response of a node's agent counts as late.
func (v *Inventory) lateAfter(n *record.Node) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	timeout := cmp.Or(v.took[n.Key()], defaultWait)
	if n.AgentURL == wire.NoPort && timeout >= defaultWait {
		timeout += tunnelWait
	}
	return timeout
}

// silent reports whether a node's agent is known to be unresponsive. That is the case if the node has no key, has a new address,
// or was last seen UNREACHABLE.
func (v *Inventory) silent(n *record.Node) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.nodes[n.ClusterID][n.NodeID]
	return known == nil || !known.Present || known.Status == record.StatusUnreachable || known.AgentURL != n.AgentURL
}

// adaptTimeout adapts the time that later rounds wait for an agent, if the agent was slow or did not respond.
func (v *Inventory) adaptTimeout(q *query) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case q.node.Status == record.StatusUnreachable:
		v.took[q.node.Key()] = silentWait
	case slowFactor*q.took > defaultWait:
		v.took[q.node.Key()] = slowFactor * q.took
	default:
		delete(v.took, q.node.Key())
	}
}

// unanswered returns n marked as UNREACHABLE because its agent has not responded yet.
func (v *Inventory) unanswered(n record.Node, how string) record.Node {
	now := v.Clock.Now()
	n.ObservedTS = &now
	return Unreachable(n, itsAgent(&n)+" "+how)
}
