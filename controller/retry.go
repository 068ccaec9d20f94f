package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// recentRuns is how many runs of a playbook on a cluster are searched for one that a retry has started.
const recentRuns = 100

// retryWith retries a run with a revision that the command names. A campaign takes the latest revisions itself. A run keeps its playbook,
// so another revision is a new run of the nodes that are not done.
func (t *term) retryWith(ctx context.Context, request record.Request, runID string, c record.Command, written *record.RequestRecord) (record.Run, error) {
	old, err := t.shared.Store.Run(ctx, runID)
	if err != nil {
		return old, fmt.Errorf("read run %s: %w", runID, err)
	}
	input := commandInput(request, c, written)
	if old.Campaign != nil {
		if !c.Latest {
			return old, notForCampaign("revision", true)
		}
		if input.Revisions, err = t.latestRevisions(ctx, slices.Sorted(maps.Keys(old.Campaign.Revisions))); err != nil {
			return old, err
		}
		return t.tell(ctx, runID, input)
	}
	applied, _, err := t.playbook(ctx, record.RunRequest{Playbook: old.Playbook.Name, Revision: c.Revision})
	switch {
	case err != nil:
		return old, err
	case applied.Revision == old.Playbook.Revision:
		return t.tell(ctx, runID, input)
	case !old.State.Final():
		return old, command.With(&old).Rejection(record.CodeKeepsRevision, record.Document{"state": string(old.State), "revision": old.Playbook.Revision})
	}
	start := launch{RunRequest: record.RunRequest{Playbook: applied.Name, Revision: applied.Revision, Cluster: old.Cluster, Params: givenParams(&old),
		Reason: cmp.Or(c.Reason, "retries run "+old.ID), OverrideLimit: c.OverrideLimit, Override: c.Override}}
	if start.Nodes, start.warnings, err = t.nodesLeft(ctx, &old, c); err != nil {
		return old, err
	}
	return t.startOnce(ctx, request, &old, start, written)
}

// startOnce starts the run that retries an old one, unless another run of that revision has been started on these nodes since.
// The store refuses the start of an earlier leader, so one lock in this process is enough.
func (t *term) startOnce(ctx context.Context, request record.Request, old *record.Run, start launch, written *record.RequestRecord) (record.Run, error) {
	select {
	case t.retrying <- struct{}{}:
		defer func() { <-t.retrying }()
	case <-ctx.Done():
		return record.Run{}, ctx.Err()
	}
	recent, _, err := t.shared.Store.Runs(ctx, store.RunFilter{Cluster: old.Cluster, Playbook: old.Playbook.Name, Since: old.CreatedTS}, store.Page{Limit: recentRuns})
	if err != nil {
		return record.Run{}, fmt.Errorf("list the runs since run %s: %w", old.ID, err)
	}
	for i := range recent {
		if since := &recent[i]; since.Playbook.Revision == start.Revision && covers(since, start.Nodes) {
			return record.Run{}, command.With(since).Rejection(record.CodeAlreadyRetried, record.Document{"state": string(since.State), "revision": start.Revision})
		}
	}
	started, err := t.start(ctx, request, start, written)
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok && rejected.Code == record.CodeBadParams { // a person has to start it, with other params
		rejected.Data = record.Document{"playbook": start.Playbook, "revision": start.Revision, "cluster": start.Cluster, "nodes": strings.Join(start.Nodes, " ")}
	}
	return started, err
}

// covers reports whether a run was started for all of these nodes.
func covers(run *record.Run, nodes []string) bool {
	named := command.Chooses(record.Command{Nodes: run.Nodes})
	return (len(run.Nodes) > 0 || run.Where == "") && !slices.ContainsFunc(nodes, func(id string) bool { return !named(&record.RunNode{Node: id}) })
}

// nodesLeft returns the nodes of an ended run that a retry takes into a new run, and a warning for each of the first that it has to leave out.
func (t *term) nodesLeft(ctx context.Context, old *record.Run, c record.Command) (left []string, warnings []record.Error, err error) {
	nodes, _, err := t.shared.Store.RunNodes(ctx, old.ID, nil, store.Page{})
	if err != nil {
		return nil, nil, fmt.Errorf("read the nodes of run %s: %w", old.ID, err)
	}
	present := map[string]bool{} // of those that are enabled
	for _, n := range t.enabledNodes(old.Cluster) {
		present[n.NodeID] = n.Present
	}
	run := command.With(old, nodes...)
	for i := range run.Nodes {
		run.Nodes[i].Present = present[run.Nodes[i].Node]
	}
	if rejected := run.CheckNodes(c); rejected != nil {
		return nil, nil, rejected
	}
	chosen := command.Chooses(c)
	for _, n := range run.Nodes {
		why := run.WhyNoRetry(n)
		if _, enabled := present[n.Node]; !enabled && why == "" {
			why = "disabled"
		}
		switch {
		case !chosen(n.RunNode) || why == command.WhyState || why == command.WhyRemoved:
		case why == "":
			left = append(left, n.Node)
		case len(warnings) < maxListed:
			warnings = append(warnings, record.Error{Code: record.CodeNotRetried, Data: record.Document{"run": old.ID, "node": n.Node, "state": string(n.State), "why": why}})
		}
	}
	if len(warnings) > 0 && (len(left) == 0 || len(c.Nodes) > 0) {
		return nil, nil, &record.RejectedError{Code: warnings[0].Code, Data: warnings[0].Data}
	}
	return left, warnings, nil
}

// givenParams returns the params of a run without those that have the default of its revision: another revision may have another default.
func givenParams(run *record.Run) record.Document {
	given := maps.Clone(run.Params)
	if spec, err := playbook.Load(run.Playbook.Spec); err == nil { // otherwise it is of another version, and all count as given
		for _, p := range spec.Params {
			if p.Default != nil && reflect.DeepEqual(given[p.Name], p.Default) {
				delete(given, p.Name)
			}
		}
	}
	return given
}
