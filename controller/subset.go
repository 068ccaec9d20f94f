package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// lookTimeout bounds the look at the nodes of a cluster that a start or a plan needs.
const lookTimeout = 10 * time.Second

// chooseNodes checks the choice of nodes in a request, and makes it. Known are the enabled nodes of the cluster. Looks reports whether they
// must be asked for fresh facts even if where needs none.
func (t *term) chooseNodes(ctx context.Context, request *record.Request, spec *playbook.Spec, params record.Document, start record.RunRequest,
	looks func(known []record.Node) bool) (selected map[string]bool, known []record.Node, disabled []record.DisabledNode, err error) {
	known = t.enabledNodes(start.Cluster)
	if len(known) == 0 {
		return nil, nil, nil, &record.RejectedError{Code: record.CodeNoNodes, Data: record.Document{"cluster": start.Cluster}}
	}
	if !stored(request) && start.Where != "" {
		if _, wrong := spec.ParseWhere(start.Where); len(wrong) > 0 {
			return nil, nil, nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: wrong}
		}
	}
	disabled, err = t.disabledNodes(ctx, start.Cluster)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := checkDisabled(start, disabled); err != nil {
		return nil, nil, nil, err
	}
	selected, known, err = t.selectNodes(ctx, spec, params, start, known, looks(known))
	return selected, known, disabled, err
}

// selectNodes decides which of the known nodes a run is for, by the where and the nodes of its request, on fresh facts if the
// expression needs them, or with looks; it returns the nodes as they were seen. A node about which it cannot decide refuses the start.
func (t *term) selectNodes(ctx context.Context, spec *playbook.Spec, params record.Document, start record.RunRequest, known []record.Node,
	looks bool) (map[string]bool, []record.Node, error) {
	where, err := policy.Where(spec, start.Where)
	if err != nil {
		return nil, nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: err.(record.Problems)}
	}
	if unknown := unknownNodes(start.Nodes, known); len(unknown) > 0 {
		data := record.Document{"cluster": start.Cluster, "nodes": unknown[:min(len(unknown), maxListed)], "count": int64(len(unknown))}
		if at := slices.IndexFunc(known, func(n record.Node) bool { return strings.EqualFold(n.NodeID, unknown[0].(string)) }); at >= 0 {
			data["meant"] = known[at].NodeID
		}
		return nil, nil, &record.RejectedError{Code: record.CodeUnknownNodes, Data: data}
	}
	if looks || where.NeedsFacts() || where.NeedsAllNodes() {
		known = t.look(ctx, start.Cluster, known)
	}
	run := record.Run{Cluster: start.Cluster, Params: params, Where: start.Where, Nodes: start.Nodes}
	run.Playbook.Name = start.Playbook
	selected, undecided, err := policy.SelectNodes(run, t.rules.of(start.Cluster).Document, where, known)
	if err != nil {
		return nil, nil, badWhere(err)
	}
	if len(undecided) > 0 {
		return nil, nil, nodesUndecided(start, undecided)
	}
	if len(selected) == 0 {
		return nil, nil, &record.RejectedError{Code: record.CodeNoneSelected, Data: record.Document{
			"cluster": start.Cluster, "where": start.Where, "of": int64(len(known))}}
	}
	return selected, known, nil
}

// Glance returns the known nodes of a cluster for somebody who looks at it, as cluster.Glances.Look does.
func (c *Controller) Glance(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string, err error) {
	t, err := c.current()
	if err != nil {
		return nil, nil, err
	}
	nodes, silent = t.glances.Look(ctx, cluster, first)
	return nodes, silent, nil
}

// look asks the agents of known nodes what they are like now. Those that do not answer in time are UNREACHABLE.
func (t *term) look(ctx context.Context, id string, known []record.Node) []record.Node {
	names := make([]string, len(known))
	for i := range known {
		names[i] = known[i].NodeID
	}
	return t.shared.Inventory.NewLook(id).Within(ctx, names, lookTimeout)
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

func nodesUndecided(start record.RunRequest, undecided []policy.Undecided) *record.RejectedError {
	var list []any
	for _, u := range undecided[:min(len(undecided), maxNamed)] {
		list = append(list, map[string]any{"node": u.Node.NodeID, "error": u.Err.Error(), "status": string(u.Node.Status),
			"status_reason": u.Node.StatusReason})
	}
	return &record.RejectedError{Code: record.CodeNodesUndecided, Data: record.Document{"cluster": start.Cluster,
		"where": start.Where, "undecided": list, "count": int64(len(undecided))}}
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

// leaveOut records that a new run is not for the nodes which are not selected.
func leaveOut(create *record.Commit, selected map[string]bool) {
	run := &create.Run
	left := len(create.Nodes) - len(selected)
	if left == 0 {
		return
	}
	run.Counts[record.NodeSkipped] = left
	create.Events[0].Data["left_out"] = int64(left)
	cause := policy.OutsideSubset(run)
	for i := range create.Nodes {
		if n := &create.Nodes[i]; !selected[n.Node] {
			n.State, n.History = record.NodeSkipped, []record.NodeChange{{State: record.NodeSkipped, TS: run.CreatedTS, Cause: cause}}
		}
	}
}

// disabledNodes are the nodes of a cluster that an operator keeps out, by id.
func (t *term) disabledNodes(ctx context.Context, cluster string) ([]record.DisabledNode, error) {
	known := t.shared.Inventory.Disabled(cluster)
	if len(known) == 0 {
		return nil, nil
	}
	access, err := store.Access(ctx, t.shared.Store)
	if err != nil {
		return nil, fmt.Errorf("read the disabled nodes: %w", err)
	}
	disabled := slices.DeleteFunc(access.Disabled, func(d record.DisabledNode) bool { return d.ClusterID != cluster || !known[d.NodeID] })
	slices.SortFunc(disabled, func(a, b record.DisabledNode) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	return disabled, nil
}

// checkDisabled refuses a start that names nodes which are disabled.
func checkDisabled(start record.RunRequest, disabled []record.DisabledNode) error {
	var named []any
	for i := range disabled {
		if slices.Contains(start.Nodes, disabled[i].NodeID) {
			named = append(named, map[string]any{"node": disabled[i].NodeID, "reason": disabled[i].Reason, "by": disabled[i].DisabledBy})
		}
	}
	if len(named) == 0 {
		return nil
	}
	return &record.RejectedError{Code: record.CodeNodesDisabled, Data: record.Document{
		"cluster": start.Cluster, "disabled": named[:min(len(named), maxListed)], "count": int64(len(named))}}
}

// leaveDisabled records that a new run leaves out the nodes that are disabled.
func leaveDisabled(create *record.Commit, disabled []record.DisabledNode) {
	if len(disabled) == 0 {
		return
	}
	create.Run.Counts[record.NodeSkipped] += len(disabled)
	var named []any
	for i := range disabled {
		cause := policy.Disabled(disabled[i].Reason, disabled[i].DisabledBy)
		create.Nodes = append(create.Nodes, record.RunNode{RunID: create.Run.ID, Cluster: create.Run.Cluster, Node: disabled[i].NodeID,
			State: record.NodeSkipped, Membership: record.MemberKnown,
			History: []record.NodeChange{{State: record.NodeSkipped, TS: create.Run.CreatedTS, Cause: cause}}})
		if len(named) < maxListed {
			named = append(named, disabled[i].NodeID)
		}
	}
	create.Events[0].Data["disabled"], create.Events[0].Data["disabled_total"] = named, int64(len(disabled))
	slices.SortFunc(create.Nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
}

// nameWithoutProbe names the nodes of a new run that nothing but their agents speaks for.
func nameWithoutProbe(create *record.Commit, selected map[string]bool, known []record.Node) {
	var named []any
	count := 0
	for i := range known {
		if !known[i].NoProbe || !selected[known[i].NodeID] {
			continue
		}
		count++
		if len(named) < maxListed {
			named = append(named, known[i].NodeID)
		}
	}
	if count > 0 {
		create.Events[0].Data["no_probe"], create.Events[0].Data["no_probe_total"] = named, int64(count)
	}
}
