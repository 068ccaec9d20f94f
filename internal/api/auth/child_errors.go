package auth

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// The records of a campaign quote the errors of its child runs, and these errors can contain command output. Permission to read a
// campaign does not cover that output. This file removes the quoted errors for callers who may not read the child run. The child's
// ID and state stay visible.

// withoutChildErrors returns a deep copy of a JSON value in which no child_failed error quotes the child's own error.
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

// unquoted returns a copy of err without the quoted errors of child runs. err may be nil.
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

// UnquotedRun removes the quoted errors of child runs from a run. It does so regardless of the caller, because all live streams
// share one copy of the run. The run's messages never show these errors anyway.
func UnquotedRun(run record.Run) record.Run {
	run.Error = unquoted(run.Error)
	if run.Waiting != nil {
		wait := *run.Waiting
		wait.Data, run.Waiting = unquotedData(wait.Data), &wait
	}
	return run
}

// VisibleNode removes the quoted errors from a campaign's record of a cluster, unless the caller may read all child runs in that
// cluster. It returns the record of an ordinary node unchanged.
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

// VisibleEvent removes the quoted errors of child runs from an event, unless the caller may read all runs. A narrower check is
// impossible, because the event does not name the child's playbook.
func (r *Rights) VisibleEvent(ctx context.Context, e record.Event) record.Event {
	if e.Data["about"] != nil && !r.SeesAll(ctx) {
		e.Data = unquotedData(e.Data)
	}
	return e
}

// VisibleError removes the quoted error of a child run from err, unless the caller may read all runs. err may be nil.
func (r *Rights) VisibleError(ctx context.Context, err *record.Error) *record.Error {
	if err == nil || err.Code != record.CodeChildFailed || r.SeesAll(ctx) {
		return err
	}
	return unquoted(err)
}

// VisiblePlan hides why a campaign puts a cluster last, unless the caller may read the child's playbook in that cluster. The reason
// is confidential because it quotes the playbook's guard.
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
