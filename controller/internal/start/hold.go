package start

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkHold refuses a playbook with a hold step unless a holder starts it, because nobody would release the node.
func (d *Draft) checkHold() error {
	for _, step := range d.Spec.AllSteps {
		if step.IsHold() && d.req.Hold == nil {
			return &record.RejectedError{Code: record.CodeNoHolder, Data: record.Document{"playbook": d.req.Playbook}}
		}
	}
	return nil
}

// warnOfPrimary warns a holder if its node is a primary and has no driver that could switch over.
func warnOfPrimary(run *record.Run, known []record.Node) {
	for i := range known {
		if n := &known[i]; n.NodeID == run.Hold.Node && n.Role == record.RolePrimary && (n.Upkeep == nil || n.Upkeep.Driver == "") {
			run.Warnings = append(run.Warnings, record.Error{Code: record.CodeDowntime, Data: record.Document{
				"node": n.NodeID, "count": int64(1), "why": "it is the primary, and its agent has no driver that could hand the role over"}})
		}
	}
}

// afterGrant returns a hold's playbook without the steps that run before the hold is granted.
func afterGrant(applied record.Playbook, spec *playbook.Spec) (record.Playbook, *playbook.Spec, error) {
	stage := maps.Clone(applied.Spec["stages"].([]any)[0].(map[string]any))
	stage["steps"] = stage["steps"].([]any)[slices.IndexFunc(spec.Stages[0].Steps, func(s playbook.Step) bool { return s.IsHold() }):]
	applied.Spec = maps.Clone(applied.Spec)
	applied.Spec["stages"] = []any{stage}
	spec, err := playbook.Load(applied.Spec)
	return applied, spec, err
}
