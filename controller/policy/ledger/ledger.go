// Package ledger holds the records of one run, and is the only code that changes them.
//
// Records has the methods that read. Ledger adds the methods that write. Each write updates the counts and indexes, and puts the changed
// records into the next commit. The ledger makes no decisions. Other packages may read its fields, and a test in internal/imports checks
// that they never assign them.
//
// An entry (record.NodeStage) records one node's progress in one stage of one pass. A member is a node in an open batch.
//
// Readers of a committed run share its waits, errors and documents with the ledger. Always replace these values, and never modify them.
package ledger

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Records are the stored records of a run, and the indexes derived from them.
type Records struct {
	Run    record.Run
	Spec   *playbook.Spec
	Pass   Pass
	Nodes  []*Node  // sorted by ID
	Groups []*Group // the groups of the open stage, in stored order
	// Holds are the other holds that have locked a node in the cluster. They are not stored with this run.
	Holds []*record.Hold
	// ActionsInFlight counts the actions whose end the run waits for.
	ActionsInFlight int
	// Now is the time of the current decision. It is Offset ahead of the leader's own clock: see AlignClock.
	Now    time.Time
	Offset time.Duration

	byID         map[string]*Node
	byKey        map[string]*Group
	waits        map[waitKey]map[*Node]struct{}
	lost         map[*Node]bool           // see Lost
	harmed       map[*Node]bool           // the nodes whose error is record.CodeStartedBadly
	results      map[string]any           // see Results
	digests      map[digestKey]nodeDigest // see firstDigests; nil until an action reports a digest
	pickedBefore int                      // see Picked
	version      int                      // grows with each change of a node record
}

// Ledger changes the records, and collects the changes into commits. Methods that change both the run and a node are defined on Ledger
// itself. Create a Ledger with New or Load. It must not be copied, and is not safe for concurrent use.
type Ledger struct {
	Records
	runWriter
	nodeWriter
}

// runWriter changes the run's record, with its stages and groups, and adds events. It puts no node into the next commit.
type runWriter struct {
	*Records
	runChanged bool
	events     []record.Event
	requests   []record.RequestRecord
	fence      bool
}

// nodeWriter changes the records of nodes. It puts neither the run nor an event into the next commit.
type nodeWriter struct {
	*Records
	marked      []*Node
	markedBytes int // the estimated size of the marked records
}

// New returns the ledger of a run without its nodes. That is enough to evaluate expressions before the run is stored.
func New(run record.Run, spec *playbook.Spec) *Ledger {
	if run.Counts == nil {
		run.Counts = map[record.NodeState]int{}
	}
	l := &Ledger{Records: Records{
		Run: run, Spec: spec, Pass: currentPass(spec, &run), Now: run.CreatedTS,
		byID: map[string]*Node{}, waits: map[waitKey]map[*Node]struct{}{}, lost: map[*Node]bool{}, harmed: map[*Node]bool{},
	}}
	l.startCommit(nil)
	return l
}

// startCommit begins an empty commit. It reuses the given slice's memory.
func (l *Ledger) startCommit(marked []*Node) {
	l.runWriter, l.nodeWriter = runWriter{Records: &l.Records}, nodeWriter{Records: &l.Records, marked: marked[:0]}
}

// Load builds a ledger from stored records, and takes ownership of them. The argument known contains the latest facts of the
// cluster's nodes.
func Load(run record.Run, spec *playbook.Spec, nodes []record.RunNode, known []record.Node) (*Ledger, error) {
	l := New(run, spec)
	for _, stage := range l.Pass.Stages {
		if l.StageRecord(stage.Name, l.Pass.Kind, l.Pass.Number) == nil {
			return nil, fmt.Errorf("run %s has no record of stage %s in pass %s %d", run.ID, stage.Name, l.Pass.Kind, l.Pass.Number)
		}
	}
	l.Nodes, l.byID = make([]*Node, len(nodes)), make(map[string]*Node, len(nodes))
	for i := range nodes {
		n := &Node{RunNode: nodes[i], index: i, reported: nodes[i].State}
		l.Nodes[i], l.byID[n.ID()] = n, n
		l.indexHarm(n)
		if n.Acts() {
			l.ActionsInFlight++
		}
		if entry := n.LastEntry(); entry != nil && entry.Waiting != nil && !l.Ended() {
			l.indexWait(n, entry)
		}
	}
	slices.SortFunc(l.Nodes, CompareNodes)
	for i := range known {
		if n := l.byID[known[i].NodeID]; n != nil {
			n.Fact = known[i]
			n.keepEffects()
		}
	}
	l.restoreGroups()
	return l, nil
}

// mark puts a node's record into the next commit.
func (l *nodeWriter) mark(n *Node) {
	l.version++
	if !n.dirty {
		n.dirty = true
		l.markedBytes += n.Size()
		l.marked = append(l.marked, n)
	}
}

// AddEvent gives an event its run, number and time, and puts it into the next commit.
func (l *runWriter) AddEvent(event record.Event) {
	l.Run.Seq++
	event.RunID, event.Seq, event.TS = l.Run.ID, l.Run.Seq, l.Now
	l.events = append(l.events, event)
}

// AddRequest puts the audit record of a command into the next commit.
func (l *runWriter) AddRequest(request record.RequestRecord) {
	l.requests = append(l.requests, request)
}

// Changed reports whether there is anything to commit.
func (l *Ledger) Changed() bool {
	return l.runChanged || len(l.marked) > 0 || len(l.events) > 0 || len(l.requests) > 0
}

// ChangedNodes returns the nodes in the next commit.
func (l *nodeWriter) ChangedNodes() []*Node { return l.marked }

// ChangedBytes estimates the size of the node records in the next commit.
func (l *nodeWriter) ChangedBytes() int { return l.markedBytes }

// Commit returns all changes since the last commit. It is empty if there are none.
func (l *Ledger) Commit() record.Commit {
	if !l.Changed() {
		return record.Commit{}
	}
	after := l.Run.CommitID
	l.Run.Rev++
	l.Run.CommitID, l.Run.UpdateTS = fmt.Sprintf("%d.%d", l.Run.Term, l.Run.Rev), l.Now
	commit := record.Commit{
		ID: l.Run.CommitID, After: after, Run: l.Run, Nodes: make([]record.RunNode, len(l.marked)),
		Events: l.events, Requests: l.requests, Fence: l.fence,
	}
	for i, n := range l.marked {
		n.FinishTS, n.dirty = l.Run.FinishTS, false
		commit.Nodes[i] = n.RunNode
	}
	for i := range commit.Events {
		commit.Events[i].FinishTS = l.Run.FinishTS
	}
	l.startCommit(l.marked)
	return commit
}

// Amend adds the changes of the run to a commit that is not stored yet.
func (l *Ledger) Amend(commit *record.Commit) {
	l.Run.UpdateTS = l.Now
	commit.Run, commit.Events = l.Run, append(commit.Events, l.events...)
	l.startCommit(nil)
}

// WithCause adds a cause, which may be nil, to the data of a new event.
func WithCause(data record.Document, cause *record.Error) record.Document {
	if cause == nil {
		return data
	}
	data["code"] = cause.Code
	if cause.Message != "" {
		data["message"] = cause.Message
	}
	if len(cause.Data) > 0 {
		data["about"] = map[string]any(cause.Data)
	}
	return data
}

// ErrorData returns an error as a value of a record.Document.
func ErrorData(err *record.Error) map[string]any {
	data := map[string]any{"code": err.Code}
	if err.Message != "" {
		data["message"] = err.Message
	}
	if len(err.Data) > 0 {
		data["data"] = map[string]any(err.Data)
	}
	return data
}

// ListData returns names as a value of a record.Document.
func ListData[T ~string](names []T) []any {
	list := make([]any, len(names))
	for i, name := range names {
		list[i] = string(name)
	}
	return list
}
