package auth

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// The records of a campaign quote the errors of its children, and those errors quote the output of commands. The right to read a campaign does
// not cover that output. This file removes the quotes for callers who may not read the child. Its id and its state stay.

// withoutChildErrors copies a value of a record.Document, and removes the quoted error from every child_failed in it.
func withoutChildErrors(value any) any {
	switch value := value.(type) {
	case record.Document:
		return withoutChildErrors(map[string]any(value))
	case map[string]any:
		shown := maps.Clone(value)
		for key, item := range value {
			shown[key] = withoutChildErrors(item)
			if data, ok := shown[key].(map[string]any); ok && value["code"] == record.CodeChildFailed {
				delete(data, "error")
			}
		}
		return shown
	case []any:
		shown := slices.Clone(value)
		for i := range shown {
			shown[i] = withoutChildErrors(shown[i])
		}
		return shown
	}
	return value
}

func unquotedData(data record.Document) record.Document {
	shown, _ := withoutChildErrors(data).(map[string]any)
	return shown
}

// unquoted is withoutChildErrors for an error, which may be nil.
func unquoted(err *record.Error) *record.Error {
	if err == nil {
		return nil
	}
	shown := *err
	shown.Data = unquotedData(err.Data)
	if err.Code == record.CodeChildFailed {
		delete(shown.Data, "error")
	}
	return &shown
}

// UnquotedRun removes the quotes for every caller, because all live streams of a run share one copy of it. Its texts never show the errors of
// children anyway.
func UnquotedRun(run record.Run) record.Run {
	run.Error = unquoted(run.Error)
	if run.Waiting != nil {
		wait := *run.Waiting
		wait.Data, run.Waiting = unquotedData(wait.Data), &wait
	}
	return run
}

// VisibleNode returns the record of a node or a cluster as the caller may see it.
func (r *Rights) VisibleNode(ctx context.Context, n record.RunNode) record.RunNode {
	if len(n.Children) == 0 {
		return n
	}
	if sees := r.Sees(ctx); !slices.ContainsFunc(n.Children, func(c record.Child) bool { return !sees(n.Node, c.Playbook) }) {
		return n
	}
	n.Error, n.Stages, n.History = unquoted(n.Error), slices.Clone(n.Stages), slices.Clone(n.History)
	for i := range n.Stages {
		n.Stages[i].Cause = unquoted(n.Stages[i].Cause)
	}
	for i := range n.History {
		n.History[i].Cause = unquoted(n.History[i].Cause)
	}
	return n
}

// VisibleEvent returns an event as the caller may see it. An event does not name the child's playbook, so the caller must be able to read
// every run.
func (r *Rights) VisibleEvent(ctx context.Context, e record.Event) record.Event {
	if e.Data["about"] != nil && !r.SeesAll(ctx) {
		e.Data = unquotedData(e.Data)
	}
	return e
}

// VisibleError is VisibleEvent for an error, which may be nil.
func (r *Rights) VisibleError(ctx context.Context, err *record.Error) *record.Error {
	if err == nil || err.Code != record.CodeChildFailed || r.SeesAll(ctx) {
		return err
	}
	return unquoted(err)
}

// VisiblePlan returns a plan as the caller may see it. The reason why a cluster goes last quotes the guard of the child's playbook.
func (r *Rights) VisiblePlan(ctx context.Context, plan record.Plan) record.Plan {
	sees := r.Sees(ctx)
	if plan.Campaign == nil {
		return plan
	}
	campaign := *plan.Campaign
	campaign.Stages, plan.Campaign = slices.Clone(campaign.Stages), &campaign
	for i := range campaign.Stages {
		stage := &campaign.Stages[i]
		stage.Clusters = slices.Clone(stage.Clusters)
		for j := range stage.Clusters {
			if c := &stage.Clusters[j]; c.Last && !sees(c.Cluster, stage.Playbook) {
				c.Waiting = &record.Wait{For: c.Waiting.For, Since: c.Waiting.Since}
			}
		}
	}
	return plan
}
