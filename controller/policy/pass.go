package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// pass is one walk of a set of nodes through stages.
type pass struct {
	kind   record.PassKind
	number int // from 1 per kind
	stages []passStage
	limits limits
	// afterOutcome is true for a pass that runs although the outcome of the run is decided.
	afterOutcome bool
	// takesPart reports whether a node that is not done with the run belongs to the pass, or, after the outcome, any node.
	takesPart func(*record.RunNode) bool
}

// passStage is a stage as a pass runs it.
type passStage struct {
	*playbook.Stage
	steps []playbook.Step
}

// limits are the limits that hold in a pass.
type limits struct {
	// needsTargets fails a stage that is for no node, where the playbook does not allow it.
	needsTargets bool
	// failuresOf are the kinds of pass whose failures in a stage count against its max_failures.
	failuresOf []record.PassKind
}

// newPass makes the pass that a run is in. A run that has not begun is at its main pass.
func newPass(spec *playbook.Spec, run *record.Run) pass {
	switch run.Pass {
	case record.PassNewcomers:
		return newcomersPass(spec, run.PassNumber)
	case record.PassRetry:
		return retryPass(spec, run.PassNumber, stagesOf(run, record.PassRetry, run.PassNumber))
	case record.PassRemaining:
		return remainingPass(spec, run.PassNumber, stagesOf(run, record.PassRemaining, run.PassNumber))
	case record.PassRollback:
		return rollbackPass(spec, run.Rollback)
	case record.PassCleanup:
		return cleanupPass(spec, run.PassNumber)
	}
	return mainPass(spec)
}

// mainPass takes the nodes that were known when the run began through all stages but those of the cleanup.
func mainPass(spec *playbook.Spec) pass {
	p := pass{
		kind: record.PassMain, number: 1,
		limits:    limits{needsTargets: true, failuresOf: []record.PassKind{record.PassMain, record.PassRemaining, record.PassNewcomers, record.PassRetry}},
		takesPart: func(n *record.RunNode) bool { return !n.Newcomer },
	}
	for i := range spec.Stages {
		if !spec.Stages[i].Always {
			p.stages = append(p.stages, passStage{&spec.Stages[i], spec.Stages[i].Steps})
		}
	}
	return p
}

// newcomersPass takes nodes that appeared during the run through the stages that do not pick. It shares the failure budget of
// the main pass.
func newcomersPass(spec *playbook.Spec, number int) pass {
	p := mainPass(spec)
	p.kind, p.number, p.stages = record.PassNewcomers, number, nil
	p.limits.needsTargets = false
	p.takesPart = func(n *record.RunNode) bool { return n.Newcomer }
	for i := range spec.Stages {
		if spec.Stages[i].Pick == nil && !spec.Stages[i].Always {
			p.stages = append(p.stages, passStage{&spec.Stages[i], spec.Stages[i].Steps})
		}
	}
	return p
}

// laterPass takes some nodes through some of the stages of the main pass, whose failure budget it shares.
func laterPass(spec *playbook.Spec, kind record.PassKind, number int, stages []string, takesPart func(*record.RunNode) bool) pass {
	p := mainPass(spec)
	p.kind, p.number, p.takesPart = kind, number, takesPart
	p.limits.needsTargets = false
	p.stages = slices.DeleteFunc(p.stages, func(stage passStage) bool { return !slices.Contains(stages, stage.Name) })
	return p
}

// records are the stage records of a pass that has not begun.
func (p pass) records() []record.RunStage {
	stages := make([]record.RunStage, len(p.stages))
	for i, stage := range p.stages {
		stages[i] = record.RunStage{Name: stage.Name, Pass: p.kind, PassNumber: p.number, State: record.StagePending}
	}
	return stages
}

// foldEnded makes one record per stage of all passes of a kind that have ended, so that a run which is retried, or to which nodes come, again and
// again has a bounded record. It has the number of the last of them. Those whose budgets the next pass shares stay, but for newcomers.
func (p *Engine) foldEnded(next pass) {
	type stage struct {
		name string
		pass record.PassKind
	}
	var kept []record.RunStage
	folded := map[stage]int{}
	from := 0
	if next.kind != record.PassRetry {
		from = p.lastRetry()
	}
	for i, st := range p.run.Stages {
		key := stage{st.Name, st.Pass}
		at, before := folded[key]
		switch {
		case i < from || next.kind != record.PassRetry && st.Pass != record.PassNewcomers:
			kept = append(kept, st)
		case before:
			fold(&kept[at], st)
		default:
			folded[key] = len(kept)
			kept = append(kept, st)
		}
	}
	p.run.Stages = kept
}

// fold adds a later pass of a stage to an earlier one.
func fold(st *record.RunStage, later record.RunStage) {
	st.PassNumber, st.State, st.EndTS, st.Error = later.PassNumber, later.State, later.EndTS, later.Error
	if st.StartTS == nil {
		st.StartTS = later.StartTS
	}
	st.Approved = st.Approved || later.Approved
	st.Total += later.Total
	st.Batch += later.Batch
	st.Batches += later.Batches
	st.AcceptedFailures = max(st.AcceptedFailures, later.AcceptedFailures)
	counts := map[record.NodeState]int{}
	for _, one := range []map[record.NodeState]int{st.Counts, later.Counts} {
		for state, n := range one {
			counts[state] += n
		}
	}
	st.Counts = counts
	st.Groups = slices.Clone(st.Groups)
	for _, g := range later.Groups {
		at := slices.IndexFunc(st.Groups, func(other record.StageGroup) bool { return other.Key == g.Key })
		if at < 0 {
			st.Groups = append(st.Groups, g)
		} else {
			st.Groups[at].Batch += g.Batch
		}
	}
}

// passData adds the pass to the data of an event, where it is not the main one.
func (p *Engine) passData(data record.Document) record.Document {
	if p.pass.kind != record.PassMain {
		data["pass"], data["pass_number"] = string(p.pass.kind), int64(p.pass.number)
	}
	return data
}

// hasEntries reports whether each node of the pass has an entry in a stage from when that opens, and not only once a batch takes it.
func (p *pass) hasEntries() bool {
	return p.kind == record.PassRetry || p.kind == record.PassRemaining || p.afterOutcome
}

// takesPart reports whether the node may be a target in the pass that the run is in.
func (p *Engine) takesPart(n *node) bool {
	if p.pass.afterOutcome {
		return p.pass.takesPart(&n.rec)
	}
	switch n.rec.State {
	case record.NodePending, record.NodeRunning, record.NodeWaiting:
		return p.pass.takesPart(&n.rec)
	}
	return false
}

// nextPass begins the pass that follows the one that the run is in, or ends the run. Either the pass has gone through all its stages, or the
// outcome of the run is decided and nothing is in flight. It is false while facts are needed first.
func (p *Engine) nextPass() bool {
	if p.run.Outcome == "" {
		if !p.looksFresh() {
			return false
		}
		if ok, decided := p.lasts(); !ok {
			return decided
		}
		if p.beginRemaining() {
			return true
		}
		admitted, decided := p.admitNewcomers()
		if !decided {
			return false
		}
		if admitted {
			p.beginPass(newcomersPass(p.spec, p.passesOf(record.PassNewcomers)+1))
			return true
		}
	}
	outcome := p.run.Outcome
	if outcome == "" {
		outcome = record.RunDone
	}
	if !p.finishNodes(outcome) || !p.endRollback() {
		return false
	}
	switch {
	case p.rollbackDue():
		p.finishPass(outcome)
		p.beginRollback()
	case p.cleanupDue():
		p.finishPass(outcome)
		p.beginCleanup(outcome)
	default:
		p.endRun(outcome)
	}
	return true
}

// passesOf is how many passes of a kind there have been.
func (p *Engine) passesOf(kind record.PassKind) int {
	passes := 0
	if p.pass.kind == kind {
		passes = p.pass.number
	}
	for i := range p.run.Stages {
		if st := &p.run.Stages[i]; st.Pass == kind {
			passes = max(passes, st.PassNumber)
		}
	}
	return passes
}

func (p *Engine) beginPass(next pass) {
	p.foldEnded(next)
	p.pass, p.run.Kill = next, false // what was to be stopped has ended
	p.run.Pass, p.run.PassNumber, p.run.StageIndex = next.kind, next.number, 0
	p.run.Stages = append(p.run.Stages, next.records()...)
	p.pending.run = true
}
