package run

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/record"
)

// committed is the state of a run as of its last commit. The API shows it while the store is unavailable. It never contains a
// decision that has not been stored. Its node records are replaced, never changed in place.
type committed struct {
	mu      sync.Mutex
	run     record.Run
	nodes   []record.RunNode // sorted by name
	waiting time.Time        // when the next commit began to wait for the store; zero if no commit waits
	reason  error
}

func newCommitted(run record.Run, nodes []record.RunNode) *committed {
	return &committed{run: Snapshot(run), nodes: separateAll(nodes)}
}

// whole returns copies of the run and its node records, which an engine may change.
func (c *committed) whole() (record.Run, []record.RunNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Snapshot(c.run), separateAll(c.nodes)
}

// take applies a commit that has been stored.
func (c *committed) take(commit *record.Commit) {
	run := Snapshot(commit.Run)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run, c.waiting, c.reason = run, time.Time{}, nil
	for i := range commit.Nodes {
		at, found := slices.BinarySearchFunc(c.nodes, commit.Nodes[i].Node, byName)
		if !found {
			c.nodes = slices.Insert(c.nodes, at, record.RunNode{})
		}
		c.nodes[at] = separate(commit.Nodes[i])
	}
}

// delayed notes that the next commit is not stored yet.
func (c *committed) delayed(reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting.IsZero() {
		c.waiting = time.Now()
	}
	c.reason = reason
}

// Committed returns the run as of its last commit.
func (r *Runner) Committed() record.Run {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return Snapshot(r.committed.run)
}

// Counted returns the fields of the committed run that the metrics need.
func (r *Runner) Counted() (state record.RunState, waiting *record.Wait, unsettled int) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return r.committed.run.State, r.committed.run.Waiting, r.committed.run.Unsettled
}

// Writes returns the committed state of the run's writes, or nil.
func (r *Runner) Writes() *record.RunWrites {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return r.committed.run.Writes
}

// AddWork adds what the committed run is doing to the work in its cluster.
func (r *Runner) AddWork(work *condition.Work) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	work.Add(&r.committed.run)
}

// Nodes returns the committed node records, sorted by name. The caller must not change them.
func (r *Runner) Nodes() []record.RunNode {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return slices.Clone(r.committed.nodes)
}

// Turn returns the committed turn of a node, or nil, and whether the run has ended.
func (r *Runner) Turn(node string) (turn *record.MachineTurn, ended bool) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	if at, found := slices.BinarySearchFunc(r.committed.nodes, node, byName); found {
		turn = r.committed.nodes[at].Machine
	}
	return turn, r.committed.run.State.Final()
}

// Unsettled reports whether the committed run has an action on the node whose outcome is unknown and that may still be running.
func (r *Runner) Unsettled(node string) bool {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	at, found := slices.BinarySearchFunc(r.committed.nodes, node, byName)
	return found && r.committed.nodes[at].Unsettled()
}

// Delayed returns the time at which the run's next commit began to wait for the store, and the reason. The time is zero if no commit
// waits.
func (r *Runner) Delayed() (since time.Time, reason error) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return r.committed.waiting, r.committed.reason
}

// Snapshot returns a copy of a run that the engine's later changes do not affect.
func Snapshot(run record.Run) record.Run {
	run.Counts = maps.Clone(run.Counts)
	run.Stages = slices.Clone(run.Stages)
	for i := range run.Stages {
		run.Stages[i].Counts = maps.Clone(run.Stages[i].Counts)
		run.Stages[i].Groups = slices.Clone(run.Stages[i].Groups)
	}
	return run
}

func separateAll(nodes []record.RunNode) []record.RunNode {
	out := make([]record.RunNode, len(nodes))
	for i := range nodes {
		out[i] = separate(nodes[i])
	}
	return out
}

// separate returns a copy of a node record that the engine's later changes do not affect. History can be shared, because it is
// append-only.
func separate(n record.RunNode) record.RunNode {
	n.Stages, n.Actions, n.History = slices.Clone(n.Stages), slices.Clone(n.Actions), slices.Clip(n.History)
	n.Children = slices.Clone(n.Children)
	return n
}

func byName(n record.RunNode, name string) int { return cmp.Compare(n.Node, name) }

// Campaign returns the committed campaign state, or nil if the run is not a campaign. The caller must not change it.
func (r *Runner) Campaign() *record.Campaign {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return r.committed.run.Campaign
}

// Records returns the run and its node records as of the same commit. The nodes must not be changed.
func (r *Runner) Records() (record.Run, []record.RunNode) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return Snapshot(r.committed.run), slices.Clone(r.committed.nodes)
}
