// Package command decides which commands a run accepts. It is pure, and reads only records. The engines call it before they carry
// out a command. The API and replictl call it before they offer a command. It also decides which next steps to suggest to an operator.
package command

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Node is a node of a run, or a cluster of a campaign.
type Node struct {
	*record.RunNode
	// Present is true if the node is currently registered in etcd. It matters only for a node that is REMOVED.
	Present bool
}

// Run is a run together with the node records that the caller has loaded. For all other nodes, its methods rely on the run's counts. Their
// results are exact if Nodes includes every node that the command names, and every node in a state that Doubtful returns.
type Run struct {
	*record.Run
	Nodes []Node
	// Outdated is true if the playbook has a later revision. Only the offers and their texts use it.
	Outdated bool
}

// With combines a run with some of its node records. It leaves Present false for every node.
func With(run *record.Run, nodes ...record.RunNode) Run {
	r := Run{Run: run}
	for i := range nodes {
		r.Nodes = append(r.Nodes, Node{RunNode: &nodes[i]})
	}
	return r
}

// Takes reports whether the run accepts a command now.
func (r Run) Takes(c record.Command) bool { return r.Refusal(c) == nil }

// Refusal returns why the run does not accept a command now, or nil. It does not check who sends the command: see record.Run.AskedFor.
func (r Run) Refusal(c record.Command) *record.RejectedError {
	campaign := r.Campaign != nil
	refuse := map[record.Verb]func(record.Command) *record.RejectedError{
		record.VerbPause: r.pause, record.VerbResume: r.resume, record.VerbCancel: r.cancel, record.VerbApprove: r.answer, record.VerbReject: r.answer,
		record.VerbConfirm: r.answer, record.VerbRetry: r.retry, record.VerbResolve: r.resolve,
	}[c.Verb]
	switch {
	case refuse == nil:
		return &record.RejectedError{Code: record.CodeNotSupported, Data: record.Document{"verb": string(c.Verb)}}
	case r.Hold != nil && c.Verb == record.VerbRetry && !r.Running():
		return r.Rejection(record.CodeNoHolder, record.Document{"playbook": r.Playbook.Name})
	case r.Hold != nil && r.Running() && (c.Verb == record.VerbPause || c.Verb == record.VerbRetry || c.Verb == record.VerbCancel && r.Hold.Is(record.HoldGranted)):
		return r.Rejection(record.CodeHeld, record.Document{"hold": r.Hold.Data(), "verb": string(c.Verb)})
	case !campaign && c.All:
		return r.Rejection(record.CodeNotForCampaign, record.Document{"what": "all", "campaign": false})
	// A rule blocks a child run rather than its campaign, so the operator must override the rule on the child run.
	case campaign && (c.OverrideLimit || len(c.Override) > 0):
		return r.Rejection(record.CodeNotForCampaign, record.Document{"what": "override_limit"})
	}
	return refuse(c)
}

// Rejection returns a refusal that names the run.
func (r Run) Rejection(code string, data record.Document) *record.RejectedError {
	data["run"] = r.ID
	if r.Campaign != nil { // the message then says "cluster" instead of "node"
		data["campaign"] = true
	}
	return &record.RejectedError{Code: code, Data: data}
}

// WrongState returns the error for a command that is not allowed in the run's current state.
func (r Run) WrongState(verb record.Verb, allowed ...record.RunState) *record.RejectedError {
	names := make([]any, len(allowed))
	for i, state := range allowed {
		names[i] = string(state)
	}
	data := record.Document{"verb": string(verb), "state": string(r.State), "allowed": names}
	if r.Outcome != "" && !r.State.Final() {
		data["outcome"] = string(r.Outcome)
		if r.Pass.AfterOutcome() {
			data["pass"] = string(r.Pass)
		}
	}
	if rule, _ := r.HeldBy(); rule != "" && verb == record.VerbResume && !r.State.Final() {
		data["rule"] = string(rule)
	}
	return r.Rejection(record.CodeWrongState, data)
}

func (r Run) paused() bool { return r.State == record.RunPaused || r.State == record.RunPausing }

func (r Run) node(id string) *Node {
	if at := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Node == id }); at >= 0 {
		return &r.Nodes[at]
	}
	return nil
}

func (r Run) pause(c record.Command) *record.RejectedError {
	if r.Running() || c.All && r.paused() {
		return nil
	}
	return r.WrongState(c.Verb, record.RunRunning)
}

// resume checks a resume command. A run that is not paused also accepts the command, either to override a blocking rule or to
// resume a campaign's paused child runs.
func (r Run) resume(c record.Command) *record.RejectedError {
	_, why := r.HeldBy()
	overrides := r.State == record.RunRunning && (c.OverrideLimit && r.HeldByLimit() != nil || len(c.Override) > 0 && why != nil)
	if r.paused() || overrides || c.All && r.Running() && r.Children().PausedWith > 0 {
		return nil
	}
	return r.WrongState(c.Verb, record.RunPaused, record.RunPausing)
}

// cancel checks a cancel command. A run that is already cancelling, rolling back or cleaning up accepts only a kill, and only once.
func (r Run) cancel(c record.Command) *record.RejectedError {
	switch ending := r.State == record.RunCancelling || r.Pass.AfterOutcome(); {
	case !r.State.Final() && (!ending || c.Kill && !r.Kill):
		return nil
	case r.Campaign != nil:
		return r.WrongState(c.Verb, record.RunPendingApprove, record.RunRunning, record.RunPausing, record.RunPaused)
	}
	return r.WrongState(c.Verb, record.RunPendingApprove, record.RunPending, record.RunRunning, record.RunPausing, record.RunPaused)
}

// Approval reports whether the run waits for an approval, and for which stage. The stage is empty if the whole run needs the approval.
func (r Run) Approval() (stage string, waits bool) {
	for i := range r.Stages {
		if st := &r.Stages[i]; r.Running() && st.Waiting != nil && st.Waiting.For == record.WaitApproval {
			return st.Name, true
		}
	}
	return "", r.State == record.RunPendingApprove
}

// NeedsConfirmation reports whether the pending approval is only a confirmation. If in doubt, it returns false.
func (r Run) NeedsConfirmation() bool {
	stage, waits := r.Approval()
	if stage == "" {
		return waits && r.Waiting.IsConfirmation() && r.Waiting.Stage == ""
	}
	return slices.ContainsFunc(r.Stages, func(st record.RunStage) bool { return st.Name == stage && st.Waiting.IsConfirmation() })
}

// answer checks an approve, reject or confirm command. Approvals and confirmations need different permissions, so the verb must
// match what the run waits for. If the command names a stage, that stage must be the one waiting.
func (r Run) answer(c record.Command) *record.RejectedError {
	if stage, waits := r.Approval(); waits && cmp.Or(c.Stage, stage) == stage {
		if r.NeedsConfirmation() == (c.Verb == record.VerbConfirm) {
			return nil
		}
		rejected := r.WrongState(c.Verb)
		rejected.Data["needs"] = "confirmation"
		if c.Verb == record.VerbConfirm {
			rejected.Data["needs"] = "approval"
		}
		return rejected
	}
	if c.Stage == "" {
		return r.WrongState(c.Verb, record.RunPendingApprove, record.RunRunning)
	}
	for _, st := range slices.Backward(r.Stages) {
		if st.Name == c.Stage {
			rejected := r.WrongState(c.Verb)
			maps.Copy(rejected.Data, record.Document{
				"stage": c.Stage, "run_state": string(r.State), "state": string(st.State), "allowed": []any{string(record.StagePending)}})
			return rejected
		}
	}
	var names []any
	stages, _ := r.Playbook.Spec["stages"].([]any)
	for _, item := range stages {
		stage, _ := item.(map[string]any)
		names = append(names, stage["name"])
	}
	return &record.RejectedError{Code: record.CodeBadValue, Data: record.Document{"field": "stage", "allowed": names}}
}

// resolve checks a resolve command, in which an operator states how an UNKNOWN action ended, or that a FAILED node is healthy. In
// a campaign, a cluster can only be resolved as DONE. The cluster must have failed, have become unhealthy, or still be waiting for
// its turn.
func (r Run) resolve(c record.Command) *record.RejectedError {
	n := r.node(c.Node)
	if n == nil {
		return r.Rejection(record.CodeNoSuchNode, record.Document{"node": c.Node})
	}
	states, from := []any{"DONE", "FAILED"}, record.NodeUnknown
	takes := n.State == record.NodeUnknown || n.Unsettled()
	if r.Campaign != nil {
		states, from = states[:1], record.NodeFailed
		takes = n.Worse() || n.LastEntry() != nil && n.LastEntry().State == record.NodeStagePending
	}
	switch {
	case !slices.Contains(states, any(string(c.State))):
		return &record.RejectedError{Code: record.CodeBadValue, Data: record.Document{"field": "state", "allowed": states}}
	case takes || n.State == record.NodeFailed && c.State == record.NodeDone:
		return nil
	}
	return r.Rejection(record.CodeWrongState, record.Document{"verb": string(c.Verb), "node": c.Node, "state": string(n.State), "allowed": []any{string(from)}})
}
