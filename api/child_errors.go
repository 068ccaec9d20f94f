package api

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// The records of a campaign quote the errors of its children, and those quote what commands have printed. The right to read a campaign
// does not cover that. This file takes the quotes out for callers who may not read the child; its id and its state stay.

// seesAll reports whether the caller may read every run.
func (s *server) seesAll(ctx context.Context) bool {
	sees := s.sees(ctx)
	return sees == nil || sees(record.AllClusters, "*")
}

// withoutChildErrors returns a copy of a value of a record.Document in which no child_failed has its error.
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
	if shown.Data = unquotedData(err.Data); err.Code == record.CodeChildFailed {
		delete(shown.Data, "error")
	}
	return &shown
}

// unquotedRun is for every caller: all who watch a run live share its head, whose texts never show the errors of children.
func unquotedRun(run record.Run) record.Run {
	if run.Error = unquoted(run.Error); run.Waiting != nil {
		wait := *run.Waiting
		wait.Data, run.Waiting = unquotedData(wait.Data), &wait
	}
	return run
}

// visibleNode returns the record of a node or a cluster as the caller may see it.
func (s *server) visibleNode(ctx context.Context, n record.RunNode) record.RunNode {
	if len(n.Children) == 0 {
		return n
	}
	if sees := s.sees(ctx); sees == nil || !slices.ContainsFunc(n.Children, func(c record.Child) bool { return !sees(n.Node, c.Playbook) }) {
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

// visibleEvent returns an event as the caller may see it. An event does not say which playbook a child had, so only seesAll is enough.
func (s *server) visibleEvent(ctx context.Context, e record.Event) record.Event {
	if e.Data["about"] != nil && !s.seesAll(ctx) {
		e.Data = unquotedData(e.Data)
	}
	return e
}

// visibleError is visibleEvent for an error, which may be nil.
func (s *server) visibleError(ctx context.Context, err *record.Error) *record.Error {
	if err == nil || err.Code != record.CodeChildFailed || s.seesAll(ctx) {
		return err
	}
	return unquoted(err)
}

// visiblePlan returns a plan as the caller may see it. Why a cluster goes last quotes the guard of its child's playbook.
func (s *server) visiblePlan(ctx context.Context, plan record.Plan) record.Plan {
	sees := s.sees(ctx)
	if plan.Campaign == nil || sees == nil {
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
