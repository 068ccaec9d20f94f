package campaign

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxStarts bounds how many children one commit starts.
	maxStarts = 256
	// recheck is how often held clusters are looked at again. A timer does not follow a clock that is set.
	recheck = time.Minute
)

// advanceStage makes one move of the current stage. The first case that applies wins.
func (e *Engine) advanceStage() bool {
	if !e.ledger.StageOpen() {
		return e.openStage()
	}
	stage, st := e.ledger.StageSpec(), e.ledger.Stage()
	limited := stage.OnFailure != playbook.FailureContinue
	spare, waiting := e.spare(), e.inStage(needsPerson)
	switch {
	case limited && spare < 0:
		e.overBudget(stage)
		return true
	case st.Counts[record.NodePending]+st.Counts[record.NodeRunning] == 0:
		e.ledger.CloseClusterStage(e.stageEnd(e.ledger.Run.StageIndex))
		return true
	case limited && len(waiting) > spare && st.Counts[record.NodePending] > 0:
		e.waitForChildren(waiting, record.Document{"max_failures": int64(stage.MaxFailures.Of(st.Total))})
		return false
	case e.startChildren():
		return true
	case len(e.inStage(works)) > 0:
		e.wait = nil
	case len(waiting) > 0:
		e.waitForChildren(waiting, record.Document{})
	}
	return false
}

// inStage returns the clusters whose children the current stage follows, and for which a condition holds.
func (e *Engine) inStage(is func(*ledger.Node) bool) []*ledger.Node {
	stage := e.ledger.StageSpec().Name
	return e.ledger.Filter(func(n *ledger.Node) bool { return followed(n) && n.Child().Stage == stage && is(n) })
}

// openStage waits for what stands before the current stage, and then opens it. It passes over a stage that has nothing to do.
func (e *Engine) openStage() bool {
	stage, st := e.ledger.StageSpec(), e.ledger.Stage()
	if e.wait = e.waitAfter(); e.wait != nil {
		e.wakeAt(e.wait.Until)
		return false
	}
	if wait := e.ledger.StageWait(record.WaitApproval); wait != nil {
		return e.awaitApproval(stage.Approval, stage.Name, wait.Until)
	}
	s, err := e.selectClusters()
	if err == nil && !s.matched && !stage.AllowEmpty && st.StartTS == nil {
		err = noClusters(stage)
	}
	switch {
	case err != nil:
		e.ledger.OpenClusterStage()
		e.failStage(err)
	case s.empty() && st.StartTS != nil:
		e.ledger.CloseClusterStage(e.stageEnd(e.ledger.Run.StageIndex))
	case stage.Approval != nil && !st.Approved && !s.empty():
		e.askApproval(stage)
	default:
		for _, cluster := range s.added {
			s.fresh = append(s.fresh, e.ledger.AddNode(&record.Node{NodeID: cluster}))
			e.ledger.AddEvent(record.Event{Type: record.EventNodeAdded, Node: cluster})
		}
		for _, n := range s.fresh {
			if e.ledger.SelectCluster(n, e.labels(n)); n.State != record.NodeWaiting {
				e.ledger.SetNode(n, record.NodePending, nil)
			}
		}
		e.ordered = nil
		clear(e.holds)
		e.ledger.OpenClusterStage()
	}
	return true
}

// waitAfter returns the wait for the wait_after of the stage before, or nil. A stage that had no cluster is not waited after.
func (e *Engine) waitAfter() *record.Wait {
	at := e.ledger.Run.StageIndex
	if at == 0 || e.ledger.Stage().StartTS != nil {
		return nil
	}
	before, pause := &e.ledger.Run.Stages[at-1], e.ledger.Spec.Stages[at-1].Run.WaitAfter
	if before.Total == 0 || before.EndTS == nil || e.ledger.Due(new(before.EndTS.Add(pause))) {
		return nil
	}
	return &record.Wait{For: record.WaitAfter, Stage: e.ledger.Stage().Name, Until: new(before.EndTS.Add(pause)),
		Data: record.Document{"after": before.Name, "wait_after": pause.String()}}
}

// stageEnd returns how a stage ends that has begun.
func (e *Engine) stageEnd(index int) record.StageState {
	st := &e.ledger.Run.Stages[index]
	unfinished := st.Total - st.Counts[record.NodeDone] - st.Counts[record.NodeSkipped] - st.Counts[record.NodeFailed]
	if st.Error != nil || unfinished > 0 || st.Counts[record.NodeFailed] > e.ledger.Spec.Stages[index].MaxFailures.Of(st.Total) {
		return record.StageFailed
	}
	return record.StageDone
}

func (e *Engine) failStage(err *record.Error) {
	e.ledger.SetStageError(err)
	e.ledger.Fail(err)
}

// spare returns how many more clusters of the current stage may fail. It is negative if too many have.
func (e *Engine) spare() int {
	st := e.ledger.Stage()
	return e.ledger.StageSpec().MaxFailures.Of(st.Total) + st.AcceptedFailures - st.Counts[record.NodeFailed]
}

func (e *Engine) budgetError() *record.Error {
	stage := e.ledger.StageSpec()
	data := failures(e.ledger.Filter(func(n *ledger.Node) bool { return n.Failed() && n.LastEntry().Name == stage.Name }))
	data["stage"], data["max_failures"] = stage.Name, int64(stage.MaxFailures.Of(e.ledger.Stage().Total))
	return &record.Error{Code: record.CodeClustersFailed, Data: data}
}

// overBudget does what on_failure says.
func (e *Engine) overBudget(stage *playbook.Stage) {
	err := e.budgetError()
	if stage.OnFailure == playbook.FailureAbort {
		e.ledger.Fail(err)
		return
	}
	e.ledger.Stop(record.RunPausing)
	e.ledger.SetError(err)
	e.ledger.AddEvent(record.Event{Type: record.EventRunPausing, Data: ledger.WithCause(record.Document{}, err)})
}

// room returns how many children may start now, and in which wave. Each entry of at_once but the last is a wave that ends before the next.
// A child that waits for a person keeps its wave open, but takes no room: it uses up the budget instead.
func (e *Engine) room() (room, wave int) {
	stage, from := e.ledger.StageSpec(), e.ledger.Run.Campaign.Waves[e.ledger.StageSpec().Name]
	taken, open := map[int]int{}, map[int]bool{}
	for _, n := range e.ledger.Nodes {
		if entry := n.EntryIn(stage.Name); entry != nil {
			taken[entry.Batch]++
			open[entry.Batch] = open[entry.Batch] || entry.State == record.NodeStageActing
		}
	}
	all := e.inStage(works)
	for i, amount := range stage.Batch {
		size, wave := max(1, amount.Of(e.ledger.Stage().Total)), from+i+1
		switch {
		case i == len(stage.Batch)-1:
			return size - len(all), wave
		case taken[wave] < size:
			return size - max(taken[wave], len(all)), wave
		case open[wave]:
			return 0, wave
		}
	}
	return 0, 0
}

// startChildren takes the next clusters that can begin, and reports whether a cluster has ended without a child.
// If there is room that no cluster can use, it sets the wait.
func (e *Engine) startChildren() (moved bool) {
	stage := e.ledger.StageSpec()
	if e.ordered == nil {
		var err *record.Error
		if e.ordered, err = e.sorted(stage, e.ledger.Filter(func(n *ledger.Node) bool { return n.EntryIn(stage.Name) != nil })); err != nil {
			e.failStage(err)
			return true
		}
	}
	room, wave := e.room()
	var held []*ledger.Node
	for i, started := 0, 0; i < len(e.ordered) && started < room; i++ {
		n := e.ordered[i]
		switch entry := n.EntryIn(stage.Name); {
		case entry.State != record.NodeStagePending:
		case started == maxStarts:
			e.wakeAt(&e.ledger.Now)
			return moved
		case !e.fleet.HasNodes(n.ID()) && n.Child() == nil:
			e.ledger.SetEntry(n, entry, record.NodeStageSkipped, &record.Error{Code: record.CauseWithoutNodes})
			e.ledger.SetNode(n, record.NodeSkipped, entry.Cause)
			moved = true
		case e.hold(stage, n) == nil:
			if !e.startChild(stage, n, wave) { // it has failed, which the budget must see first
				return true
			}
			started++
		case e.ledger.Due(e.ledger.Run.Campaign.StartBy):
			e.failCluster(n, &record.Error{Code: record.CauseTooLate, Data: record.Document{"for": string(e.holds[n].For)}})
			moved = true
		default:
			held = append(held, n)
		}
	}
	e.waitForClusters(held)
	return moved
}

// hold returns why a cluster cannot begin its child now, or nil.
func (e *Engine) hold(stage *playbook.Stage, n *ledger.Node) *record.Wait {
	known := e.holds[n]
	if known != nil && known.For != record.WaitQueue && e.ledger.Now.Sub(known.Since) < recheck && (known.Until == nil || known.Until.After(e.ledger.WallClock())) {
		return known
	}
	run := &e.ledger.Run
	start := Start{Playbook: stage.Run.Playbook, Revision: run.Campaign.Revisions[stage.Run.Playbook], OverrideFreeze: run.OverrideFreeze, OverrideLimit: run.OverrideLimit}
	if child := n.Child(); child != nil {
		start.Own = child.RunID
	}
	delete(e.holds, n)
	hold := choose.ClosedAtStart(choose.Rules{}, e.ledger.Spec, false, false, e.ledger.WallClock()) // the campaign's own windows
	if hold == nil {
		hold = e.fleet.Hold(n.ID(), start)
	}
	if hold != nil {
		e.holds[n] = &record.Wait{For: hold.For, Since: e.ledger.Now, Until: hold.Until, Data: hold.Data}
	}
	return e.holds[n]
}

// waitForClusters names the held cluster that can begin first, as far as that is known.
func (e *Engine) waitForClusters(held []*ledger.Node) {
	if len(held) == 0 {
		return
	}
	first := held[0]
	for _, n := range held {
		if until, best := e.holds[n].Until, e.holds[first].Until; until != nil && (best == nil || until.Before(*best)) {
			first = n
		}
	}
	hold := e.holds[first]
	data := record.Document{"clusters": int64(len(held)), "for": string(hold.For)}
	if len(hold.Data) > 0 {
		data["about"] = map[string]any(hold.Data)
	}
	e.wait = &record.Wait{For: record.WaitCluster, Stage: e.ledger.StageSpec().Name, Node: first.ID(), Until: hold.Until, Data: data}
	if hold.Until != nil {
		e.wakeAt(new(hold.Until.Add(e.ledger.Offset)))
	}
	e.wakeAt(e.ledger.After(recheck))
	e.wakeAt(e.ledger.Run.Campaign.StartBy)
}
