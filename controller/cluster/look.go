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
	// firstPatience is when an answer is late. If the agent's last one took longer than half of that, it is late after slowPatience
	// times as long as that took.
	firstPatience = 3 * time.Second
	slowPatience  = 2
	// tunnelPatience is added for an agent without a port. The silence may be that of its replica, and a link takes 5 s to notice that.
	tunnelPatience = 3 * time.Second
	// silentPatience is how long it waits for one that has not answered to the end of its last question.
	silentPatience = 500 * time.Millisecond
	// lookEvery is how often it is looked whether a question could be put.
	lookEvery = 50 * time.Millisecond
)

// Look asks the agents of nodes of one cluster again and again. An agent that is thought to be there gets the whole time of its probe, and
// the others are asked again if that takes long. The question to one that is known to be silent goes on, and keeps nothing back. It is for
// one goroutine.
type Look struct {
	inventory *Inventory
	cluster   string
	open      map[string]*question // that went on when a round ended
}

// question is one to one agent.
type question struct {
	node   record.Node
	called atomic.Pointer[time.Time] // nil while it cannot be put
	put    time.Time
	took   time.Duration
	held   time.Duration // how long it could not be put
	done   chan struct{}
	// answered is set if it was done before its context ended.
	answered atomic.Bool
}

// NewLook makes a look at nodes of a cluster.
//
// Each batch gets a new look, because a node can fail or become the primary between two batches. With the keys in etcd, or earlier answers, a
// batch could take a second node out while the first is down. Agents that reported changes would cost no less: for the same certainty, each would
// have to report after every batch that nothing has changed.
func (v *Inventory) NewLook(cluster string) *Look {
	return &Look{inventory: v, cluster: cluster, open: map[string]*question{}}
}

// Round asks the agents of nodes what they are like now. All facts were observed since the first round began. A node whose agent does
// not answer is UNREACHABLE, among several also one that was silent before and answers late: a later round has its answer. Round returns
// early, with nothing, when ctx ends, which has to be that of all rounds.
func (l *Look) Round(ctx context.Context, names []string) []record.Node {
	return l.See(ctx, names).Nodes
}

// See is Round, and also says how long the leader could not ask.
func (l *Look) See(ctx context.Context, names []string) Seen {
	return l.round(ctx, names, time.Time{})
}

// Within is one round that ends after a time. A node whose agent has not answered by then, or could not be called, is UNREACHABLE.
func (l *Look) Within(ctx context.Context, names []string, limit time.Duration) []record.Node {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nodes, questions := l.put(ctx, names)
	var answered []*record.Node
	for i, q := range questions {
		switch {
		case q.answered.Load():
			l.inventory.learn(q)
			nodes[i] = q.node
			answered = append(answered, &nodes[i])
		case ctx.Err() == nil:
			nodes[i] = l.inventory.unanswered(nodes[i], "has not answered yet")
		case nodes[i].AgentURL == wire.NoPort:
			nodes[i] = l.inventory.unanswered(nodes[i], "did not answer within "+limit.String()+"; the replica that it is connected to may be down")
		default:
			nodes[i] = l.inventory.unanswered(nodes[i], "did not answer within "+limit.String())
		}
	}
	l.inventory.keep(l.cluster, answered)
	return nodes
}

// round is Round for who needs no older facts than those since a time: an answer to an earlier question counts as none yet.
func (l *Look) round(ctx context.Context, names []string, since time.Time) Seen {
	seen, late := l.askAll(ctx, names, since)
	if late && len(names) > 1 { // the other answers have become old meanwhile
		again, _ := l.askAll(ctx, names, since)
		seen.Nodes, seen.Stalled = again.Nodes, seen.Stalled+again.Stalled
	}
	return seen
}

// put asks each agent once, unless it has a question open, and waits for each as long as its patience lasts. It returns what was known.
func (l *Look) put(ctx context.Context, names []string) (nodes []record.Node, questions []*question) {
	v := l.inventory
	nodes = v.of(l.cluster, names)
	questions = make([]*question, len(nodes))
	var round sync.WaitGroup
	for i := range nodes {
		if q := l.open[nodes[i].NodeID]; q != nil && q.node.AgentURL == nodes[i].AgentURL {
			questions[i] = q
			continue
		}
		questions[i] = &question{node: nodes[i], put: time.Now(), done: make(chan struct{})}
		patience := time.Duration(0) // a node alone keeps nobody back
		if len(nodes) > 1 {
			patience = v.patience(&nodes[i])
		}
		round.Add(1)
		v.limiter.Do(ctx, l.cluster, func() {
			defer round.Done()
			go questions[i].ask(ctx, v)
			questions[i].await(patience)
		}, round.Done)
	}
	round.Wait()
	for i, q := range questions {
		if l.open[nodes[i].NodeID] == q { // its patience is used up, unless it has turned out that the agent was not called
			q.await(v.patience(&nodes[i]))
		}
	}
	return nodes, questions
}

// askAll returns the answers to one question to each agent. Late is true if one of them has come unexpectedly late.
func (l *Look) askAll(ctx context.Context, names []string, since time.Time) (seen Seen, late bool) {
	v := l.inventory
	nodes, questions := l.put(ctx, names)
	for i, q := range questions { // outside the limiter: a hung agent keeps no other question from being put
		late = q.outwait(ctx, func() bool { return v.silent(&nodes[i]) }) || late
	}
	if ctx.Err() != nil {
		return Seen{}, false
	}
	var answered []*record.Node
	for i, q := range questions {
		name := nodes[i].NodeID
		select {
		case <-q.done:
			delete(l.open, name)
			v.learn(q)
			if q.held > firstPatience {
				late, seen.Stalled = true, max(seen.Stalled, q.held)
			}
			if q.put.Before(since) {
				answered, nodes[i] = append(answered, &q.node), v.unanswered(nodes[i], "has not answered yet")
				late = late || q.node.Status != record.StatusUnreachable
				continue
			}
			nodes[i] = q.node
			answered = append(answered, &nodes[i])
		default:
			l.open[name] = q
			nodes[i] = v.unanswered(nodes[i], "has not answered yet")
		}
	}
	v.keep(l.cluster, answered)
	seen.Nodes = nodes
	return seen, late
}

// ask asks the agent.
func (q *question) ask(ctx context.Context, v *Inventory) {
	defer close(q.done)
	begun := time.Now()
	v.askNode(ctx, &q.node, &q.called)
	called := cmp.Or(q.called.Load(), &begun)
	q.took, q.held = time.Since(*called), called.Sub(begun)
	q.answered.Store(ctx.Err() == nil)
}

// await waits for the answer, not longer than the patience, if there is one, after the agent was called.
func (q *question) await(patience time.Duration) {
	if patience == 0 {
		<-q.done
		return
	}
	for {
		left := patience
		if called := q.called.Load(); called != nil {
			left -= time.Since(*called)
			if left <= 0 {
				return
			}
		} else {
			left = lookEvery
		}
		select {
		case <-q.done:
			return
		case <-time.After(left):
		}
	}
}

// outwait waits for a late answer until the question ends, or its agent turns out to be silent. It reports whether it had to wait.
func (q *question) outwait(ctx context.Context, silent func() bool) (waited bool) {
	for ; ctx.Err() == nil && !silent(); waited = true {
		select {
		case <-q.done:
			return waited
		case <-time.After(lookEvery):
		}
	}
	return waited
}

// of is what is known of nodes.
func (v *Inventory) of(cluster string, names []string) []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	nodes := make([]record.Node, len(names))
	for i, name := range names {
		nodes[i] = record.Node{NodeID: name, ClusterID: cluster, Disabled: true} // as one that was forgotten
		if known := v.nodes[cluster][name]; known != nil {
			nodes[i] = *known
		}
	}
	return nodes
}

// patience is how long a node's agent is waited for beside others.
func (v *Inventory) patience(n *record.Node) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	patience := cmp.Or(v.took[n.Key()], firstPatience)
	if n.AgentURL == wire.NoPort && patience >= firstPatience {
		patience += tunnelPatience
	}
	return patience
}

// silent reports whether a node's agent is known not to answer: it has no key, has moved, or has not answered its last question and its
// key says nothing newer.
func (v *Inventory) silent(n *record.Node) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.nodes[n.ClusterID][n.NodeID]
	return known == nil || !known.Present || known.Status == record.StatusUnreachable || known.AgentURL != n.AgentURL
}

// learn notes how long an agent took, if that is unusual.
func (v *Inventory) learn(q *question) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case q.node.Status == record.StatusUnreachable:
		v.took[q.node.Key()] = silentPatience
	case slowPatience*q.took > firstPatience:
		v.took[q.node.Key()] = slowPatience * q.took
	default:
		delete(v.took, q.node.Key())
	}
}

// unanswered is a node whose agent has not answered yet: nothing is known of what it is like now.
func (v *Inventory) unanswered(n record.Node, how string) record.Node {
	now := v.Clock.Now()
	n.ObservedTS = &now
	return Unreachable(n, itsAgent(&n)+" "+how)
}
