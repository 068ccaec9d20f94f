package ledger

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// BatchEntry returns the node's entry in an open batch, or nil if it is in none.
func (n *Node) BatchEntry() *record.NodeStage {
	if entry := n.LastEntry(); entry != nil && entry.State.InBatch() {
		return entry
	}
	return nil
}

// Entry returns the node's entry in the current stage, or nil.
func (r *Records) Entry(n *Node) *record.NodeStage {
	for i := len(n.Stages) - 1; i >= 0; i-- {
		if r.IsCurrent(&n.Stages[i]) {
			return &n.Stages[i]
		}
	}
	return nil
}

// IsCurrent reports whether an entry belongs to the current stage and pass.
func (r *Records) IsCurrent(entry *record.NodeStage) bool {
	return entry.Name == r.StageSpec().Name && entry.Pass == r.Pass.Kind && entry.PassNumber == r.Pass.Number
}

// WaitsAtTurn reports whether the node is next in line for a batch, but blocked.
func (n *Node) WaitsAtTurn() bool {
	entry := n.LastEntry()
	return entry != nil && entry.State == record.NodeStagePending && entry.Waiting != nil
}

// AwaitsEnd reports whether the node waits in its batch to learn how an UNKNOWN action ended.
func (n *Node) AwaitsEnd() bool {
	entry := n.LastEntry()
	return entry != nil && (entry.State == record.NodeStageSettling || entry.State == record.NodeStageVerifying) || n.InDoubt()
}

// InDoubt reports whether the result of the node's reboot action is unknown, and the run waits for a new boot ID.
func (n *Node) InDoubt() bool {
	entry := n.LastEntry()
	return entry != nil && entry.Waiting != nil && record.KeyInDoubt.Get(entry.Waiting.Data)
}

// Sleeps reports whether the node is in the middle of a `sleep` step.
func (n *Node) Sleeps() bool {
	entry := n.LastEntry()
	return entry != nil && entry.Waiting != nil && entry.Waiting.For == record.WaitSleep
}

// PassedHealthy returns the entry of the node's last batch if the node passed that batch and was HEALTHY then. Otherwise it returns nil.
func (n *Node) PassedHealthy() *record.NodeStage {
	if entry := n.LastBatch(); entry != nil && entry.Well && entry.State == record.NodeStageDone {
		return entry
	}
	return nil
}

// PassedStages returns the stages that the node has passed and that were not rolled back, in order.
func (n *Node) PassedStages() []string {
	var names []string
	for i := range n.Stages {
		if entry := &n.Stages[i]; entry.State == record.NodeStageDone && entry.Pass != record.PassCleanup && n.undoneAt(entry.Name) < i {
			names = append(names, entry.Name)
		}
	}
	return names
}

// undoneAt returns the index of the last entry that rolled a stage back, or -1.
func (n *Node) undoneAt(stage string) int {
	for i := len(n.Stages) - 1; i >= 0; i-- {
		if entry := &n.Stages[i]; entry.Name == stage && entry.Pass == record.PassRollback && entry.State == record.NodeStageDone {
			return i
		}
	}
	return -1
}

// idleRollback reports whether an entry belongs to a rollback that ended before it did anything on the node.
func (n *Node) idleRollback(entry *record.NodeStage) bool {
	return entry.Pass == record.PassRollback && entry.State != record.NodeStageDone && n.LastActionOf(entry) == nil
}

// LastWork returns the node's last entry of regular work, or nil. It skips cleanups, rollbacks that did nothing, and a stage that the
// node missed because it became unhealthy.
func (n *Node) LastWork() *record.NodeStage {
	for i := len(n.Stages) - 1; i >= 0; i-- {
		entry := &n.Stages[i]
		lostBefore := entry.State == record.NodeStageNotReached && entry.Cause != nil && entry.Cause.Code == record.CodeHealthLost
		if entry.Pass != record.PassCleanup && !n.idleRollback(entry) && !lostBefore {
			return entry
		}
	}
	return nil
}

// ForwardEntry returns the node's last entry for a stage, ignoring rollbacks. It prefers an entry with an action, and falls back to
// an entry that was in a batch. It returns nil if there is neither.
func (n *Node) ForwardEntry(stage string) *record.NodeStage {
	var taken *record.NodeStage
	for i := len(n.Stages) - 1; i >= 0; i-- {
		switch entry := &n.Stages[i]; {
		case entry.Name != stage || entry.Pass == record.PassRollback:
		case n.LastActionOf(entry) != nil:
			return entry
		case taken == nil && entry.Batch > 0:
			taken = entry
		}
	}
	return taken
}

// DoneWith reports whether the node's latest attempt at a stage was successful.
func (n *Node) DoneWith(stage string) bool {
	for i := len(n.Stages) - 1; i >= 0; i-- {
		entry := &n.Stages[i]
		untouched := entry.State == record.NodeStagePending || entry.State == record.NodeStageNotReached || entry.State == record.NodeStageSkipped
		if entry.Name == stage && !untouched && !n.idleRollback(entry) {
			return entry.State == record.NodeStageDone && entry.Pass != record.PassRollback
		}
	}
	return false
}

// FailedOnlyIn reports whether the node stopped in one of these stages, and has not failed in a cleanup since.
func (n *Node) FailedOnlyIn(stages []string) bool {
	entry := n.LastWork()
	if entry == nil || entry.State == record.NodeStageDone || !slices.Contains(stages, entry.Name) {
		return false
	}
	for i := len(n.Stages) - 1; &n.Stages[i] != entry; i-- {
		if failedIn(&n.Stages[i]) {
			return false
		}
	}
	return true
}

func failedIn(entry *record.NodeStage) bool {
	return entry.State == record.NodeStageFailed || entry.State == record.NodeStageUnknown
}

// ResumesAt returns the playbook index of the first stage that the node still has to do.
func (r *Records) ResumesAt(n *Node) int {
	entry := n.LastWork()
	if entry == nil {
		return 0
	}
	at := max(0, r.SpecIndex(entry.Name))
	if entry.State == record.NodeStageDone && entry.Pass != record.PassRollback {
		at++
	}
	return at
}

// EnsureEntry returns the node's entry in the current stage. It makes a PENDING one if there is none.
func (l *nodeWriter) EnsureEntry(n *Node) *record.NodeStage {
	if entry := l.Entry(n); entry != nil {
		return entry
	}
	n.Stages = append(n.Stages, record.NodeStage{Name: l.StageSpec().Name, Pass: l.Pass.Kind, PassNumber: l.Pass.Number, State: record.NodeStagePending})
	l.mark(n)
	return n.LastEntry()
}

// continueEntry creates a node's entry in a retry. The node continues at the step where it stopped. After a rollback it starts over.
func (l *nodeWriter) continueEntry(n *Node) {
	step, wasHealthy, role := 0, (*bool)(nil), ""
	switch before := n.LastWork(); {
	case before == nil || before.Name != l.StageSpec().Name:
	case before.Pass != record.PassRollback:
		step, wasHealthy, role = l.StepToRetry(n, before), before.WasHealthy, before.Role
	case n.ForwardEntry(before.Name) != nil:
		wasHealthy = n.ForwardEntry(before.Name).WasHealthy
	}
	entry := l.EnsureEntry(n)
	entry.Step, entry.WasHealthy, entry.Role = step, wasHealthy, role
}

// SetEntry changes the state of an entry, and the counts of its stage and group. It ends the node's wait.
func (l *Ledger) SetEntry(n *Node, entry *record.NodeStage, state record.NodeStageState, cause *record.Error) {
	l.setWait(n, entry, nil)
	if g := l.byKey[entry.Group]; g != nil && l.IsCurrent(entry) {
		g.count(entry.State, -1)
		g.count(state, +1)
		if state.InBatch() && !entry.State.InBatch() {
			g.entered = append(g.entered, n)
		}
	}
	if st := l.StageRecord(entry.Name, entry.Pass, entry.PassNumber); st != nil {
		l.count(st.Counts, countedAs(entry.State), countedAs(state))
	}
	entry.State, entry.Cause, entry.Held = state, cause, false
	if !state.InBatch() {
		entry.Resumed, entry.Opened = false, nil
	}
	l.mark(n)
}

// countedAs returns the node state under which a stage counts an entry.
func countedAs(state record.NodeStageState) record.NodeState {
	if state.InBatch() {
		return record.NodeRunning
	}
	return record.NodeState(state)
}

// DropEntry removes the node's last entry, which must be PENDING, as if the stage had never targeted the node.
func (l *nodeWriter) DropEntry(n *Node) {
	l.SetNodeWait(n, nil)
	n.Stages = n.Stages[:len(n.Stages)-1]
	l.mark(n)
}

// Requeue makes the node's last entry PENDING again. A later batch resumes the node at the given step.
func (l *Ledger) Requeue(n *Node, step int, cause *record.Error) {
	entry := n.LastEntry()
	entry.Step, entry.HealthyTS, entry.Batch, entry.Interrupted = step, nil, 0, nil
	entry.FailedAttempts, entry.NeverStarted, entry.Postponed = 0, 0, 0
	l.SetEntry(n, entry, record.NodeStagePending, cause)
	l.AddPending(l.byKey[entry.Group], n)
}

// PutOff moves a node from its batch back to the pending nodes, before the step that would take it out of service.
func (l *Ledger) PutOff(n *Node, cause *record.Error) {
	if n.Healthy() {
		n.LastEntry().WasHealthy = new(true)
	}
	l.Requeue(n, n.LastEntry().Step, cause)
	l.TrackHealth(n)
}

// Dismiss removes a node from its batch before its first step, as if the node had never been in a batch.
func (l *Ledger) Dismiss(n *Node, cause *record.Error) {
	l.SetEntry(n, n.LastEntry(), record.NodeStageSkipped, cause)
	n.LastEntry().Batch = 0
	l.TrackHealth(n)
}

// SetHeld records whether a safety rule blocks the step that takes the node out of service.
func (l *nodeWriter) SetHeld(n *Node, held bool) {
	if entry := n.LastEntry(); entry.Held != held {
		entry.Held = held
		l.mark(n)
	}
}

// SetLeftOut records that a retry has found a node of its batch out of service. See record.NodeStage.
func (l *nodeWriter) SetLeftOut(n *Node) {
	n.LastEntry().LeftOut = true
	l.mark(n)
}

// SetResumed records that the run was paused and resumed while the node was in its batch.
func (l *nodeWriter) SetResumed(n *Node) {
	n.LastEntry().Resumed = true
	l.mark(n)
}

// PassStage marks the entry of a node in a batch as DONE. If mustStayHealthy is true, the run keeps watching the node's health.
func (l *Ledger) PassStage(n *Node, mustStayHealthy bool) {
	n.LastEntry().Well, n.LastEntry().Restarted = mustStayHealthy, false
	l.SetEntry(n, n.LastEntry(), record.NodeStageDone, nil)
}

// waitKey indexes the nodes that wait.
type waitKey struct {
	reason  record.WaitReason
	inBatch bool
}

// Waiting returns the nodes that wait for the given reason. If inBatch is true, it considers the nodes in open batches. Otherwise it
// considers the nodes that wait to enter a batch.
func (r *Records) Waiting(reason record.WaitReason, inBatch bool) map[*Node]struct{} {
	return r.waits[waitKey{reason, inBatch}]
}

// SetNodeWait records what a node waits for in its last entry.
func (l *nodeWriter) SetNodeWait(n *Node, wait *record.Wait) { l.setWait(n, n.LastEntry(), wait) }

// ExplainNodeWait replaces the data of a node's wait.
func (l *nodeWriter) ExplainNodeWait(n *Node, data record.Document) {
	if wait := *n.LastEntry().Waiting; !sameData(wait.Data, data) {
		wait.Data = data
		l.SetNodeWait(n, &wait)
	}
}

// ForgetTurns clears the waits of idle groups and of their nodes. Their timeouts start over at their next turn.
func (l *Ledger) ForgetTurns(groups ...*Group) {
	if len(groups) == 0 {
		return
	}
	keys := map[string]bool{}
	for _, g := range groups {
		keys[g.Key] = true
		l.SetGroupWait(g, nil)
	}
	for key, nodes := range l.waits {
		if key.inBatch {
			continue
		}
		for n := range nodes {
			if entry := n.LastEntry(); l.IsCurrent(entry) && keys[entry.Group] {
				l.setWait(n, entry, nil)
			}
		}
	}
}

func (l *nodeWriter) setWait(n *Node, entry *record.NodeStage, wait *record.Wait) {
	if entry.Waiting == wait {
		return
	}
	if entry.Waiting != nil {
		delete(l.Waiting(entry.Waiting.For, entry.State.InBatch()), n)
	}
	entry.Waiting = wait
	if wait != nil {
		l.indexWait(n, entry)
	}
	l.mark(n)
}

func (l *nodeWriter) indexWait(n *Node, entry *record.NodeStage) {
	key := waitKey{entry.Waiting.For, entry.State.InBatch()}
	if l.waits[key] == nil {
		l.waits[key] = map[*Node]struct{}{}
	}
	l.waits[key][n] = struct{}{}
}
