package api

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerStats() {
	register(s, huma.Operation{OperationID: "get-playbook-stats", Method: http.MethodGet, Path: "/playbooks/{name}/stats",
		Summary: "Get the statistics of a playbook: how long its last runs took, and what failed"},
		onKnown(access.Read, func(in *statsInput) access.Target { return access.Target{Playbook: in.Name} }), s.playbookStats)
	register(s, huma.Operation{OperationID: "list-node-runs", Method: http.MethodGet, Path: "/clusters/{id}/nodes/{node}/runs",
		Summary: "List what runs did to a node, the newest run first"},
		onKnown(access.Read, func(in *nodeRunsInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.nodeRuns)
	register(s, huma.Operation{OperationID: "suggest-run-filters", Method: http.MethodGet, Path: "/run-suggestions",
		Summary: "Suggest values for run filters: the requesters and reasons of recent runs"}, somewhere[suggestionsInput](access.Read), s.runSuggestions)
}

type statsInput struct {
	Name    string `path:"name"`
	Cluster string `query:"cluster" maxLength:"200" doc:"Include only runs on this cluster."`
	Limit   int    `query:"limit" default:"50" minimum:"1" maximum:"200" doc:"The number of recent runs to include."`
	Brief   bool   `query:"brief" doc:"Omit the lists of failing steps and nodes."`
}

func (s *server) playbookStats(ctx context.Context, in *statsInput) (*oneOutput[record.PlaybookStats], error) {
	if err := checkTexts("path.name", in.Name, "query.cluster", in.Cluster); err != nil {
		return nil, err
	}
	stats, err := store.PlaybookStats(ctx, s.Store, store.StatsQuery{Reader: s.rights.Reader(ctx), Playbook: in.Name, Cluster: in.Cluster, Limit: in.Limit, Brief: in.Brief})
	if err == nil && len(stats.Runs) == 0 {
		_, err = s.Store.Playbook(ctx, in.Name, 0)
		err = problem.Missing("playbook", in.Name, err)
	}
	for i := range stats.Steps {
		stats.Steps[i].Last.Error = text.AudienceOf(in.Name).ForError(s.rights.VisibleError(ctx, stats.Steps[i].Last.Error))
	}
	for i := range stats.Nodes {
		stats.Nodes[i].Last.Error = text.AudienceOf(in.Name).ForError(s.rights.VisibleError(ctx, stats.Nodes[i].Last.Error))
	}
	return &oneOutput[record.PlaybookStats]{Body: stats}, err
}

type nodeRunsInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
	PageInput
}

// maxNodeRuns is the maximum page size when listing a node's runs.
const maxNodeRuns = 100

func (s *server) nodeRuns(ctx context.Context, in *nodeRunsInput) (*listOutput[record.NodeRun], error) {
	if err := checkTexts("path.id", in.Cluster, "path.node", in.Node); err != nil {
		return nil, err
	}
	node := nodeInput{in.Cluster, in.Node}
	items, next, err := store.NodeRuns(ctx, s.Store, s.rights.Reader(ctx), node.key(), store.Page{Limit: min(in.Limit, maxNodeRuns), Cursor: in.Cursor})
	if err == nil && len(items) == 0 && in.Cursor == "" { // a forgotten node keeps its history
		_, err = s.Store.Node(ctx, node.key())
		if errors.Is(err, store.ErrNotFound) {
			return nil, node.otherCase(ctx, s.Store)
		}
	}
	for i := range items {
		items[i].Error = text.AudienceOf(items[i].Playbook).ForError(s.rights.VisibleError(ctx, items[i].Error))
	}
	return list(items, next, err)
}

type suggestionsInput struct {
	Cluster  string `query:"cluster" maxLength:"200" doc:"Only from runs on this cluster."`
	Playbook string `query:"playbook" maxLength:"200" doc:"Only from runs of this playbook."`
}

func (s *server) runSuggestions(ctx context.Context, in *suggestionsInput) (*oneOutput[record.RunSuggestions], error) {
	if err := checkTexts("query.cluster", in.Cluster, "query.playbook", in.Playbook); err != nil {
		return nil, err
	}
	suggestions, err := store.RunSuggestions(ctx, s.Store, s.rights.Reader(ctx), store.RunFilter{Cluster: in.Cluster, Playbook: in.Playbook})
	return &oneOutput[record.RunSuggestions]{Body: suggestions}, err
}

// checkTexts rejects strings that the store cannot search for. The arguments are pairs of a parameter's name and its value.
func checkTexts(pairs ...string) error {
	for pair := range slices.Chunk(pairs, 2) {
		if err := record.CheckText(pair[1]); err != nil {
			return problem.BadRequest(pair[0] + " " + err.Error())
		}
	}
	return nil
}
