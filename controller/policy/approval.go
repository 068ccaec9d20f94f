package policy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A run and each of its stages can need an approval. In this file, an empty stage name stands for the run.

// awaitApproval makes the current stage wait for its approval. It returns false while it waits.
func (e *Engine) awaitApproval() bool {
	stage := e.ledger.StageSpec()
	if wait := e.ledger.StageWait(record.WaitApproval); wait != nil {
		return e.expireApproval(stage.Approval, wait.Until, stage.Name)
	}
	var until *time.Time
	if stage.Approval.Timeout > 0 {
		until = e.ledger.After(stage.Approval.Timeout)
	}
	e.ledger.SetStageWait(choose.ApprovalWait(e.view, stage.Approval, stage.Name, e.ledger.Now, until))
	return false
}

// expireApproval does what on_timeout says if nobody has answered in time, and reports whether it did.
func (e *Engine) expireApproval(approval *playbook.Approval, until *time.Time, stage string) bool {
	if !e.ledger.Due(until) {
		return false
	}
	err := &record.Error{Code: record.CodeApprovalTimeout, Data: withText(record.Document{"timeout": approval.Timeout.String()}, "stage", stage)}
	var event record.Event
	if approval.OnTimeout == playbook.TimeoutApprove {
		event = e.grant(stage)
	} else {
		event = e.deny(stage, err)
	}
	event.Data = ledger.WithCause(record.Document{}, err)
	e.ledger.AddEvent(event)
	return true
}

// grant lets a stage open, or queues the run. It returns the event for the caller to complete.
func (e *Engine) grant(stage string) record.Event {
	if stage == "" {
		e.ledger.Enqueue(e.lastPlace())
		return record.Event{Type: record.EventRunApproved}
	}
	e.ledger.ApproveStage()
	return record.Event{Type: record.EventStageApproved, Stage: stage}
}

// deny cancels the run. It returns the event for the caller to complete.
func (e *Engine) deny(stage string, err *record.Error) record.Event {
	e.ledger.SetError(err)
	e.stop(record.RunCancelling)
	if stage == "" {
		return record.Event{Type: record.EventRunRejected}
	}
	return record.Event{Type: record.EventStageRejected, Stage: stage}
}

func (e *Engine) approve(c Command) *record.RejectedError {
	stage, rejected := c.Approves(e.ledger)
	if rejected == nil {
		c.Report(e.ledger, e.grant(stage))
	}
	return rejected
}

// Approves is Answers for an approval. Nobody approves what they have asked for.
func (c Command) Approves(l *ledger.Ledger) (stage string, rejected *record.RejectedError) {
	if stage, rejected = c.Answers(l); rejected == nil && !c.Anonymous && l.RequestedBy(c.Actor) {
		return "", c.Rejection(l, record.CodeOwnRequest, record.Document{"requested_by": l.Run.RequestedBy, "actor": c.Actor})
	}
	return stage, rejected
}

func (e *Engine) reject(c Command) *record.RejectedError {
	stage, rejected := c.Answers(e.ledger)
	if rejected == nil {
		c.Report(e.ledger, e.deny(stage, &record.Error{Code: record.CodeApprovalRejected, Data: withText(e.cancelData(c), "stage", stage)}))
	}
	return rejected
}

// Answers returns the open approval that a command answers.
func (c Command) Answers(l *ledger.Ledger) (stage string, rejected *record.RejectedError) {
	switch current := l.StageSpec().Name; {
	case l.Run.State == record.RunPendingApprove && c.Stage == "":
		return "", nil
	case l.Running() && l.StageWait(record.WaitApproval) != nil && cmp.Or(c.Stage, current) == current:
		return current, nil
	case c.Stage == "":
		return "", c.WrongState(l, record.RunPendingApprove, record.RunRunning)
	}
	for _, st := range slices.Backward(l.Run.Stages) {
		if st.Name == c.Stage {
			rejected = c.WrongState(l)
			maps.Copy(rejected.Data, record.Document{
				"stage": c.Stage, "run_state": string(l.Run.State), "state": string(st.State), "allowed": []any{string(record.StagePending)}})
			return "", rejected
		}
	}
	var names []any
	for i := range l.Spec.Stages {
		names = append(names, l.Spec.Stages[i].Name)
	}
	return "", &record.RejectedError{Code: record.CodeBadValue, Data: record.Document{"field": "stage", "allowed": names}}
}
