package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Node is a node's record in the run, with its latest facts.
type Node struct {
	record.RunNode
	Fact record.Node // not stored with the run
	// Relapses counts how often the node went from healthy to unhealthy during the current health check.
	// LongestWell is the longest healthy period before a relapse. Neither field is stored.
	Relapses    int
	LongestWell time.Duration
	// AskedTS is when the node's agent was last asked for facts. It is not stored.
	AskedTS time.Time

	index    int              // see PerNode
	reported record.NodeState // the state that the last event reported
	entered  bool             // true if the node has entered a batch, and no event has reported that yet
	dirty    bool             // true if the next commit must include the record
}

// PerNode keeps a value for each node of one ledger, faster than a map. The zero value is ready to use.
type PerNode[T any] []T

// At returns the value of a node. The pointer is valid until the next call.
func (p *PerNode[T]) At(n *Node) *T {
	if missing := n.index + 1 - len(*p); missing > 0 {
		*p = append(*p, make([]T, missing)...)
	}
	return &(*p)[n.index]
}

// ID returns the node's id.
func (n *Node) ID() string { return n.Node }

// IDs returns the ids of nodes.
func IDs(nodes []*Node) []string {
	ids := make([]string, len(nodes))
	for i, n := range nodes {
		ids[i] = n.ID()
	}
	return ids
}

// CompareNodes orders nodes by their ids.
func CompareNodes(a, b *Node) int { return record.CompareIDs(a.ID(), b.ID()) }

// Node returns a node of the run, or nil.
func (r *Records) Node(id string) *Node { return r.byID[id] }

// Named returns the nodes with the given IDs. It skips IDs that the run does not know.
func (r *Records) Named(ids []string) []*Node {
	nodes := make([]*Node, 0, len(ids))
	for _, id := range ids {
		if n := r.byID[id]; n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Filter returns the nodes for which keep() returns true, sorted by ID.
func (r *Records) Filter(keep func(*Node) bool) []*Node {
	var nodes []*Node
	for _, n := range r.Nodes {
		if keep(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Failed reports whether the node has ended FAILED or UNKNOWN.
func (n *Node) Failed() bool { return n.State == record.NodeFailed || n.State == record.NodeUnknown }

// Removed reports whether the node has been gone for longer than its grace period.
func (n *Node) Removed() bool { return n.Membership == record.MemberRemoved }

// Withdrawn reports whether an operator has disabled or forgotten the node.
func (n *Node) Withdrawn() bool { return n.Fact.Disabled || n.Forgotten() }

// Forgotten reports whether the control plane no longer knows the node.
func (n *Node) Forgotten() bool { return !n.Fact.Present && n.Fact.AgentURL == "" }

// Reopened reports whether the node had ended, and is now in a stage of a rollback or a cleanup.
func (n *Node) Reopened() bool { return n.Before != nil }

// Healthy reports whether the node is present and HEALTHY by its latest facts.
func (n *Node) Healthy() bool {
	return n.GoneTS == nil && !n.Removed() && n.Fact.Status == record.StatusHealthy
}

// Steady reports whether the node is Healthy, and has settled since its last start.
func (n *Node) Steady() bool { return n.Healthy() && !n.Restarted() }

// Restarted reports whether the node has restarted after its health check, and has not settled since.
func (n *Node) Restarted() bool {
	entry := n.checked()
	return entry != nil && entry.Restarted
}

// checked returns the entry of the node's last batch if the node passed as HEALTHY or failed, and otherwise nil.
// Failed nodes are included because they may be in a crash loop.
func (n *Node) checked() *record.NodeStage {
	if entry := n.LastBatch(); entry != nil && entry.State == record.NodeStageFailed {
		return entry
	}
	return n.PassedHealthy()
}

// Answers reports whether the node's agent answers and its datastore is up, by its latest facts.
func (n *Node) Answers() bool {
	switch n.Fact.Status {
	case record.StatusUnreachable, record.StatusUnavailable, record.StatusUnknown, "":
		return false
	}
	return true
}

// Remains reports whether the node has a fallback stage (MeantFor), and no stage has taken the node yet.
func (n *Node) Remains() bool {
	return n.MeantFor != "" && n.LastBatch() == nil && n.State == record.NodePending && !n.Removed()
}

// LeftOut returns record.CauseDisabled or record.CauseSubset if the run leaves the node out. Otherwise it returns "".
func (n *Node) LeftOut() string {
	if code := n.lastCause(); n.State == record.NodeSkipped && (code == record.CauseSubset || code == record.CauseDisabled) {
		return code
	}
	return ""
}

// BeforeRetry returns the node's earlier failure if a retry has requeued the node but not worked on it yet. Otherwise it returns nil.
func (n *Node) BeforeRetry() *record.NodeChange {
	if len(n.History) < 2 || n.lastCause() != record.CauseRetried {
		return nil
	}
	switch before := n.History[len(n.History)-2]; before.State {
	case record.NodeFailed, record.NodeUnknown, record.NodeRolledBack, record.NodeRollbackFailed:
		return &before
	}
	return nil
}

// Requeued reports whether a retry has requeued the node, and no batch has taken it since.
func (n *Node) Requeued() bool { return n.lastCause() == record.CauseRetried }

// LastFailure returns the error with which the node has last failed, even if a retry has requeued it since. It may be nil.
func (n *Node) LastFailure() *record.Error {
	for _, change := range slices.Backward(n.History) {
		if change.State.Failed() {
			return change.Cause
		}
	}
	return nil
}

// LastCause returns why the node is in its state, or nil.
func (n *Node) LastCause() *record.Error {
	if len(n.History) == 0 {
		return nil
	}
	return n.History[len(n.History)-1].Cause
}

func (n *Node) lastCause() string {
	if cause := n.LastCause(); cause != nil {
		return cause.Code
	}
	return ""
}

// SetNode changes the state of a node. A final state gets an event of its own; ReportStates reports the others.
func (l *Ledger) SetNode(n *Node, state record.NodeState, cause *record.Error) {
	if n.State == state {
		return
	}
	l.AddHistory(n, state, cause)
	if state.Final() {
		n.reported = state
		l.AddEvent(record.Event{Type: record.EventNodeState, Node: n.ID(), Data: WithCause(record.Document{"state": string(state)}, cause)})
	}
}

// AddHistory changes the state of a node without an event. Unlike SetNode, it records the cause even if the state stays the same.
func (l *Ledger) AddHistory(n *Node, state record.NodeState, cause *record.Error) {
	l.count(l.Run.Counts, n.State, state)
	n.State = state
	n.History = append(n.History, record.NodeChange{State: state, TS: l.Now, Cause: cause})
	if over := len(n.History) - record.MaxHistory; over > 0 {
		n.History = slices.Clone(n.History[over:])
	}
	l.mark(n)
}

func (l *runWriter) count(counts map[record.NodeState]int, from, to record.NodeState) {
	if from == to {
		return
	}
	counts[from]--
	if counts[from] <= 0 {
		delete(counts, from)
	}
	counts[to]++
	l.runChanged = true
}

// SetNodeError records why a node has failed.
func (l *nodeWriter) SetNodeError(n *Node, err *record.Error) {
	n.Error = err
	l.indexHarm(n)
	l.mark(n)
}

func (r *Records) indexHarm(n *Node) {
	if n.Error != nil && n.Error.Code == record.CodeStartedBadly {
		r.harmed[n] = true
	} else {
		delete(r.harmed, n)
	}
}

// SetMeantFor records the fallback stage, which takes the node if no other stage does. Only the first call has an effect.
func (l *nodeWriter) SetMeantFor(n *Node, stage string) {
	if n.MeantFor == "" {
		n.MeantFor = stage
		l.mark(n)
	}
}

// SetUnwellAtStart records that the node was not HEALTHY when the run began.
func (l *nodeWriter) SetUnwellAtStart(n *Node) {
	if !n.UnwellAtStart {
		n.UnwellAtStart = true
		l.mark(n)
	}
}

// SetTookWrites records that the node's shard took writes when the run began.
func (l *nodeWriter) SetTookWrites(n *Node) {
	n.TookWrites = true
	l.mark(n)
}

// ReopenNode adds a finished node to the current rollback or cleanup stage. It saves the node's previous final state.
func (l *Ledger) ReopenNode(n *Node) {
	if n.Before == nil {
		n.Before = &record.NodeChange{State: n.State, TS: l.Now}
		if len(n.History) > 0 {
			*n.Before = n.History[len(n.History)-1]
		}
	}
	l.EnsureEntry(n)
	l.SetNode(n, record.NodeWaiting, &record.Error{Code: record.CauseReopened, Data: record.Document{"pass": string(l.Pass.Kind), "stage": l.StageSpec().Name}})
}

// RestoreNode gives a reopened node the state that it had before.
func (l *Ledger) RestoreNode(n *Node) {
	before := n.Before
	n.Before = nil
	l.AddHistory(n, before.State, before.Cause)
}

// ReplaceEnd gives a node a new final state after a rollback or a cleanup. If err is nil, its earlier error stays.
func (l *Ledger) ReplaceEnd(n *Node, state record.NodeState, err *record.Error) {
	n.Before = nil
	l.SetNodeError(n, cmp.Or(err, n.Error))
	l.SetNode(n, state, err)
}

// AddNode makes the record of a node that has appeared. The caller gives it its first state.
func (l *nodeWriter) AddNode(fact *record.Node) *Node {
	n := &Node{Fact: *fact, index: len(l.Nodes), RunNode: record.RunNode{RunID: l.Run.ID, Cluster: l.Run.Cluster, Node: fact.NodeID}}
	n.UnwellAtStart = l.Spec.FinalCheck > 0 && l.Run.StartTS != nil // the node has joined after the run began
	at, _ := slices.BinarySearchFunc(l.Nodes, n, CompareNodes)
	l.Nodes, l.byID[n.ID()] = slices.Insert(l.Nodes, at, n), n
	l.SetMember(n, true)
	return n
}

// SetFact replaces the latest facts of a node.
func (l *nodeWriter) SetFact(n *Node, fact *record.Node) {
	n.Fact = *fact
	if fact.NodeID != "" { // a forgotten node has empty facts
		n.keepEffects()
	}
}

// NoteAsked notes that the node's agent has just been asked for facts.
func (l *nodeWriter) NoteAsked(n *Node) { n.AskedTS = l.Now }

// SetDisabledDead records whether a node that is being disabled is a primary that awaits its failover.
func (l *nodeWriter) SetDisabledDead(n *Node, dead bool) {
	if n.DisabledDead != dead {
		n.DisabledDead = dead
		l.mark(n)
	}
}

// SetMember records that a node belongs to the run. The argument newcomer is true if the node joined after the run began.
func (l *nodeWriter) SetMember(n *Node, newcomer bool) {
	n.Newcomer, n.Membership = newcomer, record.MemberKnown
	if newcomer {
		n.Membership = record.MemberAdded
	}
	l.mark(n)
}

// SetGone starts the grace period of a node whose etcd key is gone.
func (l *nodeWriter) SetGone(n *Node) {
	n.GoneTS = new(l.Now)
	l.mark(n)
}

// ClearGone ends the grace period of a node that stays in the run. The argument absent is true if the node still has no etcd key.
func (l *nodeWriter) ClearGone(n *Node, absent bool) {
	n.GoneTS, n.Absent = nil, absent
	l.mark(n)
}

// SetRemoved records that a node has been gone for longer than its grace period.
func (l *Ledger) SetRemoved(n *Node) {
	n.Membership = record.MemberRemoved
	l.mark(n)
	l.AddEvent(record.Event{Type: record.EventNodeRemoved, Node: n.ID()})
}

// report is what one event says about many nodes: their state, and the batch that they have entered, if any.
type report struct {
	state      record.NodeState
	stage      string
	pass       record.PassKind
	passNumber int
	group      string
	batch      int
}

// ReportStates adds events for the node changes that are not reported yet. Nodes with the same change share an event.
// A client that follows the events therefore knows the state of each node without reading its record.
func (l *Ledger) ReportStates() {
	nodes := map[report][]string{}
	for _, n := range l.marked {
		if n.State == n.reported && !n.entered {
			continue
		}
		change := report{state: n.State}
		if entry := n.LastBatch(); n.entered && entry != nil {
			change = report{n.State, entry.Name, entry.Pass, entry.PassNumber, entry.Group, entry.Batch}
		}
		nodes[change] = append(nodes[change], n.ID())
		n.reported, n.entered = n.State, false
	}
	for _, change := range slices.SortedFunc(maps.Keys(nodes), report.compare) {
		slices.SortFunc(nodes[change], record.CompareIDs)
		for ids := range slices.Chunk(nodes[change], record.MaxEventNodes) {
			l.AddEvent(record.Event{Type: record.EventNodesState, Stage: change.stage, Data: change.data(ids)})
		}
	}
}

func (a report) compare(b report) int {
	return cmp.Or(cmp.Compare(a.state, b.state), cmp.Compare(a.stage, b.stage), cmp.Compare(a.pass, b.pass), cmp.Compare(a.passNumber, b.passNumber),
		record.CompareIDs(a.group, b.group), cmp.Compare(a.group, b.group), cmp.Compare(a.batch, b.batch))
}

func (a report) data(ids []string) record.Document {
	data := record.Document{"state": string(a.state), "nodes": ListData(ids)}
	if a.stage == "" {
		return data
	}
	data["batch"] = int64(a.batch)
	if a.group != "" {
		data["group"] = a.group
	}
	if a.pass != record.PassMain {
		data["pass"], data["pass_number"] = string(a.pass), int64(a.passNumber)
	}
	return data
}
