package ledger

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Results returns the variable results.<stage>.<step>[node] of expressions. It is built at the first call, and then kept up to date.
func (r *Records) Results() any {
	if r.results != nil {
		return r.results
	}
	r.results = map[string]any{}
	for _, stage := range r.Spec.Stages {
		steps := map[string]any{}
		for _, step := range slices.Concat(stage.Steps, stage.Rollback) {
			steps[step.Name] = map[string]any{}
		}
		r.results[stage.Name] = steps
	}
	for _, n := range r.Nodes {
		for i := range n.Actions {
			r.addResult(n, &n.Actions[i])
		}
	}
	return r.results
}

func (r *Records) addResult(n *Node, a *record.Action) {
	steps, _ := r.results[a.Stage].(map[string]any)
	if nodes, _ := steps[a.Step].(map[string]any); nodes != nil && !a.State.InFlight() {
		result := ResultVar(a.Payload, a.Error)
		result["state"] = string(a.State)
		nodes[n.ID()] = result
	}
}

// ResultVar returns the payload and the error of an action as expressions see them.
func ResultVar(payload record.Document, err *record.Error) map[string]any {
	result := map[string]any{}
	if payload != nil {
		result["payload"] = map[string]any(payload)
	}
	if err != nil {
		message, _ := err.Data["message"].(string) // the agent's own message
		result["error"] = map[string]any{"code": err.Code, "message": message}
	}
	return result
}
