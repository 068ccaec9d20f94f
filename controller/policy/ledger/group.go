package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// MaxEventNames limits how many nodes are listed in a batch event or a retry event.
const MaxEventNames = 100

// Group is a group of the open stage. It has at most one open batch. A stage without `groups` has a single group with an empty key.
type Group struct {
	Key     string
	Index   int      // the group's index in Records.Groups
	Chosen  []string // nodes of the open batch that have not entered it yet
	Working int      // members of the open batch that still have steps to do
	Passed  int      // members that have passed all steps and wait for the health check

	pending []*Node // see Records.Pending
	version int     // Records.version when pending was last filtered
	entered []*Node // the nodes that have entered the open batch
}

func (g *Group) count(state record.NodeStageState, by int) {
	switch {
	case passedSteps(state):
		g.Passed += by
	case state.InBatch():
		g.Working += by
	}
}

func passedSteps(state record.NodeStageState) bool {
	return state == record.NodeStagePassed || state == record.NodeStageChecking
}

// PassedNodes returns the members of the open batch that wait for the health check, sorted by ID.
func (g *Group) PassedNodes() []*Node {
	members := make([]*Node, 0, g.Passed)
	for _, n := range g.entered {
		if entry := n.BatchEntry(); entry != nil && passedSteps(entry.State) {
			members = append(members, n)
		}
	}
	slices.SortFunc(members, CompareNodes)
	return slices.Compact(members)
}

// Members returns the members of all open batches, sorted by ID.
func (r *Records) Members() []*Node {
	var members []*Node
	for _, g := range r.Groups {
		for _, n := range g.entered {
			if n.BatchEntry() != nil {
				members = append(members, n)
			}
		}
	}
	slices.SortFunc(members, CompareNodes)
	return members
}

// Group returns a group of the open stage, or nil.
func (r *Records) Group(key string) *Group { return r.byKey[key] }

// GroupRecord returns the stored record of a group.
func (r *Records) GroupRecord(g *Group) *record.StageGroup { return &r.Stage().Groups[g.Index] }

// Pending returns the nodes of a group that no batch has taken, sorted by ID. The slice is valid until the next change.
func (r *Records) Pending(g *Group) []*Node {
	if g.version != r.version {
		g.pending = slices.DeleteFunc(g.pending, func(n *Node) bool { return r.PendingIn(n) != g })
		g.version = r.version
	}
	return g.pending
}

// PendingIn returns the group in which a node waits for a batch, or nil.
func (r *Records) PendingIn(n *Node) *Group {
	if !r.TakesPart(n) {
		return nil
	}
	switch entry := r.Entry(n); {
	case entry == nil && !r.listsTargets():
		return r.byKey[""]
	case entry != nil && entry.State == record.NodeStagePending:
		return r.byKey[entry.Group]
	}
	return nil
}

// BatchOpen reports whether any group has an open batch.
func (r *Records) BatchOpen() bool {
	return r.StageOpen() && slices.ContainsFunc(r.Stage().Groups, func(g record.StageGroup) bool { return g.State != record.GroupIdle })
}

// BatchWorks reports whether any group has a batch in progress, which means an open batch that does not wait for a window or a freeze.
func (r *Records) BatchWorks() bool {
	return r.StageOpen() && slices.ContainsFunc(r.Stage().Groups, func(g record.StageGroup) bool { return g.State != record.GroupIdle && !ByCalendar(g.Waiting) })
}

// BatchesOpened returns how many batches the whole run has opened.
func (r *Records) BatchesOpened() int {
	opened := 0
	for i := range r.Run.Stages {
		opened += r.Run.Stages[i].Batch
	}
	return opened
}

// BatchesBefore returns a group's position in the stage's list of batch sizes.
func (r *Records) BatchesBefore(g *Group) int {
	return r.sumOverPasses(g, func(rec *record.StageGroup) int { return rec.Batch - rec.LadderFrom })
}

// ActedBefore returns how many batches of a group have run an action and passed. See CountActed.
func (r *Records) ActedBefore(g *Group) int {
	return r.sumOverPasses(g, func(rec *record.StageGroup) int { return rec.Acted })
}

// sumOverPasses sums one counter of a group over all passes that share the stage's failure budget.
func (r *Records) sumOverPasses(g *Group, count func(*record.StageGroup) int) (sum int) {
	for st := range r.budgetRecords(r.StageSpec().Name) {
		for i := range st.Groups {
			if st.Groups[i].Key == g.Key {
				sum += count(&st.Groups[i])
			}
		}
	}
	return sum
}

// CountActed advances a group to the next value in the stage's list of settle times. With `spread`, it also advances the batch size.
func (l *runWriter) CountActed(g *Group) { l.changeStage().Groups[g.Index].Acted++ }

// Acted reports whether the open batch of a group has started any action.
func (r *Records) Acted(g *Group) bool {
	return slices.ContainsFunc(g.entered, func(n *Node) bool {
		entry := r.Entry(n)
		return entry != nil && n.LastActionOf(entry) != nil
	})
}

func (l *Ledger) makeGroups(members map[string][]*Node) {
	if len(members) == 0 {
		members[""] = nil
	}
	st := l.Stage()
	st.Groups = nil
	for _, key := range slices.SortedFunc(maps.Keys(members), record.CompareIDs) {
		st.Groups = append(st.Groups, record.StageGroup{Key: key, State: record.GroupIdle})
	}
	l.indexGroups()
	for _, g := range l.Groups {
		g.pending = members[g.Key]
	}
}

func (l *runWriter) indexGroups() {
	l.Groups, l.byKey = nil, map[string]*Group{}
	for i, rec := range l.Stage().Groups {
		l.byKey[rec.Key] = &Group{Key: rec.Key, Index: i}
		l.Groups = append(l.Groups, l.byKey[rec.Key])
	}
}

// restoreGroups rebuilds the groups of the open stage from stored records.
func (l *Ledger) restoreGroups() {
	if l.Ended() || !l.StageOpen() {
		return
	}
	l.RecountPicked()
	l.indexGroups()
	for _, n := range l.Nodes {
		if g := l.PendingIn(n); g != nil {
			g.pending = append(g.pending, n)
		}
		entry := l.Entry(n)
		if entry == nil || l.byKey[entry.Group] == nil {
			continue
		}
		g := l.byKey[entry.Group]
		g.count(entry.State, +1)
		rec := l.GroupRecord(g)
		if entry.State.InBatch() || rec.State != record.GroupIdle && entry.Batch == rec.Batch && entry.State != record.NodeStagePending {
			g.entered = append(g.entered, n)
		}
	}
}

// AddPending makes a node eligible for the group's batches again. It does nothing if g is nil.
func (l *nodeWriter) AddPending(g *Group, n *Node) {
	if g == nil {
		return
	}
	if at, found := slices.BinarySearchFunc(g.pending, n, CompareNodes); !found {
		g.pending = slices.Insert(g.pending, at, n)
	}
}

// SetGroupWait records what a group waits for.
func (l *runWriter) SetGroupWait(g *Group, wait *record.Wait) {
	l.replaceWait(&l.GroupRecord(g).Waiting, wait)
}

// OpenBatch opens a group's next batch. Its nodes then enter it one by one: see NextChosen and EnterBatch.
func (l *runWriter) OpenBatch(g *Group, nodes []string) {
	st, rec := l.changeStage(), l.GroupRecord(g)
	rec.State, rec.Size, rec.Waiting = record.GroupOpen, len(nodes), nil
	rec.Batch++
	st.Batch++
	st.Batches = max(st.Batches, st.Batch)
	g.Chosen = nodes
	l.batchEvent(record.EventBatchStarted, st.Name, rec, record.Document{"size": int64(len(nodes)), "nodes": ListData(nodes[:min(len(nodes), MaxEventNames)])})
}

// NextChosen removes the first node from g.Chosen, and returns it.
func (l *nodeWriter) NextChosen(g *Group) *Node {
	n := l.byID[g.Chosen[0]]
	g.Chosen = g.Chosen[1:]
	return n
}

// DropChosen shrinks the open batches to the nodes that have entered them. It returns the other nodes, which stay pending.
func (l *runWriter) DropChosen() (dropped []string) {
	for _, g := range l.Groups {
		if len(g.Chosen) > 0 {
			l.changeStage().Groups[g.Index].Size -= len(g.Chosen)
			dropped, g.Chosen = append(dropped, g.Chosen...), nil
		}
	}
	return dropped
}

// SetOpened saves the facts that a node had when it entered its batch.
func (l *nodeWriter) SetOpened(n *Node, facts *record.Node) {
	n.LastEntry().Opened = facts
	l.mark(n)
}

// EnterBatch adds a node to the open batch. The arguments wasHealthy and start are the baseline for the health check: see
// record.NodeStage.
func (l *Ledger) EnterBatch(g *Group, n *Node, wasHealthy *bool, start string) {
	entry := l.EnsureEntry(n)
	entry.Batch, entry.WasHealthy, entry.Start = l.GroupRecord(g).Batch, cmp.Or(entry.WasHealthy, wasHealthy), start
	if health := l.StageSpec().Health; health != nil && len(health.LaterSettles) > 0 {
		entry.Rung = l.ActedBefore(g)
	}
	n.Absent, n.entered = false, true // the node may have no etcd key, but its agent has answered
	l.SetEntry(n, entry, record.NodeStageReady, nil)
	l.SetNode(n, record.NodeRunning, nil)
	l.TrackHealth(n)
}

// OpenGate begins the health check of a group's batch, which the records call its gate, with its full timeout.
func (l *Ledger) OpenGate(g *Group, members []*Node) {
	st, rec := l.changeStage(), l.GroupRecord(g)
	rec.State, rec.Waiting = record.GroupChecking, l.NewWait(record.WaitGate, l.StageSpec().Health.Timeout, "", nil)
	l.batchEvent(record.EventBatchChecking, st.Name, rec, record.Document{"until": rec.Waiting.Until.Format(time.RFC3339Nano)})
	for _, n := range members {
		l.StoreHealth(n, false)
		n.Relapses, n.LongestWell = 0, 0
	}
}

// ReportUnhealthy adds the event that a batch was healthy and has become unhealthy again. The argument why is the data of the
// batch's wait.
func (l *runWriter) ReportUnhealthy(g *Group, why record.Document) {
	l.batchEvent(record.EventBatchUnhealthy, l.StageSpec().Name, l.GroupRecord(g), record.Document{"about": map[string]any(why)})
}

// CloseBatch ends a batch after all its nodes have finished the stage.
func (l *runWriter) CloseBatch(g *Group) {
	rec, state := l.GroupRecord(g), record.StageDone
	for _, n := range g.entered {
		if entry := l.Entry(n); entry != nil && entry.Batch == rec.Batch && failedIn(entry) {
			state = record.StageFailed
		}
	}
	l.endBatch(l.changeStage().Name, rec, state)
	g.entered = nil
}

// endBatch makes a group idle. Every batch that opened gets EventBatchFinished, however its run ends.
func (l *runWriter) endBatch(stage string, rec *record.StageGroup, state record.StageState) {
	if rec.State != record.GroupIdle {
		l.batchEvent(record.EventBatchFinished, stage, rec, record.Document{"state": string(state)})
	}
	rec.State, rec.Size, rec.Waiting = record.GroupIdle, 0, nil
}

func (l *runWriter) batchEvent(kind record.EventType, stage string, rec *record.StageGroup, data record.Document) {
	data["batch"] = int64(rec.Batch)
	if rec.Key != "" {
		data["group"] = rec.Key
	}
	l.AddEvent(record.Event{Type: kind, Stage: stage, Data: l.WithPass(data)})
}
