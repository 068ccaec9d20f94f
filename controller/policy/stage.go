package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// noStage stands for the stage of a pass that has none left.
var noStage = passStage{Stage: &playbook.Stage{}}

// stageSpec is the stage that the run is at, as its pass runs it.
func (p *Engine) stageSpec() *passStage {
	if p.run.StageIndex >= len(p.pass.stages) {
		return &noStage
	}
	return &p.pass.stages[p.run.StageIndex]
}

// stage is the record of the stage that the run is at; nil when the pass has none left.
func (p *Engine) stage() *record.RunStage {
	if p.run.StageIndex >= len(p.pass.stages) {
		return nil
	}
	return p.stageRecord(p.stageSpec().Name, p.pass)
}

func (p *Engine) stageRecord(name string, of pass) *record.RunStage {
	if at := p.recordAt(name, of.kind, of.number); at >= 0 {
		return &p.run.Stages[at]
	}
	return nil
}

// recordAt is the place of the record of a stage in a pass, which may stand for earlier passes of its kind, too; -1 where there is none.
func (p *Engine) recordAt(name string, kind record.PassKind, number int) int {
	return slices.IndexFunc(p.run.Stages, func(st record.RunStage) bool { return st.Name == name && st.Pass == kind && st.PassNumber >= number })
}

// stageOpen reports whether the stage that the run is at has chosen its nodes.
func (p *Engine) stageOpen() bool {
	st := p.stage()
	return st != nil && st.State == record.StageRunning
}

// progressStage takes one decision about the stage that the run is at.
func (p *Engine) progressStage() bool {
	switch {
	case p.stage() == nil:
		return p.nextPass()
	case !p.stageOpen() && !p.stageApproved():
		return p.awaitApproval()
	case !p.stageOpen():
		return p.openStage()
	case p.exceeded(), p.cleanupExceeded():
		return p.overBudget()
	case p.picksTooFew():
		return p.tooFewPicked()
	case p.pickEnded():
		return p.closePick()
	}
	decided, left := p.progressGroups()
	if decided {
		return true
	}
	if left {
		return false
	}
	p.closeStage()
	return true
}

// openStage decides which nodes the stage is for.
func (p *Engine) openStage() bool {
	if p.pass.kind == record.PassRollback {
		p.openRollback()
		return true
	}
	spec, st, at := p.stageSpec(), p.stage(), p.run.StageIndex
	o, seen, ok := p.targets()
	if !ok {
		return p.ending() || p.run.StageIndex != at
	}
	p.cancelRequest(p.stageKey(ForTargets, nil))
	started := p.now
	st.State, st.StartTS, st.Waiting = record.StageRunning, &started, nil
	st.Total = len(o.targets) + len(o.undecided) + len(o.missed)
	st.Counts = map[record.NodeState]int{}
	if st.Total > 0 {
		st.Counts[record.NodePending] = st.Total
	}
	p.countPicked()
	p.makeGroups(o)
	p.noteMeant(o.others, seen)
	p.pending.run = true
	p.event(record.EventStageStarted, "", spec.Name, "", p.passData(record.Document{"nodes": int64(st.Total)}))
	for _, f := range o.undecided {
		if p.pass.afterOutcome {
			p.reopen(f.node)
		}
		p.endNode(f.node, record.NodeFailed, f.err)
	}
	p.leaveMissed(o.missed)
	if p.run.StageIndex == len(p.pass.stages)-1 && !p.pass.afterOutcome {
		for _, n := range o.others {
			if !n.remains() {
				p.finishStages(n)
			}
		}
	}
	if st.Total == len(o.missed) && p.pass.limits.needsTargets && !spec.AllowEmpty {
		data := record.Document{"stage": spec.Name}
		if spec.Targets != nil {
			data["targets"] = spec.Targets.String()
		}
		p.failStage(&record.Error{Code: record.CodeNoTargets, Data: data})
	}
	return true
}

// finishStages ends the record of a node that no later stage of the pass is for.
func (p *Engine) finishStages(n *node) {
	if n.rec.State == record.NodePending {
		p.setNode(n, record.NodeSkipped, p.whyUntouched(n))
	} else {
		p.setNode(n, record.NodeDone, nil)
	}
}

// failStage ends the run because its stage cannot continue.
func (p *Engine) failStage(err *record.Error) {
	if p.pass.kind == record.PassCleanup {
		p.failCleanup(err)
		return
	}
	p.stage().Error = err
	p.fail(err)
}

// about says what an expression decides.
type about struct {
	what string // targets, groups, order_by, when, args
	node string
	step string
}

func (a about) data(stage string, err error) record.Document {
	data := record.Document{"what": a.what, "stage": stage, "error": err.Error()}
	if a.node != "" {
		data["node"] = a.node
	}
	if a.step != "" {
		data["step"] = a.step
	}
	return data
}

// replaceWait changes a wait of the stage or of a group, unless nothing about it has changed.
func (p *Engine) replaceWait(wait **record.Wait, next *record.Wait) {
	if (*wait).Same(next) && (next == nil || sameData((*wait).Data, next.Data)) {
		return
	}
	*wait = next
	p.pending.run = true
}

// closeStage ends the stage in this pass and goes to the next.
func (p *Engine) closeStage() {
	st := p.stage()
	state := record.StageDone
	if p.stageFailures() > p.failureLimit() || st.Error != nil {
		state = record.StageFailed
	}
	if p.stageSpec().Pick != nil {
		st.Batches = st.Batch
	}
	p.endStage(st, state)
	p.groups = map[string]*group{}
	p.run.StageIndex++
}

func (p *Engine) endStage(st *record.RunStage, state record.StageState) {
	p.finishBatches(st, state)
	st.State, st.Waiting = state, nil
	for i := range st.Groups {
		st.Groups[i].State, st.Groups[i].Size, st.Groups[i].Waiting = record.GroupIdle, 0, nil
	}
	ended := p.now
	st.EndTS = &ended
	p.pending.run = true
	p.event(record.EventStageFinished, "", st.Name, "", p.passData(record.Document{"state": string(state)}))
}

// restoreGroups computes what follows from the record of the open stage.
func (p *Engine) restoreGroups() {
	if p.ended() || !p.stageOpen() {
		return
	}
	p.countPicked()
	st := p.stage()
	for i := range st.Groups {
		p.groups[st.Groups[i].Key] = &group{key: st.Groups[i].Key, index: i}
	}
	for _, name := range p.names {
		n := p.nodes[name]
		if g := p.pendingIn(n); g != nil {
			g.pending = append(g.pending, n)
		}
		if e := p.entryOf(n); e != nil && p.groups[e.Group] != nil {
			g := p.groups[e.Group]
			g.count(e.State, +1)
			if inOpenBatch(&st.Groups[g.index], e) {
				g.entered = append(g.entered, n)
			}
		}
	}
}

// pendingIn is the group in which the node waits for a batch of the open stage; nil when it does not.
func (p *Engine) pendingIn(n *node) *group {
	if !p.takesPart(n) {
		return nil
	}
	e := p.entryOf(n)
	switch {
	case e == nil && p.stageSpec().Targets == nil && p.stageSpec().Groups == nil && !p.pass.hasEntries():
		return p.groups[""]
	case e != nil && e.State == record.NodeStagePending:
		return p.groups[e.Group]
	}
	return nil
}

// dropTaken removes from a group's pending nodes those that are not pending any longer.
func (p *Engine) dropTaken(g *group) {
	if g.pendedAt != p.changes {
		g.pending = slices.DeleteFunc(g.pending, func(n *node) bool { return p.pendingIn(n) != g })
		g.pendedAt = p.changes
	}
}
