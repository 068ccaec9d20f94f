package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/recap"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
)

// recapRoutes serve the summaries of a run: its timeline, its report, and the clusters of a campaign.
type recapRoutes struct {
	runs   *view.Runs
	leader *leadership
	reader recap.Reader
}

func (s *server) registerRecaps() {
	r := &recapRoutes{runs: s.runs, leader: s.leader, reader: recap.Reader{Store: s.Store, Rights: s.rights,
		Turns: func(ctx context.Context, runID string) (map[string]record.Turn, error) {
			c, err := s.leader.leading()
			if err != nil {
				return nil, err
			}
			return c.Turns(ctx, runID)
		}}}
	register(s, huma.Operation{OperationID: "list-campaign-clusters", Method: http.MethodGet, Path: "/runs/{id}/clusters",
		Summary: "List the status of each cluster of a campaign, starting with the clusters that block it", Middlewares: huma.Middlewares{s.leader.preferLeader},
		Description: "The order changes as the campaign goes on, so pages may overlap.",
	}, onRun(s, access.Read, func(in *campaignClustersInput) string { return in.ID }), r.clusters)
	register(s, huma.Operation{OperationID: "get-run-timeline", Method: http.MethodGet, Path: "/runs/{id}/timeline",
		Summary: "Get the timeline of a run's stages, waits, commands and attempts",
	}, onRun(s, access.Read, func(in *timelineInput) string { return in.ID }), r.timeline)
	register(s, huma.Operation{OperationID: "get-run-report", Method: http.MethodGet, Path: "/runs/{id}/report",
		Summary: "Get the report of a run, in Markdown", Middlewares: huma.Middlewares{s.leader.preferLeader},
	}, onRun(s, access.Read, func(in *idInput) string { return in.ID }), r.report)
}

// preferLeader forwards a read to the leader, which has more information. If forwarding fails, this replica serves the read itself.
func (l *leadership) preferLeader(ctx huma.Context, next func(huma.Context)) {
	if l.controller() != nil || l.carryOut(ctx, next) != nil {
		next(ctx)
	}
}

type campaignClustersInput struct {
	ID      string             `path:"id"`
	Cluster string             `query:"cluster" maxLength:"256"`
	Find    string             `query:"find" maxLength:"256" doc:"Only clusters whose name contains this text. Case is ignored."`
	Stage   string             `query:"stage" maxLength:"256" doc:"Only the clusters of this stage. The state filter then applies to their state in this stage."`
	State   []record.NodeState `query:"state" doc:"One state or several, separated by commas."`
	Limit   int                `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Cursor  int                `query:"cursor" minimum:"0" doc:"The number of clusters to skip."`
}

// CampaignClusters is a page of the clusters of a campaign.
type CampaignClusters struct {
	Items      []record.CampaignCluster `json:"items"`
	NextCursor string                   `json:"next_cursor"`
	Total      int                      `json:"total" doc:"How many clusters the query selects."`
}

func (r *recapRoutes) clusters(ctx context.Context, in *campaignClustersInput) (*oneOutput[CampaignClusters], error) {
	if err := checkStates(in.State, record.NodeStates); err != nil {
		return nil, err
	}
	run, err := r.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	if run.Campaign == nil {
		return nil, problem.NotFound("run " + in.ID + " is not a campaign: it has nodes, not clusters")
	}
	var page CampaignClusters
	page.Items, page.Total, err = r.reader.Clusters(ctx, &run,
		recap.ClusterQuery{Cluster: in.Cluster, Find: in.Find, Stage: in.Stage, States: in.State, Offset: in.Cursor, Limit: in.Limit})
	for i := range page.Items {
		if child := page.Items[i].Run; child != nil {
			child.PutBack, child.Nodes = nil, nil
			*child = shownRun(*child)
		}
	}
	if next := in.Cursor + len(page.Items); next < page.Total {
		page.NextCursor = strconv.Itoa(next)
	}
	return &oneOutput[CampaignClusters]{Body: page}, problem.NoRun(in.ID, err)
}

type timelineInput struct {
	ID     string `path:"id"`
	Find   string `query:"find" maxLength:"256" doc:"Only nodes whose name contains this text. Case is ignored."`
	Limit  int    `query:"limit" default:"100" minimum:"1" maximum:"200"`
	Cursor int    `query:"cursor" minimum:"0" doc:"The number of lanes to skip."`
}

func (r *recapRoutes) timeline(ctx context.Context, in *timelineInput) (*oneOutput[recap.Timeline], error) {
	run, err := r.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	timeline, err := r.reader.Timeline(ctx, &run, recap.LaneQuery{Find: in.Find, Offset: in.Cursor, Limit: in.Limit})
	return &oneOutput[recap.Timeline]{Body: timeline}, problem.NoRun(in.ID, err)
}

// Report is the report of a run.
type Report struct {
	Markdown string `json:"markdown"`
}

func (r *recapRoutes) report(ctx context.Context, in *idInput) (*oneOutput[Report], error) {
	run, err := r.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	leader, _ := r.leader.Leader() // notifications link to the same address
	markdown, err := r.reader.Report(ctx, shownRun(run), leader.Advertise)
	return &oneOutput[Report]{Body: Report{markdown}}, problem.NoRun(in.ID, err)
}
