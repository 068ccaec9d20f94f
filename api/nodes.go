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
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerNodes() {
	register(s, huma.Operation{OperationID: "list-nodes", Method: http.MethodGet, Path: "/clusters/{id}/nodes",
		Summary: "List the known nodes of a cluster by name"},
		onKnown(access.Read, func(in *nodesInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.nodes)
	register(s, huma.Operation{OperationID: "get-node", Method: http.MethodGet, Path: "/clusters/{id}/nodes/{node}",
		Summary: "Get a known node"}, onKnown(access.Read, (*nodeInput).target), s.node)
	register(s, write(huma.Operation{OperationID: "forget-node", Method: http.MethodDelete, Path: "/clusters/{id}/nodes/{node}",
		Summary: "Forget a node that is gone"}), onKnown(access.Forget, (*nodeInput).target), s.forget)
	register(s, write(huma.Operation{OperationID: "disable-node", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/disable",
		Summary: "Disable a node: its certificate is refused, and runs leave it out"}),
		onKnown(access.Forget, func(in *disableInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.disable)
	register(s, write(huma.Operation{OperationID: "enable-node", Method: http.MethodPost, Path: "/clusters/{id}/nodes/{node}/enable",
		Summary: "Enable a node that was disabled or forgotten"}), onKnown(access.Forget, (*nodeInput).target), s.enable)
}

type nodesInput struct {
	Cluster string `path:"id"`
	PageInput
}

func (s *server) nodes(ctx context.Context, in *nodesInput) (*listOutput[record.Node], error) {
	items, next, err := readPage(in.page(), nil, func(page store.Page) ([]record.Node, string, error) {
		return s.Store.Nodes(ctx, in.Cluster, page)
	})
	for i := range items {
		items[i].Kinds = record.ActionKinds(items[i].Kinds)
	}
	if err == nil && len(items) == 0 && in.Cursor == "" {
		return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no known node of cluster %q", in.Cluster)+text.DidYouMean(s.nearCluster(ctx, in.Cluster)))
	}
	return list(items, next, err)
}

type nodeInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
}

func (in *nodeInput) target() access.Target { return access.Target{Cluster: in.Cluster} }

func (in *nodeInput) key() record.NodeKey { return record.NodeKey{Cluster: in.Cluster, Node: in.Node} }

// notFound names the node where err is that it does not exist.
func (in *nodeInput) notFound(err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return fail(http.StatusNotFound, "not_found", in.unknown())
	}
	return err
}

func (in *nodeInput) unknown() string {
	return fmt.Sprintf("there is no known node %q of cluster %q", in.Node, in.Cluster)
}

// otherCase names the node whose id differs only in its letters' case, among the first of the cluster.
func (s *server) otherCase(ctx context.Context, in *nodeInput) error {
	known, _, err := s.Store.Nodes(ctx, in.Cluster, store.Page{Limit: 1000})
	if at := slices.IndexFunc(known, func(n record.Node) bool { return strings.EqualFold(n.NodeID, in.Node) }); err == nil && at >= 0 {
		return fail(http.StatusNotFound, "not_found", in.unknown()+"; did you mean "+known[at].NodeID+"?")
	}
	return in.notFound(store.ErrNotFound)
}

func (s *server) node(ctx context.Context, in *nodeInput) (*oneOutput[record.Node], error) {
	node, err := s.Store.Node(ctx, in.key())
	if errors.Is(err, store.ErrNotFound) {
		return nil, s.otherCase(ctx, in)
	}
	node.Kinds = record.ActionKinds(node.Kinds)
	if s.Hub != nil && node.AgentURL == wire.NoPort {
		node.Replica = s.Hub.Holder(ctx, node.ClusterID, node.NodeID)
	}
	return &oneOutput[record.Node]{Body: node}, in.notFound(err)
}

func (s *server) forget(ctx context.Context, in *nodeInput) (*struct{}, error) {
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := c.Forget(ctx, requestOf(ctx), in.key()); err != nil {
		return nil, s.problemOfWrite(ctx, in.notFound(fmt.Errorf("forget node %s of cluster %s: %w", in.Node, in.Cluster, err)))
	}
	s.Directory.reread()
	return nil, nil
}

type disableInput struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
	Body    *struct {
		Reason string `json:"reason,omitempty"`
	} `nameHint:"Disable"`
}

func (s *server) disable(ctx context.Context, in *disableInput) (*struct{}, error) {
	node := nodeInput{in.Cluster, in.Node}
	if _, err := s.Store.Node(ctx, node.key()); err != nil {
		return nil, node.notFound(err)
	}
	disabled := record.DisabledNode{ClusterID: in.Cluster, NodeID: in.Node, DisabledBy: callerOf(ctx).Actor(), DisabledTS: record.Now()}
	if in.Body != nil {
		disabled.Reason = record.CleanText(in.Body.Reason, record.MaxReason)
	}
	return nil, s.saveNode(ctx, node.key(), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.DisableNode(ctx, s.Store, term, disabled, written)
	})
}

func (s *server) enable(ctx context.Context, in *nodeInput) (*struct{}, error) {
	return nil, s.saveNode(ctx, in.key(), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		err := store.EnableNode(ctx, s.Store, term, in.key(), written)
		if errors.Is(err, store.ErrNotFound) {
			return fail(http.StatusNotFound, "not_found", fmt.Sprintf("node %q of cluster %q is not disabled", in.Node, in.Cluster))
		}
		return err
	})
}

// saveNode has the leader store something about a node, once under the request's key.
func (s *server) saveNode(ctx context.Context, node record.NodeKey, save func(ctx context.Context, term int64, written *record.RequestRecord) error) error {
	c, err := s.leading()
	if err != nil {
		return err
	}
	defer s.Directory.reread()
	return s.problemOfWrite(ctx, c.Save(ctx, requestOf(ctx), record.AuditTarget{Cluster: node.Cluster, Node: node.Node}, save))
}
