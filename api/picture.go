package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/checkup"
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxPictures bounds the pictures that are made at a time.
	maxPictures = 8
	// maxMarked bounds the runs that are considered for a picture, and the records that are read of one.
	maxMarked = 200
)

// pictureRoutes draw clusters.
type pictureRoutes struct {
	*fleetRoutes
	runs   *view.Runs
	places limit.Places
}

func (s *server) registerPictures(fleet *fleetRoutes) {
	r := &pictureRoutes{fleet, s.runs, make(limit.Places, maxPictures)}
	register(s, onLeader(huma.Operation{OperationID: "draw-cluster", Method: http.MethodPost, Path: "/clusters/{id}/picture",
		Summary:     "Get the picture of a cluster, with fresh facts. Nothing is changed",
		Description: "For all callers together, at most 200 agents of a cluster are asked every 2 s. Their answers are awaited for 1 s."}),
		onKnown(access.Read, func(in *pictureInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.picture)
}

type pictureRequest struct {
	Node  string `json:"node,omitempty" maxLength:"253" doc:"A node that is asked and listed even if the cluster is large."`
	RunID string `json:"run_id,omitempty" maxLength:"64" doc:"The run that marks the nodes. By default it is the oldest that is under way."`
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
	if !r.places.Take(ctx) {
		return nil, problem.ErrBusy
	}
	defer r.places.Leave()
	nodes, silent, err := c.Glance(ctx, in.Cluster, asked.Node)
	if err != nil {
		return nil, fmt.Errorf("look at cluster %s: %w", in.Cluster, err)
	}
	document, err := store.ClusterDocument(ctx, r.Store, in.Cluster)
	switch {
	case errors.Is(err, store.ErrNotFound) && len(nodes) == 0:
		return nil, problem.NotFound(fmt.Sprintf("there is no known node of cluster %q", in.Cluster))
	case err != nil && !errors.Is(err, store.ErrNotFound):
		return nil, err
	}
	now, cluster := record.Now(), []Cluster{{Cluster: store.Cluster{ClusterID: in.Cluster}, Labels: document.Labels}}
	if err := errors.Join(r.clusters.AddFreezes(ctx, cluster, now), r.addHolds(ctx, in.Cluster, nodes)); err != nil {
		return nil, err
	}
	sees := r.rights.Sees(ctx)
	picture := view.Draw(nodes, silent, survey.Newest(func(cluster string) bool { return sees(cluster, "") }), asked.Node, now)
	picture.Freezes = cluster[0].Freezes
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

// underWay are the states of runs that have begun and not ended.
var underWay = []record.RunState{record.RunRunning, record.RunPausing, record.RunPaused, record.RunCancelling, record.RunRollingBack}

// mark marks the nodes by a run of the cluster that the caller may see. It leaves the picture as it is if there is none.
func (r *pictureRoutes) mark(ctx context.Context, picture *view.Picture, cluster, runID string) error {
	filter := store.RunFilter{Cluster: cluster, States: underWay}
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
