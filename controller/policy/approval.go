package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A run and each of its stages can need an approval. A confirmation works the same way, and differs only in who may answer.
// In this file, an empty stage name means the whole run.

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

// expireApproval applies on_timeout if nobody has answered in time, and reports whether it did.
func (e *Engine) expireApproval(approval *playbook.Approval, until *time.Time, stage string) bool {
	if !e.ledger.Due(until) {
		return false
	}
	err := &record.Error{Code: record.CodeApprovalTimeout, Data: withText(withText(approval.Data(), "timeout", approval.Timeout.String()), "stage", stage)}
	var event record.Event
	if approval.OnTimeout == playbook.TimeoutApprove {
		event = e.grant(stage)
	} else {
		event = e.deny(stage, err)
	}
	event.Data = ledger.WithCause(approval.Data(), err)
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

func (e *Engine) approve(c Command) {
	stage, _ := command.With(&e.ledger.Run).Approval()
	c.Report(e.ledger, e.grant(stage))
}

func (e *Engine) reject(c Command) {
	stage, _ := command.With(&e.ledger.Run).Approval()
	c.Report(e.ledger, e.deny(stage, &record.Error{Code: record.CodeApprovalRejected, Data: withText(e.cancelData(c), "stage", stage)}))
}
