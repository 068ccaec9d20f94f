package ledger

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Pass takes a set of nodes through a list of stages once. Examples are the main pass, a retry and a rollback.
type Pass struct {
	Kind   record.PassKind
	Number int               // counts the passes of this kind, starting at 1
	Stages []*playbook.Stage // the stages, adapted to this kind of pass
}

// newPass builds a pass. For a retry, a rollback or a pass for remaining nodes, it includes only the named stages.
func newPass(spec *playbook.Spec, kind record.PassKind, number int, names []string) Pass {
	p := Pass{Kind: kind, Number: number}
	for i := range spec.Stages {
		stage := &spec.Stages[i]
		switch named := slices.Contains(names, stage.Name); {
		case stage.Always && kind == record.PassCleanup:
			p.Stages = append(p.Stages, cleanupStage(stage))
		case stage.Always:
		case kind == record.PassRollback && named: // a rollback undoes the stages in reverse order
			p.Stages = slices.Insert(p.Stages, 0, rollbackStage(stage))
		case kind == record.PassMain, kind == record.PassNewcomers && stage.Pick == nil, named:
			p.Stages = append(p.Stages, stage)
		}
	}
	return p
}

// rollbackStage returns the stage that undoes s. It copies only a few keys, because nothing may block a rollback, and failures must not stop it.
func rollbackStage(s *playbook.Stage) *playbook.Stage {
	return &playbook.Stage{Name: s.Name, Steps: s.Rollback, Health: s.Health, OnFailure: playbook.FailureContinue}
}

// cleanupStage returns an `always` stage as the cleanup runs it. It drops guards, limits and approvals, because they must not block a cleanup.
func cleanupStage(s *playbook.Stage) *playbook.Stage {
	return &playbook.Stage{
		Name: s.Name, Targets: s.Targets, OrderBy: s.OrderBy, Groups: s.Groups, Batch: s.Batch, BatchPause: s.BatchPause,
		Steps: s.Steps, Health: s.Health, MaxFailures: s.MaxFailures, OnFailure: s.OnFailure,
	}
}

// currentPass returns the pass that a run is in. A run that has not begun is in its main pass.
func currentPass(spec *playbook.Spec, run *record.Run) Pass {
	var names []string
	switch run.Pass {
	case record.PassRollback:
		return newPass(spec, run.Pass, run.Rollback.Number, run.Rollback.Stages)
	case record.PassRetry, record.PassRemaining:
		for i := range run.Stages {
			if st := &run.Stages[i]; st.Pass == run.Pass && st.PassNumber == run.PassNumber {
				names = append(names, st.Name)
			}
		}
	case record.PassNewcomers, record.PassCleanup:
	default:
		return MainPass(spec)
	}
	return newPass(spec, run.Pass, run.PassNumber, names)
}

// MainPass returns the first pass of a run, which has all stages except the `always` stages.
func MainPass(spec *playbook.Spec) Pass { return newPass(spec, record.PassMain, 1, nil) }

// NewRecords returns the stage records of the pass before it begins.
func (p Pass) NewRecords() []record.RunStage {
	stages := make([]record.RunStage, len(p.Stages))
	for i, stage := range p.Stages {
		stages[i] = record.RunStage{Name: stage.Name, Pass: p.Kind, PassNumber: p.Number, State: record.StagePending}
	}
	return stages
}

// AfterOutcome reports whether the pass runs after the outcome of the run is decided: it is a rollback or a cleanup.
func (p Pass) AfterOutcome() bool { return p.Kind.AfterOutcome() }

// Covers reports whether the pass applies to a node.
func (p Pass) Covers(n *Node) bool {
	switch p.Kind {
	case record.PassMain:
		return !n.Newcomer
	case record.PassNewcomers:
		return n.Newcomer
	case record.PassRemaining:
		return n.MeantFor != "" && n.LastBatch() == nil
	case record.PassCleanup:
		return n.needsCleanup()
	}
	return true
}

// needsCleanup reports whether the node has not been removed, was part of the run, and has no unsettled step. A stage waits for any other
// unsettled action, because the run could otherwise end DONE without the node's cleanup.
func (n *Node) needsCleanup() bool {
	if n.Removed() || n.Unsettled() && !n.Reopened() && !n.Switched() || n.State == record.NodeAdded || n.State == record.NodeRemoved {
		return false
	}
	untaken := []string{record.CauseNoStage, record.CauseNotPicked, record.CauseNotNeeded, record.CauseNeededLater, record.CodeNoHandOver}
	return n.State != record.NodeSkipped || slices.Contains(untaken, n.lastCause())
}

// TakesPart reports whether a stage of the current pass may target the node. Only a rollback and a cleanup take nodes that have ended.
func (r *Records) TakesPart(n *Node) bool {
	open := n.State == record.NodePending || n.State == record.NodeRunning || n.State == record.NodeWaiting
	return (open || r.Pass.AfterOutcome()) && r.Pass.Covers(n)
}

// WithPass adds the current pass to the data of a new event, unless it is the main pass.
func (r *Records) WithPass(data record.Document) record.Document {
	if r.Pass.Kind != record.PassMain {
		data["pass"], data["pass_number"] = string(r.Pass.Kind), int64(r.Pass.Number)
	}
	return data
}

// Passes returns how many passes of a kind have begun.
func (r *Records) Passes(kind record.PassKind) int {
	passes := 0
	if r.Pass.Kind == kind {
		passes = r.Pass.Number
	}
	for i := range r.Run.Stages {
		if st := &r.Run.Stages[i]; st.Pass == kind {
			passes = max(passes, st.PassNumber)
		}
	}
	return passes
}

// SinceRetry returns the stage records from the beginning of the last retry, or all stage records if the run was never retried.
func (r *Records) SinceRetry() []record.RunStage {
	stages := r.Run.Stages
	for i := len(stages) - 1; i >= 0; i-- {
		if stages[i].Pass != record.PassRetry {
			continue
		}
		for i > 0 && stages[i-1].Pass == record.PassRetry && stages[i-1].PassNumber == stages[i].PassNumber {
			i--
		}
		return stages[i:]
	}
	return stages
}

// BeginPass begins the next pass of a kind. For a retry, a rollback or a pass for remaining nodes, it runs only the given stages.
func (l *runWriter) BeginPass(kind record.PassKind, stages []string) {
	l.Pass = newPass(l.Spec, kind, l.Passes(kind)+1, stages)
	l.foldEnded(kind)
	run := l.change()
	run.Pass, run.PassNumber, run.StageIndex, run.Kill = kind, l.Pass.Number, 0, false
	run.Stages = append(run.Stages, l.Pass.NewRecords()...)
}

// EndPass ends the stages that are still open or pending.
func (l *runWriter) EndPass(outcome record.RunState) {
	for i := range l.change().Stages {
		st := &l.Run.Stages[i]
		if left := st.Counts[record.NodePending]; left > 0 {
			delete(st.Counts, record.NodePending)
			st.Counts[record.NodeNotReached] += left
		}
		switch {
		case st.State == record.StagePending && st.Error == nil:
			st.State = record.StageNotReached
		case st.State == record.StageRunning && outcome == record.RunCancelled:
			l.endStage(st, record.StageCancelled)
		case st.State == record.StageRunning, st.State == record.StagePending:
			l.endStage(st, record.StageFailed)
		}
		st.Waiting = nil
	}
	l.Groups, l.byKey = nil, nil
}

// foldEnded merges ended passes of the same kind into one record per stage, which keeps the latest pass number. This limits the size
// of the run's record, however often the run is retried and however many nodes join. Before a retry, all passes are merged. Before
// any other pass, only the passes for newly joined nodes are merged.
func (l *runWriter) foldEnded(next record.PassKind) {
	type stageInPass struct {
		name string
		pass record.PassKind
	}
	var kept []record.RunStage
	folded, lastRetry := map[stageInPass]int{}, len(l.Run.Stages)-len(l.SinceRetry())
	for i, st := range l.Run.Stages {
		key := stageInPass{st.Name, st.Pass}
		switch at, seen := folded[key]; {
		case next != record.PassRetry && (i < lastRetry || st.Pass != record.PassNewcomers):
			kept = append(kept, st)
		case seen:
			fold(&kept[at], st)
		default:
			folded[key] = len(kept)
			kept = append(kept, st)
		}
	}
	l.Run.Stages = kept
}

// fold merges a stage's record from a later pass into its record from an earlier pass.
func fold(st *record.RunStage, later record.RunStage) {
	st.PassNumber, st.State, st.EndTS, st.Error = later.PassNumber, later.State, later.EndTS, later.Error
	st.StartTS = cmp.Or(st.StartTS, later.StartTS)
	st.Approved = st.Approved || later.Approved
	st.Total += later.Total
	st.Resolved += later.Resolved
	st.Batch += later.Batch
	st.Batches += later.Batches
	st.AcceptedFailures = max(st.AcceptedFailures, later.AcceptedFailures)
	counts := map[record.NodeState]int{}
	maps.Copy(counts, st.Counts)
	for state, n := range later.Counts {
		counts[state] += n
	}
	st.Counts, st.Groups = counts, slices.Clone(st.Groups)
	for _, g := range later.Groups {
		if at := slices.IndexFunc(st.Groups, func(other record.StageGroup) bool { return other.Key == g.Key }); at >= 0 {
			st.Groups[at].Batch += g.Batch
			st.Groups[at].Acted += g.Acted
		} else {
			st.Groups = append(st.Groups, g)
		}
	}
}

// Together returns the stages that run together with the current stage. It returns nil until the first of them has opened.
func (r *Records) Together() []string {
	if r.Pass.AfterOutcome() || !r.StageOpen() && !r.LaterTogether() {
		return nil
	}
	var names []string
	for _, name := range r.Spec.TogetherWith(r.StageSpec().Name) {
		if slices.ContainsFunc(r.Pass.Stages, func(s *playbook.Stage) bool { return s.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}

// LaterTogether reports whether the current stage runs together with the one before it.
func (r *Records) LaterTogether() bool {
	at := r.Run.StageIndex
	return at > 0 && at < len(r.Pass.Stages) && !r.Pass.AfterOutcome() &&
		slices.Contains(r.Spec.TogetherWith(r.StageSpec().Name), r.Pass.Stages[at-1].Name)
}
