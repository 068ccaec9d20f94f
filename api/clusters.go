package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerClusters() {
	register(s, huma.Operation{OperationID: "list-clusters", Method: http.MethodGet, Path: "/clusters",
		Summary: "List the clusters that have known nodes or a document"}, somewhere[clustersInput](access.Read), s.listClusters)
	register(s, huma.Operation{OperationID: "get-cluster", Method: http.MethodGet, Path: "/clusters/{id}",
		Summary: "Get the document of a cluster"}, onKnown(access.Read, (*clusterInput).target), s.clusterDocument)
	register(s, write(huma.Operation{OperationID: "delete-cluster", Method: http.MethodDelete, Path: "/clusters/{id}",
		Summary: "Delete the document of a cluster; its nodes stay"}), onKnown(access.Describe, (*clusterInput).target), s.deleteCluster)
}

// Cluster is a cluster that has known nodes, a document, or both.
type Cluster struct {
	store.Cluster
	Labels      map[string]string `json:"labels,omitempty"`
	Description string            `json:"description,omitempty"`
	Revision    int64             `json:"revision,omitempty" doc:"Of its document; absent if it has none."`
}

// clusters returns those that the caller may see, by name.
func (s *server) clusters(ctx context.Context) ([]Cluster, error) {
	known, err := s.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	documents, err := store.ClusterHeads(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	clusters, places := make([]Cluster, len(known), len(known)+len(documents)), make(map[string]int, len(known))
	for i := range known {
		clusters[i].Cluster, places[known[i].ClusterID] = known[i], i
	}
	for i := range documents {
		at, hasNodes := places[documents[i].Name]
		if !hasNodes {
			at, clusters = len(clusters), append(clusters, Cluster{Cluster: store.Cluster{ClusterID: documents[i].Name}})
		}
		clusters[at].Labels, clusters[at].Revision = documents[i].Labels, documents[i].Revision
		clusters[at].Description = documents[i].Spec.Description
	}
	slices.SortFunc(clusters, func(a, b Cluster) int { return cmp.Compare(a.ClusterID, b.ClusterID) })
	if sees := s.sees(ctx); sees != nil {
		clusters = slices.DeleteFunc(clusters, func(c Cluster) bool { return !sees(c.ClusterID, "") })
	}
	return clusters, nil
}

type clustersInput struct {
	Selector string `query:"selector" maxLength:"4096" doc:"Only clusters with these labels, such as engine=redis,env!=staging. A missing label is an empty text."`
}

func (s *server) listClusters(ctx context.Context, in *clustersInput) (*listOutput[Cluster], error) {
	terms, err := parseSelector(in.Selector)
	if err != nil {
		return nil, err
	}
	clusters, err := s.clusters(ctx)
	return list(slices.DeleteFunc(clusters, func(c Cluster) bool {
		return slices.ContainsFunc(terms, func(t labelTerm) bool { return (c.Labels[t.name] == t.value) == t.negated })
	}), "", err)
}

// labelTerm is one condition of a selector.
type labelTerm struct {
	name, value string
	negated     bool
}

// parseSelector reads terms that are separated by commas: name=value, name==value or name!=value.
func parseSelector(selector string) (terms []labelTerm, err error) {
	if selector == "" {
		return nil, nil
	}
	for term := range strings.SplitSeq(selector, ",") {
		name, value, found := strings.Cut(term, "=")
		name, negated := strings.CutSuffix(name, "!")
		if name = strings.TrimSpace(name); !found || name == "" {
			return nil, fail(http.StatusBadRequest, codeBadRequest,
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

// clusterDocument gives record.Cluster a name of its own in the description of the API.
type clusterDocument record.Cluster

func (s *server) clusterDocument(ctx context.Context, in *clusterInput) (*oneOutput[clusterDocument], error) {
	found, err := store.ClusterDocument(ctx, s.Store, in.Cluster)
	return &oneOutput[clusterDocument]{Body: clusterDocument(found)}, s.noClusterDocument(ctx, in.Cluster, err)
}

// noClusterDocument names the cluster if err says that it has no document.
func (s *server) noClusterDocument(ctx context.Context, name string, err error) error {
	if !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no document of cluster %q", name)+text.DidYouMean(s.nearCluster(ctx, name)))
}

func (s *server) deleteCluster(ctx context.Context, in *clusterInput) (*struct{}, error) {
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := c.DeleteCluster(ctx, requestOf(ctx), in.Cluster); err != nil {
		return nil, s.problemOfWrite(ctx, s.noClusterDocument(ctx, in.Cluster, err))
	}
	s.Log.Info("document of a cluster deleted", "cluster", in.Cluster, "actor", requestOf(ctx).Actor)
	return nil, nil
}

func (s *server) ifClusterDeleted(ctx context.Context, in *clusterInput) (string, error) {
	found, err := store.ClusterDocument(ctx, s.Store, in.Cluster)
	if err != nil {
		return "", s.noClusterDocument(ctx, in.Cluster, err)
	}
	message := "its nodes stay"
	rules := slices.DeleteFunc([]string{"windows", "max_unavailable", "guard"}, func(key string) bool { return found.Spec[key] == nil })
	if len(rules) > 0 {
		message += "; from their next batch, its runs are no longer held by its " + strings.Join(rules, ", ")
	}
	if len(found.Labels) > 0 {
		message += "; campaigns, schedules and freezes no longer select it by its labels"
	}
	return message, nil
}

// nearCluster returns the cluster that was probably meant by an unknown name, of those that the caller may see, or "".
func (s *server) nearCluster(ctx context.Context, name string) string {
	known, err := s.clusters(ctx)
	if err != nil { // the answer is worth more than its hint
		return ""
	}
	var clusters playbook.Clusters
	for i := range known {
		if known[i].ClusterID == name {
			return ""
		}
		clusters.Known = append(clusters.Known, known[i].ClusterID)
	}
	return clusters.Near(name)
}

// withNearCluster adds to the rejection of a start in an unknown cluster which one was probably meant.
func (s *server) withNearCluster(ctx context.Context, err error) error {
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || rejected.Code != record.CodeNoNodes {
		return err
	}
	cluster, _ := rejected.Data["cluster"].(string)
	near := s.nearCluster(ctx, cluster)
	if near == "" {
		return err
	}
	return &record.RejectedError{Code: rejected.Code, Data: record.Document{"cluster": cluster, "meant": near}}
}
