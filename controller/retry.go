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
	return t.startLeft(ctx, request, &old, applied.Revision, c, written)
}

// startLeft starts the run that retries an old one. The store refuses the start of an earlier leader, so one lock in this process is enough
// to keep two retries from taking the same node.
func (t *term) startLeft(ctx context.Context, request record.Request, old *record.Run, revision int64, c record.Command, written *record.RequestRecord) (started record.Run, err error) {
	select {
	case t.retrying <- struct{}{}:
		defer func() { <-t.retrying }()
	case <-ctx.Done():
		return started, ctx.Err()
	}
	start := launch{RunRequest: record.RunRequest{Playbook: old.Playbook.Name, Revision: revision, Cluster: old.Cluster, Params: givenParams(old),
		Reason: cmp.Or(c.Reason, "retries run "+old.ID), OverrideLimit: c.OverrideLimit, Override: c.Override}}
	if start.Nodes, start.warnings, err = t.nodesLeft(ctx, old, revision, c); err != nil {
		return started, err
	}
	started, err = t.start(ctx, request, start, written)
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok && rejected.Code == record.CodeBadParams { // a person has to start it, with other params
		rejected.Data = record.Document{"playbook": start.Playbook, "revision": revision, "cluster": start.Cluster, "nodes": strings.Join(start.Nodes, " ")}
	}
	return started, err
}

// takenSince returns the runs of a revision that were started after an old run, by the nodes that they name. "" stands for all nodes.
func (t *term) takenSince(ctx context.Context, old *record.Run, revision int64) (map[string]*record.Run, error) {
	recent, _, err := t.shared.Store.Runs(ctx, store.RunFilter{Cluster: old.Cluster, Playbook: old.Playbook.Name, Since: old.CreatedTS}, store.Page{Limit: recentRuns})
	taken := map[string]*record.Run{}
	for _, since := range slices.DeleteFunc(recent, func(r record.Run) bool { return r.Playbook.Revision != revision }) {
		for _, id := range since.Nodes {
			taken[id] = &since
		}
		if len(since.Nodes) == 0 && since.Where == "" {
			taken[""] = &since
		}
	}
	return taken, err
}

// nodesLeft returns the nodes of an ended run that a retry takes into a new run, and a warning for each of the first that it has to leave out.
func (t *term) nodesLeft(ctx context.Context, old *record.Run, revision int64, c record.Command) (left []string, warnings []record.Error, err error) {
	nodes, _, err := t.shared.Store.RunNodes(ctx, old.ID, nil, store.Page{})
	taken, unlisted := t.takenSince(ctx, old, revision)
	if err = cmp.Or(err, unlisted); err != nil {
		return nil, nil, fmt.Errorf("find what run %s has left: %w", old.ID, err)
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
		why, since := run.WhyNoRetry(n), cmp.Or(taken[n.Node], taken[""])
		if _, enabled := present[n.Node]; !enabled && why == "" {
			why = "disabled"
		}
		switch {
		case !chosen(n.RunNode) || why == command.WhyState || why == command.WhyRemoved:
		case why == "" && since == nil:
			left = append(left, n.Node)
		case len(warnings) >= maxListed:
		case since != nil:
			warnings = append(warnings, record.Error{Code: record.CodeAlreadyRetried, Data: record.Document{"run": since.ID, "node": n.Node, "state": string(since.State), "revision": revision}})
		default:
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
