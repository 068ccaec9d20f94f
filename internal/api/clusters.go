package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (r *fleetRoutes) registerClusters(s *server) {
	register(s, huma.Operation{OperationID: "list-clusters", Method: http.MethodGet, Path: "/clusters",
		Summary: "List the clusters that have known nodes or a document"}, somewhere[clustersInput](access.Read), r.listClusters)
	register(s, huma.Operation{OperationID: "get-cluster", Method: http.MethodGet, Path: "/clusters/{id}",
		Summary: "Get the document of a cluster"}, onKnown(access.Read, (*clusterInput).target), r.clusterDocument)
	register(s, write(huma.Operation{OperationID: "delete-cluster", Method: http.MethodDelete, Path: "/clusters/{id}",
		Summary: "Delete the document of a cluster; its nodes stay"}), onKnown(access.Describe, (*clusterInput).target), r.deleteCluster)
}

type clustersInput struct {
	Selector string `query:"selector" maxLength:"4096" doc:"Only clusters with these labels, such as engine=redis,env!=staging. A missing label counts as an empty string."`
	Holds    bool   `query:"holds" doc:"Also summarize the held nodes of each cluster."`
	Servers  bool   `query:"servers" doc:"Also name the datastores and primaries of each cluster. They are cached for at least 2 seconds, and longer in a large installation."`
}

func (r *fleetRoutes) listClusters(ctx context.Context, in *clustersInput) (*listOutput[Cluster], error) {
	terms, err := parseSelector(in.Selector)
	if err != nil {
		return nil, err
	}
	clusters, err := r.clusters.List(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.clusters.AddFreezes(ctx, clusters, record.Now()); err != nil {
		return nil, err
	}
	if in.Holds {
		if err := r.clusters.AddHolds(ctx, clusters); err != nil {
			return nil, err
		}
	}
	if in.Servers {
		survey, err := r.surveyor.Survey(ctx)
		if err != nil {
			return nil, err
		}
		survey.AddServers(clusters)
	}
	for _, term := range terms {
		if err := term.check(clusters); err != nil {
			return nil, err
		}
	}
	clusters = slices.DeleteFunc(clusters, func(c Cluster) bool { return !selects(terms, c.Labels) })
	return list(clusters, "", r.clusters.AddConditions(ctx, clusters))
}

// labelTerm is one condition of a selector.
type labelTerm struct {
	name, value string
	negated     bool
}

// selects reports whether labels satisfy all terms.
func selects(terms []labelTerm, labels map[string]string) bool {
	return !slices.ContainsFunc(terms, func(t labelTerm) bool { return (labels[t.name] == t.value) == t.negated })
}

// check rejects a term that seems to use another tool's syntax, such as quotes or wildcards. Labels may contain any character, so
// the term is accepted if some cluster really has that label.
func (t labelTerm) check(clusters []Cluster) error {
	var advice string
	switch {
	case strings.ContainsAny(t.name+t.value, `"'`):
		advice = "write it without quotes"
	case strings.Contains(t.value, "="):
		advice = "separate labels by commas"
	case strings.ContainsAny(t.name+t.value, "*?|~"):
		advice = "write the whole value, without patterns or alternatives"
	}
	if advice == "" || slices.ContainsFunc(clusters, func(c Cluster) bool { return c.Labels[t.name] == t.value }) {
		return nil
	}
	return problem.BadRequest(fmt.Sprintf("query.selector: no cluster has the label %s; %s, as in engine=redis,env!=staging", text.Shorten(t.name+"="+t.value), advice))
}

// parseSelector reads terms that are separated by commas: name=value, name==value or name!=value.
func parseSelector(selector string) (terms []labelTerm, err error) {
	if selector == "" {
		return nil, nil
	}
	for term := range strings.SplitSeq(selector, ",") {
		name, value, found := strings.Cut(term, "=")
		name, negated := strings.CutSuffix(name, "!")
		name = strings.TrimSpace(name)
		if !found || name == "" {
			return nil, problem.BadRequest(
				fmt.Sprintf("query.selector: %q must be name=value or name!=value, as in engine=redis,env=production", text.Shorten(term)))
		}
		terms = append(terms, labelTerm{name, strings.TrimSpace(strings.TrimPrefix(value, "=")), negated})
	}
	return terms, nil
}

type clusterInput struct {
	Cluster string `path:"id"`
}

func (in *clusterInput) target() access.Target { return access.Target{Cluster: in.Cluster} }

// clusterDocument gives record.Cluster a distinct schema name in the OpenAPI document.
type clusterDocument record.Cluster

func (r *fleetRoutes) clusterDocument(ctx context.Context, in *clusterInput) (*oneOutput[clusterDocument], error) {
	found, err := store.ClusterDocument(ctx, r.Store, in.Cluster)
	return &oneOutput[clusterDocument]{Body: clusterDocument(found)}, r.noClusterDocument(ctx, in.Cluster, err)
}

// noClusterDocument turns store.ErrNotFound into a 404 that names the cluster. It returns other errors unchanged.
func (r *fleetRoutes) noClusterDocument(ctx context.Context, name string, err error) error {
	if !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return problem.NotFound(fmt.Sprintf("there is no Cluster document for %q", name) + text.DidYouMean(r.clusters.Near(ctx, name)))
}

func (r *fleetRoutes) deleteCluster(ctx context.Context, in *clusterInput) (*struct{}, error) {
	do := func(c controller) error {
		return r.noClusterDocument(ctx, in.Cluster, c.DeleteCluster(ctx, requestOf(ctx), in.Cluster))
	}
	return nil, r.leader.change(ctx, do, "document of a cluster deleted", "cluster", in.Cluster)
}

func (r *fleetRoutes) ifClusterDeleted(ctx context.Context, in *clusterInput) (string, error) {
	found, err := store.ClusterDocument(ctx, r.Store, in.Cluster)
	if err != nil {
		return "", r.noClusterDocument(ctx, in.Cluster, err)
	}
	message := "its nodes stay"
	rules := slices.DeleteFunc([]string{"windows", "max_unavailable", "guard"}, func(key string) bool { return found.Spec[key] == nil })
	if len(rules) > 0 {
		message += "; from their next batch, its runs are no longer subject to its " + strings.Join(rules, ", ")
	}
	if len(found.Labels) > 0 {
		message += "; campaigns, schedules and freezes no longer select it by its labels"
	}
	schedules, _, err := store.Schedules(ctx, r.Store, store.Page{})
	var due []string
	sees := r.rights.Sees(ctx)
	for i := range schedules {
		s := &schedules[i]
		stays := record.MatchesCluster([]string{s.Spec.Cluster}, in.Cluster) && s.Spec.Selector.Selects(nil)
		if stays && !s.Spec.Suspended && nextDue(s, record.Now()) != nil && sees(s.Spec.Cluster, s.Spec.Playbook) {
			due = append(due, s.Name)
		}
	}
	if len(due) > 0 {
		message += "; these schedules still start runs in it: " + firstOf(due)
	}
	return message, err
}
