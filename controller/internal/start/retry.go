package start

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// recentRuns limits how many runs are searched to find out whether a node has already been retried.
const recentRuns = 100

// linkTimeout limits how long a retry waits for the old run to record its successor.
const linkTimeout = 30 * time.Second

// RetryWithRevision carries out a retry command that names a playbook revision. A campaign switches to the latest revisions and
// continues. An ordinary run cannot change its playbook, so another revision starts a new run for the unfinished nodes.
func (s *Starter) RetryWithRevision(ctx context.Context, request record.Request, runID string, input policy.Command) (record.Run, error) {
	old, err := s.store.Run(ctx, runID)
	if err != nil {
		return old, fmt.Errorf("read run %s: %w", runID, err)
	}
	c, written := input.Command, input.Request
	if old.Campaign != nil {
		if !c.Latest {
			return old, notForCampaign("revision", true)
		}
		if input.Revisions, _, err = s.latestRevisions(ctx, slices.Sorted(maps.Keys(old.Campaign.Revisions))); err != nil {
			return old, err
		}
		return s.runners.Tell(ctx, runID, input)
	}
	applied, _, err := s.fleet.Playbooks.read(ctx, old.Playbook.Name, c.Revision)
	switch {
	case err != nil:
		return old, err
	case applied.Revision == old.Playbook.Revision:
		return s.runners.Tell(ctx, runID, input)
	case !old.State.Final():
		return old, command.With(&old).Rejection(record.CodeKeepsRevision, record.Document{"state": string(old.State), "revision": old.Playbook.Revision})
	}
	return s.startLeft(ctx, request, &old, applied.Revision, c, written)
}

// startLeft starts a new run for the nodes that an old run has left unfinished. An in-process lock is enough to keep two retries
// from taking the same node, because the store refuses writes from earlier leaders.
func (s *Starter) startLeft(ctx context.Context, request record.Request, old *record.Run, revision int64, c record.Command, written *record.RequestRecord) (started record.Run, err error) {
	select {
	case s.retrying <- struct{}{}:
		defer func() { <-s.retrying }()
	case <-ctx.Done():
		return started, ctx.Err()
	}
	req := Request{Origin: request, RunRequest: record.RunRequest{
		Playbook: old.Playbook.Name, Revision: revision, Cluster: old.Cluster, Params: givenParams(old),
		Reason: cmp.Or(c.Reason, "retries run "+old.ID), OverrideLimit: c.OverrideLimit, Override: c.Override}}
	if req.Nodes, req.warnings, err = s.nodesLeft(ctx, old, revision, c); err != nil {
		return started, err
	}
	started, err = s.Start(ctx, req, written)
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok && rejected.Code == record.CodeBadParams { // a person has to start the run with other params
		rejected.Data = record.Document{"playbook": req.Playbook, "revision": revision, "cluster": req.Cluster, "nodes": strings.Join(req.Nodes, " ")}
	}
	if err != nil {
		return started, err
	}
	// The new run exists, so the old run has to learn of it even if the caller has gone.
	link := policy.Command{Command: c, Successor: &record.Successor{RunID: started.ID, Revision: revision, Nodes: req.Nodes}}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), linkTimeout)
	defer cancel()
	if _, err := s.runners.Tell(ctx, old.ID, link); err != nil {
		return started, fmt.Errorf("run %s has started, but run %s has not recorded that: %w", started.ID, old.ID, err)
	}
	return started, nil
}

// takenSince finds the runs of a revision that were started after the old run, and indexes them by node. The key "" means all nodes.
func (s *Starter) takenSince(ctx context.Context, old *record.Run, revision int64) (map[string]*record.Run, error) {
	recent, _, err := s.store.Runs(ctx, store.RunFilter{Cluster: old.Cluster, Playbook: old.Playbook.Name, Since: old.CreatedTS}, store.Page{Limit: recentRuns})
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

// nodesLeft returns the nodes of an ended run that a retry takes into a new run. It also returns up to MaxListed warnings about
// nodes that the retry must leave out.
func (s *Starter) nodesLeft(ctx context.Context, old *record.Run, revision int64, c record.Command) (left []string, warnings []record.Error, err error) {
	nodes, _, err := s.store.RunNodes(ctx, old.ID, nil, store.Page{})
	taken, unlisted := s.takenSince(ctx, old, revision)
	if err = cmp.Or(err, unlisted); err != nil {
		return nil, nil, fmt.Errorf("find the remaining nodes of run %s: %w", old.ID, err)
	}
	present := map[string]bool{} // has an entry for each enabled node
	for _, n := range s.fleet.Inventory.EnabledNodes(old.Cluster) {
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
		case len(warnings) >= MaxListed:
		case since != nil:
			warnings = append(warnings, record.Error{Code: record.CodeAlreadyRetried, Data: record.Document{"run": since.ID, "node": n.Node, "state": string(since.State), "revision": revision}})
		default:
			warnings = append(warnings, record.Error{Code: record.CodeNotRetried, Data: run.NotRetried(n, why)})
		}
	}
	if len(warnings) > 0 && (len(left) == 0 || len(c.Nodes) > 0) {
		return nil, nil, &record.RejectedError{Code: warnings[0].Code, Data: warnings[0].Data}
	}
	return left, warnings, nil
}

// givenParams returns the params of a run that differ from their defaults. The rest are omitted because another revision may have
// other defaults.
func givenParams(run *record.Run) record.Document {
	given := maps.Clone(run.Params)
	if spec, err := playbook.Load(run.Playbook.Spec); err == nil { // if this version cannot parse the playbook, all params are kept
		for _, p := range spec.Params {
			if p.Default != nil && reflect.DeepEqual(given[p.Name], p.Default) {
				delete(given, p.Name)
			}
		}
	}
	return given
}
