package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/checkup"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// fleetRoutes show and change clusters and their nodes.
type fleetRoutes struct {
	backend
	Hub hub
	TLS *transport.Credentials

	surveyor    *view.Surveyor
	predictions limit.Slots
}

// maxPredictions limits how many comparisons of nodes, and predictions for single nodes, run at once.
const maxPredictions = 8

func (r *fleetRoutes) registerNodes(s *server) {
	register(s, huma.Operation{OperationID: "list-nodes", Method: http.MethodGet, Path: "/clusters/{id}/nodes",
		Summary: "List the known nodes of a cluster by name"},
		onKnown(access.Read, func(in *nodesInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.nodes)
	register(s, huma.Operation{OperationID: "get-node", Method: http.MethodGet, Path: "/clusters/{id}/nodes/{node}",
		Summary: "Get a known node"}, onKnown(access.Read, (*nodeInput).target), r.node)
	r.predictions = make(limit.Slots, maxPredictions)
	register(s, onLeader(huma.Operation{OperationID: "plan-restart", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/plan",
		Summary: "Ask a node's agent which settings a restart would change. This is read-only"}), onKnown(access.Read, (*nodeInput).target), r.planRestart)
	register(s, write(huma.Operation{OperationID: "forget-node", Method: http.MethodDelete, Path: "/clusters/{id}/nodes/{node}",
		Summary: "Forget a node that is gone"}), onKnown(access.Forget, (*nodeInput).target), r.forget)
	register(s, write(huma.Operation{OperationID: "disable-node", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/disable",
		Summary: "Disable a node: its certificate is refused, and runs leave it out"}),
		onKnown(access.Forget, func(in *disableInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.disable)
	register(s, write(huma.Operation{OperationID: "enable-node", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/enable",
		Summary: "Enable a node that was disabled or forgotten"}), onKnown(access.Forget, (*nodeInput).target), r.enable)
	register(s, write(huma.Operation{OperationID: "replace-node", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/replace",
		Summary: "Enable a node with a new certificate, and refuse the node's older certificates"}),
		onKnown(access.Forget, func(in *replaceInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.replace)
	register(s, huma.Operation{OperationID: "find-nodes", Method: http.MethodGet, Path: "/nodes",
		Summary: "Search all clusters for nodes by parts of their names. The shortest names come first"}, somewhere[findNodesInput](access.Read), r.findNodes)
}

type nodesInput struct {
	Cluster string `path:"id"`
	PageInput
}

func (r *fleetRoutes) nodes(ctx context.Context, in *nodesInput) (*listOutput[record.Node], error) {
	items, next, err := view.ReadPage(in.page(), nil, func(page store.Page) ([]record.Node, string, error) {
		return r.Store.Nodes(ctx, in.Cluster, page)
	})
	for i := range items {
		items[i].Kinds = record.ActionKinds(items[i].Kinds)
		checkup.ExplainExpiry(&items[i], r.TLS)
	}
	if err == nil && len(items) == 0 && in.Cursor == "" {
		return nil, r.noNodes(ctx, in.Cluster)
	}
	if err != nil {
		return nil, err
	}
	condition, err := r.clusters.Conditions.Of(ctx, in.Cluster)
	view.AddFindings(&condition, items)
	return list(items, next, cmp.Or(err, r.addHolds(ctx, in.Cluster, items)))
}

// maxCompared limits how many nodes of a cluster are searched to find a hint, such as a similar name.
const maxCompared = 1000

type nodeInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
}

func (in *nodeInput) target() access.Target { return access.Target{Cluster: in.Cluster} }

func (in *nodeInput) key() record.NodeKey { return record.NodeKey{Cluster: in.Cluster, Node: in.Node} }

// notFound turns store.ErrNotFound into a 404 that names the node.
func (in *nodeInput) notFound(err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return problem.NotFound(in.unknown())
	}
	return err
}

func (in *nodeInput) unknown() string {
	return fmt.Sprintf("there is no known node %q of cluster %q", in.Node, in.Cluster)
}

// otherCase returns the 404 for an unknown node. If one of the cluster's first maxCompared nodes has the same ID apart from case,
// the message suggests that node.
func (in *nodeInput) otherCase(ctx context.Context, from store.Store) error {
	known, _, err := from.Nodes(ctx, in.Cluster, store.Page{Limit: maxCompared})
	if at := slices.IndexFunc(known, func(n record.Node) bool { return strings.EqualFold(n.NodeID, in.Node) }); err == nil && at >= 0 {
		return problem.NotFound(in.unknown() + "; did you mean " + known[at].NodeID + "?")
	}
	return in.notFound(store.ErrNotFound)
}

func (r *fleetRoutes) node(ctx context.Context, in *nodeInput) (*oneOutput[record.Node], error) {
	node, err := r.Store.Node(ctx, in.key())
	if errors.Is(err, store.ErrNotFound) {
		return nil, in.otherCase(ctx, r.Store)
	}
	node.Kinds = record.ActionKinds(node.Kinds)
	checkup.ExplainExpiry(&node, r.TLS)
	if r.Hub != nil && node.AgentURL == wire.NoPort {
		node.Replica = r.Hub.Holder(ctx, node.ClusterID, node.NodeID)
	}
	if err == nil && !node.Present && node.JournalID != "" {
		node.RenamedTo, err = r.newName(ctx, &node)
	}
	if err == nil {
		var condition record.Condition
		condition, err = r.clusters.Conditions.Of(ctx, in.Cluster)
		condition.Findings = slices.DeleteFunc(condition.Findings, func(f record.ClusterFinding) bool { return !f.Concerns(in.Node) })
		for i, f := range condition.Findings {
			condition.Findings[i] = f.On(in.Node)
		}
		node.Findings = text.ForCondition(condition, record.Now()).Findings
	}
	shown := []record.Node{node}
	if err == nil {
		err = r.addHolds(ctx, in.Cluster, shown)
	}
	return &oneOutput[record.Node]{Body: shown[0]}, in.notFound(err)
}

func (r *fleetRoutes) planRestart(ctx context.Context, in *nodeInput) (*oneOutput[record.StartReport], error) {
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	if !r.predictions.Take(ctx) {
		return nil, errManyPlans
	}
	defer r.predictions.Leave()
	report, err := c.PlanRestart(ctx, in.key())
	return &oneOutput[record.StartReport]{Body: report}, in.notFound(err)
}

// newName returns the new name of an absent node whose agent has registered again under another name. Otherwise it returns "".
func (r *fleetRoutes) newName(ctx context.Context, gone *record.Node) (string, error) {
	known, _, err := r.Store.Nodes(ctx, gone.ClusterID, store.Page{Limit: maxCompared})
	for i := range known {
		if n := &known[i]; n.Present && n.JournalID == gone.JournalID && n.MachineID == gone.MachineID {
			return n.NodeID, nil
		}
	}
	return "", err
}

func (r *fleetRoutes) forget(ctx context.Context, in *nodeInput) (*struct{}, error) {
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	if err := c.Forget(ctx, requestOf(ctx), in.key()); err != nil {
		return nil, r.leader.problemOfWrite(ctx, in.notFound(fmt.Errorf("forget node %s of cluster %s: %w", in.Node, in.Cluster, err)))
	}
	r.rights.Changed()
	return nil, nil
}

type disableInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
	Body    *struct {
		Reason string `json:"reason,omitempty"`
	} `nameHint:"Disable"`
}

func (r *fleetRoutes) disable(ctx context.Context, in *disableInput) (*struct{}, error) {
	node := nodeInput{in.Cluster, in.Node}
	if _, err := r.Store.Node(ctx, node.key()); err != nil {
		return nil, node.notFound(err)
	}
	disabled := record.DisabledNode{ClusterID: in.Cluster, NodeID: in.Node, DisabledBy: auth.CallerOf(ctx).Actor(), DisabledTS: record.Now()}
	if in.Body != nil {
		disabled.Reason = record.CleanText(in.Body.Reason, record.MaxReason)
	}
	return nil, r.leader.save(ctx, record.AuditTarget{Cluster: in.Cluster, Node: in.Node}, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.DisableNode(ctx, r.Store, term, disabled, written)
	})
}

func (r *fleetRoutes) enable(ctx context.Context, in *nodeInput) (*struct{}, error) {
	return nil, r.leader.save(ctx, record.AuditTarget{Cluster: in.Cluster, Node: in.Node}, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		err := store.EnableNode(ctx, r.Store, term, in.key(), written)
		if errors.Is(err, store.ErrNotFound) {
			return problem.NotFound(fmt.Sprintf("node %q of cluster %q is not disabled", in.Node, in.Cluster))
		}
		return err
	})
}

type replaceInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
	Body    struct {
		Certificate string `json:"certificate" maxLength:"65536" doc:"The node's new certificate, as PEM."`
	} `nameHint:"Replace"`
}

// replace enables a node with an externally issued certificate, and refuses the node's older certificates from then on. It does not
// verify the signature, because the TLS handshake of each connection does.
func (r *fleetRoutes) replace(ctx context.Context, in *replaceInput) (*struct{}, error) {
	chain, err := ca.ParseCertificates([]byte(in.Body.Certificate))
	if err != nil {
		return nil, problem.BadValue("body.certificate: " + err.Error())
	}
	switch peer, err := transport.PeerIn(chain[0]); {
	case err != nil:
		return nil, problem.BadValue(err.Error())
	case peer.Cluster != in.Cluster || peer.Node != in.Node:
		return nil, problem.BadValue(fmt.Sprintf("the certificate is for %s", peer)).
			Advise(fmt.Sprintf("Give the new certificate of node %s of cluster %s.", in.Node, in.Cluster))
	case time.Now().Before(chain[0].NotBefore) || time.Now().After(chain[0].NotAfter):
		return nil, problem.BadValue(fmt.Sprintf("the certificate is valid only from %s to %s; give one that is valid now",
			chain[0].NotBefore.Format(time.RFC3339), chain[0].NotAfter.Format(time.RFC3339)))
	}
	return nil, r.leader.save(ctx, record.AuditTarget{Cluster: in.Cluster, Node: in.Node}, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.ReplaceNode(ctx, r.Store, term, record.NodeKey{Cluster: in.Cluster, Node: in.Node}, ca.Enrolled(chain[0]), written)
	})
}

const (
	maxFindWords = 8
	// maxNodesRead is the number of nodes that a search reads if the store cannot filter them by the caller's permissions.
	maxNodesRead = 5000
)

type findNodesInput struct {
	Find  string `query:"find" maxLength:"256" doc:"Up to 8 words (required). Each word must occur in the node name or the cluster name, and at least one in the node name. Case is ignored."`
	Limit int    `query:"limit" default:"20" minimum:"1" maximum:"100"`
}

type foundNodes struct {
	Items []store.NodeHead `json:"items"`
	More  bool             `json:"more" doc:"True if more nodes match than the limit allows."`
}

func (r *fleetRoutes) findNodes(ctx context.Context, in *findNodesInput) (*oneOutput[foundNodes], error) {
	search := store.NodeSearch{Words: strings.Fields(in.Find)}
	switch {
	case len(search.Words) == 0 || len(search.Words) > maxFindWords:
		return nil, problem.BadRequest(fmt.Sprintf("query.find must have 1 to %d words", maxFindWords))
	case !utf8.ValidString(in.Find) || strings.ContainsFunc(strings.Join(search.Words, ""), unicode.IsControl):
		return nil, problem.BadRequest("query.find must be UTF-8 without control characters")
	}
	sees := r.rights.Sees(ctx)
	if caller := auth.CallerOf(ctx); caller.Kind != record.CallerAnonymous {
		for _, binding := range access.Reading(caller, r.rights.KnownBindings()) {
			search.Clusters = append(search.Clusters, binding.Clusters...)
		}
	}
	hidden := func(node store.NodeHead) bool { return !sees(node.ClusterID, "") }
	found, err := r.Store.FindNodes(ctx, search, in.Limit+1)
	if err == nil && slices.ContainsFunc(found, hidden) {
		found, err = r.Store.FindNodes(ctx, search, maxNodesRead)
	}
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, hidden)
	items := append([]store.NodeHead{}, found[:min(len(found), in.Limit)]...)
	return &oneOutput[foundNodes]{Body: foundNodes{Items: items, More: len(found) > in.Limit}}, nil
}
