package playbook

import (
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Approval says that a person must approve, or confirm, first.
type Approval struct {
	Message   *Message      // nil: none
	Timeout   time.Duration // 0: no limit
	OnTimeout ApprovalTimeout
	// Confirmation is true if it is written as confirmation: whoever may control the run answers it, even its requester.
	Confirmation bool
}

// Planned returns the approval as a plan shows it. It is nil for none.
func (a *Approval) Planned(v Vars) *record.PlanApproval {
	if a == nil {
		return nil
	}
	planned := &record.PlanApproval{Message: a.Message.Known().Text(v), Confirmation: a.Confirmation}
	if a.Timeout > 0 {
		planned.Timeout, planned.OnTimeout = a.Timeout.String(), string(a.OnTimeout)
	}
	return planned
}

// The kinds of approval that are written as one word.
const (
	approvalNone     = "none"
	approvalRequired = "required"
)

// ApprovalTimeout says what happens when nobody approves or rejects in time.
type ApprovalTimeout string

// The values of ApprovalTimeout.
const (
	TimeoutReject  ApprovalTimeout = "reject"
	TimeoutApprove ApprovalTimeout = "approve"
)

// Data returns new data for a wait, an error or an event about it.
func (a *Approval) Data() record.Document {
	if a.Confirmation {
		return record.Document{"confirmation": true}
	}
	return record.Document{}
}

// key returns the key under which it is written.
func (a *Approval) key() string {
	if a.Confirmation {
		return "confirmation"
	}
	return "approval"
}

// approval reads approval or confirmation. It returns nil for none. Stage is the index of the stage, or -1 for the run.
func (w *walk) approval(o *object, stage int) *Approval {
	approval, confirmation := w.question(o, "approval", stage), w.question(o, "confirmation", stage)
	switch {
	case confirmation == nil:
		return approval
	case approval != nil:
		w.Add(o.Key("confirmation"), yamltree.CodeBadValue, "cannot be given together with approval, which already waits for a person; remove one of the two")
		return approval
	}
	confirmation.Confirmation = true
	return confirmation
}

// question reads none, required, or a mapping. It returns nil for none.
func (w *walk) question(o *object, key string, stage int) *Approval {
	v := o.Get(key)
	switch {
	case !v.Given():
		return nil
	case !v.IsMapping():
		if v.IsString() && !slices.Contains([]string{approvalNone, approvalRequired}, v.Text()) && strings.ContainsAny(v.Text(), " $") {
			w.Add(v, yamltree.CodeBadValue, "must be none, required, or a mapping; for a message write {message: …}")
			return nil
		}
		if choice[string](o, key) != approvalRequired {
			return nil
		}
		return &Approval{OnTimeout: TimeoutReject}
	}
	m, _ := w.Object(v, approvalKeys)
	defer m.End()
	a := &Approval{Timeout: m.Duration("timeout"), OnTimeout: choice[ApprovalTimeout](m, "on_timeout")}
	if v := m.Get("message"); v.Given() {
		a.Message = w.exprs.Message(v, maxDescription, stage)
	}
	if v := m.Get("on_timeout"); v.Given() && !m.Given("timeout") {
		w.Add(v, yamltree.CodeBadValue, "has no effect without a timeout; add one, such as timeout: 1h")
	}
	return a
}
