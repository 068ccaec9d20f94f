package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (r *fleetRoutes) registerClusterViews(s *server) {
	register(s, huma.Operation{OperationID: "get-cluster-condition", Method: http.MethodGet, Path: "/clusters/{id}/condition",
		Summary: "Get the findings of a cluster, the worst first"}, onKnown(access.Read, (*clusterInput).target), r.condition)
	register(s, huma.Operation{OperationID: "get-cluster-history", Method: http.MethodGet, Path: "/clusters/{id}/history",
		Summary: "List what has happened in a cluster, newest first: runs, holds, outages, changes of role, restarts and new versions"},
		onKnown(access.Read, (*clusterHistoryInput).target), r.history)
	register(s, huma.Operation{OperationID: "get-cluster-history-lines", Method: http.MethodGet, Path: "/clusters/{id}/history/lines",
		Summary:     "List what has happened in a cluster, with one line for each run, failover or outage",
		Description: "The first page begins with all that still lasts, in addition to the limit. The other lines follow, newest first."},
		onKnown(access.Read, (*clusterHistoryInput).target), r.historyLines)
	register(s, huma.Operation{OperationID: "list-findings", Method: http.MethodGet, Path: "/findings",
		Summary:     "List the errors and warnings of all clusters, the worst first",
		Description: "A finding that another one explains is neither listed nor counted."}, somewhere[findingsInput](access.Read), r.findings)
	register(s, huma.Operation{OperationID: "get-history", Method: http.MethodGet, Path: "/history",
		Summary: "List what has happened in all clusters, newest first"}, somewhere[HistoryInput](access.Read),
		func(ctx context.Context, in *HistoryInput) (*listOutput[record.HistoryEntry], error) {
			return r.history(ctx, &clusterHistoryInput{HistoryInput: *in})
		})
	register(s, huma.Operation{OperationID: "get-history-lines", Method: http.MethodGet, Path: "/history/lines",
		Summary: "List what has happened in all clusters, with one line for each run, failover or outage",
		Description: "The first page begins with all that still lasts, in addition to the limit. The other lines follow, newest first. " +
			"A page can be short, or even empty, and still have a cursor."}, somewhere[fleetLinesInput](access.Read), r.fleetLines)
	register(s, onLeader(huma.Operation{OperationID: "compare-nodes", Method: http.MethodPost, Path: "/clusters/{id}/differences",
		Summary: "Get the versions, attributes and settings in which the nodes of a cluster differ. Nothing is changed"}),
		onKnown(access.Read, func(in *differencesInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.differences)
}

func (r *fleetRoutes) condition(ctx context.Context, in *clusterInput) (*oneOutput[record.Condition], error) {
	if err := r.checkHasNodes(ctx, in.Cluster); err != nil {
		return nil, err
	}
	found, err := r.clusters.Conditions.Explained(ctx, in.Cluster)
	return &oneOutput[record.Condition]{Body: *found}, err
}

// checkHasNodes refuses a misspelt cluster, which would seem to have no findings.
func (r *backend) checkHasNodes(ctx context.Context, cluster string) error {
	nodes, _, err := r.Store.Nodes(ctx, cluster, store.Page{Limit: 1})
	if err != nil || len(nodes) > 0 {
		return err
	}
	return r.noNodes(ctx, cluster)
}

type findingsInput struct {
	Limit int `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}

func (r *fleetRoutes) findings(ctx context.Context, in *findingsInput) (*oneOutput[view.FleetFindings], error) {
	found, err := r.clusters.Findings(ctx, in.Limit)
	return &oneOutput[view.FleetFindings]{Body: found}, err
}

type clusterHistoryInput struct {
	Cluster string `path:"id"`
	HistoryInput
}

// HistoryInput selects a page of a period of the history.
type HistoryInput struct {
	Since string `query:"since" maxLength:"64" doc:"Only entries that lasted until this time or later: an RFC 3339 time, or an age such as 7d or 12h."`
	Until string `query:"until" maxLength:"64" doc:"Only entries that began before this time: an RFC 3339 time, or an age such as 7d or 12h."`
	PageInput
}

func (in *clusterHistoryInput) target() access.Target { return access.Target{Cluster: in.Cluster} }

// checkHasHistory refuses a misspelt cluster, which would seem to have had a quiet night. A history outlives the cluster's nodes.
func (r *fleetRoutes) checkHasHistory(ctx context.Context, cluster string) error {
	nodes, _, err := r.Store.Nodes(ctx, cluster, store.Page{Limit: 1})
	if err != nil || len(nodes) > 0 {
		return err
	}
	entries, err := r.Store.History(ctx, store.HistoryQuery{Cluster: cluster, Before: store.HistoryEnd, Limit: 1})
	if err != nil || len(entries) > 0 && cluster != record.AllClusters {
		return err
	}
	return r.noNodes(ctx, cluster)
}

func (r *backend) noNodes(ctx context.Context, cluster string) error {
	return problem.NotFound(fmt.Sprintf("there are no known nodes in cluster %q", cluster) + text.DidYouMean(r.clusters.Near(ctx, cluster)))
}

type differencesInput struct {
	Cluster  string `path:"id"`
	Settings bool   `query:"settings" doc:"Also ask up to 200 agents for their servers' settings, and for what a restart would change."`
}

func (r *fleetRoutes) differences(ctx context.Context, in *differencesInput) (*oneOutput[record.Differences], error) {
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	if !r.predictions.Take(ctx) {
		return nil, errManyPlans
	}
	defer r.predictions.Leave()
	found, err := c.Differences(ctx, in.Cluster, in.Settings)
	if errors.Is(err, store.ErrNotFound) {
		err = r.noNodes(ctx, in.Cluster)
	}
	return &oneOutput[record.Differences]{Body: text.ForDifferences(found)}, err
}
