package start

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/rules"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// NodeSelector decides which nodes of a cluster a request applies to.
type NodeSelector struct {
	Store     store.Store
	Inventory *cluster.Inventory
	Rules     *rules.Cache
}

// Select returns the selected nodes and the cluster's disabled nodes, for a request that has no playbook.
func (s *NodeSelector) Select(ctx context.Context, req Request) ([]record.Node, []record.DisabledNode, error) {
	selected, known, disabled, err := s.chooseNodes(ctx, &Draft{req: req, Spec: &playbook.Spec{}}, func([]record.Node) bool { return false })
	return selectedOf(known, selected), disabled, err
}

// chooseNodes validates and applies the node selection of a draft's request. It also returns all enabled nodes of the cluster. If
// needsStatus returns true, the status of the nodes is checked even if `where` needs no fresh facts.
func (s *NodeSelector) chooseNodes(ctx context.Context, d *Draft,
	needsStatus func(known []record.Node) bool) (selected map[string]bool, known []record.Node, disabled []record.DisabledNode, err error) {
	req, spec := d.req.RunRequest, d.Spec
	known = s.Inventory.EnabledNodes(req.Cluster)
	if len(known) == 0 {
		return nil, nil, nil, &record.RejectedError{Code: record.CodeNoNodes, Data: record.Document{"cluster": req.Cluster}}
	}
	if !d.req.acceptedEarlier() && req.Where != "" {
		if _, wrong := spec.ParseWhere(req.Where); len(wrong) > 0 {
			return nil, nil, nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: wrong}
		}
	}
	disabled, err = s.DisabledNodes(ctx, req.Cluster)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := checkDisabled(req, disabled); err != nil {
		return nil, nil, nil, err
	}
	selected, known, err = s.selectNodes(ctx, d, known, needsStatus(known))
	return selected, known, disabled, err
}

// selectNodes applies the request's `where` and `nodes` to the known nodes. It first checks their status if the expression needs
// facts, or if needsStatus is set. It returns the selection and the updated nodes. The start is refused if the expression cannot
// be evaluated for a node.
func (s *NodeSelector) selectNodes(ctx context.Context, d *Draft, known []record.Node, needsStatus bool) (map[string]bool, []record.Node, error) {
	req, spec, params := d.req.RunRequest, d.Spec, d.params
	where, err := policy.Where(spec, req.Where)
	if err != nil {
		return nil, nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: err.(record.Problems)}
	}
	if unknown := unknownNodes(req.Nodes, known); len(unknown) > 0 {
		data := record.Document{"cluster": req.Cluster, "nodes": unknown[:min(len(unknown), MaxListed)], "count": int64(len(unknown))}
		if at := slices.IndexFunc(known, func(n record.Node) bool { return strings.EqualFold(n.NodeID, unknown[0].(string)) }); at >= 0 {
			data["meant"] = known[at].NodeID
		}
		return nil, nil, &record.RejectedError{Code: record.CodeUnknownNodes, Data: data}
	}
	if needsStatus || where.NeedsFacts() || where.NeedsAllNodes() {
		// Bypass the agents' caches, because a script may have edited a watched file just before its request.
		known = s.Inventory.CheckOnce(wire.WithMaxAge(ctx, 0), req.Cluster, known)
	}
	run := record.Run{Cluster: req.Cluster, Params: params, Where: req.Where, Nodes: req.Nodes}
	run.Playbook.Name = req.Playbook
	selected, undecided, err := policy.SelectNodes(run, s.Rules.For(req.Cluster).Document, where, known)
	if err != nil {
		return nil, nil, badWhere(err)
	}
	if len(undecided) > 0 {
		return nil, nil, nodesUndecided(req, undecided)
	}
	if len(selected) == 0 {
		return nil, nil, &record.RejectedError{Code: record.CodeNoneSelected, Data: record.Document{
			"cluster": req.Cluster, "where": req.Where, "of": int64(len(known))}}
	}
	return selected, known, nil
}

func unknownNodes(asked []string, known []record.Node) []any {
	ids := map[string]bool{}
	for i := range known {
		ids[known[i].NodeID] = true
	}
	var unknown []any
	for _, name := range asked {
		if !ids[name] {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

func badWhere(err error) error {
	return &record.RejectedError{Code: record.CodeBadWhere, Problems: record.Problems{{Path: "where", Code: record.CodeExpression, Message: "where: " + err.Error()}}}
}

func nodesUndecided(req record.RunRequest, undecided []policy.Undecided) *record.RejectedError {
	var list []any
	for _, u := range undecided[:min(len(undecided), MaxNamed)] {
		list = append(list, choose.WithStatus(map[string]any{"node": u.Node.NodeID, "error": u.Err.Error(), "status_reason": ""}, &u.Node))
	}
	return &record.RejectedError{Code: record.CodeNodesUndecided, Data: record.Document{"cluster": req.Cluster,
		"where": req.Where, "undecided": list, "count": int64(len(undecided))}}
}

func selectedOf(known []record.Node, selected map[string]bool) []record.Node {
	if len(selected) == len(known) {
		return known
	}
	of := make([]record.Node, 0, len(selected))
	for i := range known {
		if selected[known[i].NodeID] {
			of = append(of, known[i])
		}
	}
	return of
}

// DisabledNodes returns the nodes of a cluster that an operator has disabled, sorted by ID.
func (s *NodeSelector) DisabledNodes(ctx context.Context, cluster string) ([]record.DisabledNode, error) {
	known := s.Inventory.Disabled(cluster)
	if len(known) == 0 {
		return nil, nil
	}
	access, err := store.Access(ctx, s.Store)
	if err != nil {
		return nil, fmt.Errorf("read the disabled nodes: %w", err)
	}
	disabled := slices.DeleteFunc(access.Disabled, func(d record.DisabledNode) bool { return d.ClusterID != cluster || !known[d.NodeID] })
	slices.SortFunc(disabled, func(a, b record.DisabledNode) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	return disabled, nil
}

// checkDisabled refuses a start that names nodes which are disabled.
func checkDisabled(req record.RunRequest, disabled []record.DisabledNode) error {
	var named []any
	for i := range disabled {
		if slices.Contains(req.Nodes, disabled[i].NodeID) {
			named = append(named, map[string]any{"node": disabled[i].NodeID, "reason": disabled[i].Reason, "by": disabled[i].DisabledBy})
		}
	}
	if len(named) == 0 {
		return nil
	}
	return &record.RejectedError{Code: record.CodeNodesDisabled, Data: record.Document{
		"cluster": req.Cluster, "disabled": named[:min(len(named), MaxListed)], "count": int64(len(named))}}
}
