package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/checkup"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxPictures limits the number of concurrent picture requests.
	maxPictures = 8
	// maxMarked limits both the runs and the node records that are read to show a run's progress in a picture.
	maxMarked = 200
)

// pictureRoutes serve the picture of a cluster: its topology and the status of its nodes.
type pictureRoutes struct {
	*fleetRoutes
	runs  *view.Runs
	slots limit.Slots
}

func (s *server) registerPictures(fleet *fleetRoutes) {
	r := &pictureRoutes{fleet, s.runs, make(limit.Slots, maxPictures)}
	register(s, onLeader(huma.Operation{OperationID: "draw-cluster", Method: http.MethodPost, Path: "/clusters/{id}/picture",
		Summary: "Get the topology of a cluster and the current status of its nodes. Nothing is changed",
		Description: "The leader queries at most 200 agents of a cluster every 2 s, regardless of the number of callers. It waits up to 1 s " +
			"for their responses."}),
		onKnown(access.Read, func(in *pictureInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.picture)
}

type pictureRequest struct {
	Node  string `json:"node,omitempty" maxLength:"253" doc:"A node that is always queried and listed, even in a large cluster."`
	RunID string `json:"run_id,omitempty" maxLength:"64" doc:"The run whose progress is shown on the nodes. Default: the oldest run in progress."`
}

type pictureInput struct {
	Cluster string `path:"id"`
	Body    *pictureRequest
}

func (r *pictureRoutes) picture(ctx context.Context, in *pictureInput) (*oneOutput[view.Picture], error) {
	var asked pictureRequest
	if in.Body != nil {
		asked = *in.Body
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	survey, err := r.surveyor.Survey(ctx)
	if err != nil {
		return nil, err
	}
	if !r.slots.Take(ctx) {
		return nil, problem.ErrBusy
	}
	defer r.slots.Leave()
	nodes, silent, err := c.Glance(ctx, in.Cluster, asked.Node)
	if err != nil {
		return nil, fmt.Errorf("look at cluster %s: %w", in.Cluster, err)
	}
	document, err := store.ClusterDocument(ctx, r.Store, in.Cluster)
	switch {
	case errors.Is(err, store.ErrNotFound) && len(nodes) == 0:
		return nil, problem.NotFound(fmt.Sprintf("there are no known nodes in cluster %q", in.Cluster))
	case err != nil && !errors.Is(err, store.ErrNotFound):
		return nil, err
	}
	now, cluster := record.Now(), []Cluster{{Cluster: store.Cluster{ClusterID: in.Cluster}, Labels: document.Labels}}
	if err := errors.Join(r.clusters.AddFreezes(ctx, cluster, now), r.addHolds(ctx, in.Cluster, nodes)); err != nil {
		return nil, err
	}
	condition, err := r.clusters.Conditions.Of(ctx, in.Cluster)
	if err != nil {
		return nil, err
	}
	view.AddFindings(&condition, nodes)
	sees := r.rights.Sees(ctx)
	picture := view.Draw(nodes, silent, survey.Newest(func(cluster string) bool { return sees(cluster, "") }), asked.Node, now)
	picture.Freezes, picture.Splits, picture.Condition = cluster[0].Freezes, text.Splits(nodes), text.ForCondition(condition, now)
	for i := range picture.Nodes {
		n := &picture.Nodes[i].Node
		n.Kinds, n.Effects = record.ActionKinds(n.Kinds), nil
		checkup.ExplainExpiry(n, r.TLS)
	}
	if err := r.mark(ctx, &picture, in.Cluster, asked.RunID); err != nil {
		return nil, err
	}
	return &oneOutput[view.Picture]{Body: picture}, nil
}

// mark adds a run's progress to the nodes of the picture. It does nothing if the cluster has no matching run that the caller may
// see.
func (r *pictureRoutes) mark(ctx context.Context, picture *view.Picture, cluster, runID string) error {
	filter := store.RunFilter{Cluster: cluster, States: view.UnderWay}
	if runID != "" {
		filter.IDs, filter.States = []string{runID}, nil
	}
	runs, _, err := r.Store.Runs(ctx, filter, store.Page{Limit: maxMarked})
	if err != nil {
		return err
	}
	sees := r.rights.Sees(ctx)
	runs = slices.DeleteFunc(runs, func(run record.Run) bool {
		return run.Campaign != nil || run.Hold != nil && runID == "" || !sees(cluster, run.Playbook.Name)
	})
	if len(runs) == 0 {
		return nil
	}
	run := &runs[len(runs)-1]
	picture.RunID = run.ID
	if picture.Shape == view.ShapeSummary {
		return nil
	}
	records, _, err := r.runs.Nodes(ctx, run.ID, nil, store.Page{Limit: maxMarked})
	picture.Mark(run, records)
	return err
}
