package playbook

import (
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Approval makes a run or a stage wait until a person approves or confirms it.
type Approval struct {
	Message   *Message      // nil if there is no message
	Timeout   time.Duration // 0 means no limit
	OnTimeout ApprovalTimeout
	// Confirmation is true if the playbook uses the key "confirmation". Anyone who may control the run can then answer, including
	// its requester.
	Confirmation bool
}

// Planned returns the approval as a plan shows it, or nil if a is nil.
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

// Data returns the initial data for a wait, an error or an event about the approval. The caller may modify the result.
func (a *Approval) Data() record.Document {
	if a.Confirmation {
		return record.WaitData(nil, record.KeyConfirmation.Is(true))
	}
	return record.Document{}
}

// key returns the playbook key that defines the approval.
func (a *Approval) key() string {
	if a.Confirmation {
		return "confirmation"
	}
	return "approval"
}

// approval parses the keys "approval" and "confirmation", and returns nil if neither is required. The argument stage is the index of
// the stage, or -1 for the run.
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

// question parses the value of an approval or confirmation: "none", "required", or a mapping. It returns nil for "none".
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
