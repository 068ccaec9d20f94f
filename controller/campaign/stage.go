package campaign

import (
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// advanceStage makes at most one state transition in the current stage. The first matching case wins.
func (e *Engine) advanceStage() bool {
	if !e.ledger.StageOpen() {
		return e.openStage()
	}
	stage, st := e.ledger.StageSpec(), e.ledger.Stage()
	limited := stage.OnFailure != playbook.FailureContinue
	spare, waiting := e.failuresLeft(e.ledger.Run.StageIndex), e.inStage((*ledger.Node).NeedsPerson)
	switch {
	case st.Counts[record.NodePending]+st.Counts[record.NodeRunning] == 0:
		e.ledger.CloseClusterStage(e.stageEnd(e.ledger.Run.StageIndex))
		return true
	case limited && len(waiting) > spare && st.Counts[record.NodePending] > 0:
		e.waitForChildren(waiting, record.Document{"max_failures": int64(stage.MaxFailures.Of(st.Total))})
		return false
	case e.startChildren():
		return true
	case len(e.inStage(progresses)) > 0:
		e.wait = nil
	case len(waiting) > 0:
		e.waitForChildren(waiting, record.Document{})
	}
	return false
}

// inStage returns the clusters that have an unfinished child in the current stage and meet a condition.
func (e *Engine) inStage(is func(*ledger.Node) bool) []*ledger.Node {
	stage := e.ledger.StageSpec().Name
	return e.ledger.Filter(func(n *ledger.Node) bool { return n.Followed() && n.Child().Stage == stage && is(n) })
}

// openStage opens the current stage once any wait_after has passed and any approval is given. It skips a stage that has nothing to do.
func (e *Engine) openStage() bool {
	stage, st := e.ledger.StageSpec(), e.ledger.Stage()
	e.wait = e.waitAfter()
	if e.wait != nil {
		e.wakeAt(e.wait.Until)
		return false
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
			e.ledger.SelectCluster(n, e.labels(n))
			if n.State != record.NodeWaiting {
				e.ledger.SetNode(n, record.NodePending, nil)
			}
		}
		e.ordered = nil
		clear(e.holds)
		clear(e.degraded)
		e.ledger.OpenClusterStage()
	}
	return true
}

// waitAfter returns a wait while the previous stage's wait_after is running, and otherwise nil. There is no wait after a stage
// without clusters.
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

// stageEnd returns the final state of a stage that has started.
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

// failuresLeft returns how many more clusters of a stage may fail. It is negative if too many have failed.
func (e *Engine) failuresLeft(index int) int {
	st := &e.ledger.Run.Stages[index]
	return e.ledger.Spec.Stages[index].MaxFailures.Of(st.Total) + st.AcceptedFailures - st.Counts[record.NodeFailed]
}

// firstOverBudget returns the index of the first stage whose failures stop the campaign, or -1. It checks all stages, because a cluster
// can fail after its stage has ended.
func (e *Engine) firstOverBudget() int {
	for i := range e.ledger.Spec.Stages {
		if e.ledger.Spec.Stages[i].OnFailure != playbook.FailureContinue && e.failuresLeft(i) < 0 {
			return i
		}
	}
	return -1
}

func (e *Engine) budgetError(index int) *record.Error {
	stage := &e.ledger.Spec.Stages[index]
	data := failures(e.ledger.Filter(func(n *ledger.Node) bool { return n.Failed() && n.LastEntry().Name == stage.Name }))
	data["stage"], data["max_failures"] = stage.Name, int64(stage.MaxFailures.Of(e.ledger.Run.Stages[index].Total))
	return &record.Error{Code: record.CodeClustersFailed, Data: data}
}

// overBudget applies a stage's on_failure after it has exceeded max_failures.
func (e *Engine) overBudget(index int) {
	err := e.budgetError(index)
	if e.ledger.Spec.Stages[index].OnFailure == playbook.FailureAbort {
		e.ledger.DropStageWait(record.WaitApproval)
		e.ledger.Fail(err)
		return
	}
	e.pauseFor(err)
}

func (e *Engine) pauseFor(err *record.Error) {
	e.ledger.Stop(record.RunPausing)
	e.ledger.SetError(err)
	e.ledger.AddEvent(record.Event{Type: record.EventRunPausing, Data: ledger.WithCause(record.Document{}, err)})
}
