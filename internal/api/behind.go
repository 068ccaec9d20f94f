package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

type behindInput struct {
	Selector  string `query:"selector" maxLength:"4096" doc:"Only clusters that match this label selector, such as engine=redis,env!=staging."`
	Find      string `query:"find" maxLength:"256" doc:"Only clusters whose name or description contains this text. Case is ignored."`
	Need      string `query:"need" enum:"version,restart,reboot,lag,updates,unknown_updates" doc:"List only nodes with this need. Default: any."`
	Version   string `query:"version" maxLength:"256" doc:"List all nodes that run this version of the datastore, even if they need nothing."`
	Datastore string `query:"datastore" maxLength:"256" doc:"The datastore that version refers to. If absent, version refers to the nodes whose agents have no driver."`
	Limit     int    `query:"limit" default:"100" minimum:"1" maximum:"10000" doc:"How many nodes to list."`
}

func (r *fleetRoutes) registerBehind(s *server) {
	register(s, huma.Operation{OperationID: "get-behind", Method: http.MethodGet, Path: "/behind", Metadata: map[string]any{ownTimeout: view.SurveyTimeout},
		Summary: "Get the versions that nodes run, the nodes that need attention, and the runs that would fix them"}, somewhere[behindInput](access.Read),
		func(ctx context.Context, in *behindInput) (*oneOutput[record.Behind], error) {
			sees := r.rights.Sees(ctx)
			q := view.Question{Sees: func(cluster string) bool { return sees(cluster, "") },
				Need: record.Need(in.Need), Datastore: in.Datastore, Version: in.Version, Limit: in.Limit}
			var err error
			if q.Asks, err = r.askedClusters(ctx, in, q.Sees); err != nil {
				return nil, err
			}
			survey, err := r.surveyor.Survey(ctx)
			if err != nil {
				return nil, err
			}
			return &oneOutput[record.Behind]{Body: survey.Behind(q)}, nil
		})
}

// askedClusters returns a predicate that matches the clusters that a request selects. It returns nil if the request selects all.
func (r *fleetRoutes) askedClusters(ctx context.Context, in *behindInput, sees func(cluster string) bool) (func(cluster string) bool, error) {
	terms, err := parseSelector(in.Selector)
	if err != nil || len(terms) == 0 && in.Find == "" {
		return nil, err
	}
	documents, err := store.ClusterHeads(ctx, r.Store)
	if err != nil {
		return nil, err
	}
	var visible []Cluster
	described := map[string]store.ClusterHead{}
	for _, document := range documents {
		if sees(document.Name) {
			visible, described[document.Name] = append(visible, Cluster{Labels: document.Labels}), document
		}
	}
	for _, term := range terms {
		if err := term.check(visible); err != nil {
			return nil, err
		}
	}
	find := strings.ToLower(in.Find)
	return func(cluster string) bool {
		document := described[cluster]
		return selects(terms, document.Labels) && strings.Contains(strings.ToLower(cluster+" "+document.Spec.Description), find)
	}, nil
}
