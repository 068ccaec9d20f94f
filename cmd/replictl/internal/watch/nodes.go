package watch

import (
	"cmp"
	"context"
	"slices"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
)

// ReadNodes reads the nodes that the picture of v.Run shows: open clusters, unwell nodes and resolved ones.
func ReadNodes(ctx context.Context, c *client.Client, v *render.View) error {
	v.Open = nil
	if v.Run.Campaign != nil && v.Run.Counts[record.NodeRunning] > 0 {
		var err error
		if v.Open, err = c.RunNodes(ctx, v.Run.ID, []string{string(record.NodeRunning)}, render.MaxUnwell); err != nil {
			return err
		}
	}
	v.Unwell = nil
	halfway := len(record.UnwellStates) - 1
	for _, states := range [][]record.NodeState{record.UnwellStates[:halfway], record.UnwellStates[halfway:]} {
		names := []string{}
		for _, state := range states {
			if v.Run.Counts[state] > 0 {
				names = append(names, string(state))
			}
		}
		left := render.MaxUnwell - len(v.Unwell)
		if len(names) == 0 || left == 0 {
			continue
		}
		nodes, err := c.RunNodes(ctx, v.Run.ID, names, left)
		if err != nil {
			return err
		}
		slices.SortFunc(nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
		v.Unwell = append(v.Unwell, nodes...)
	}
	return readResolved(ctx, c, v)
}

// readResolved reads the nodes that the run's error names, and that an operator has since resolved.
func readResolved(ctx context.Context, c *client.Client, v *render.View) error {
	v.Resolved = nil
	if v.Run.Error == nil || v.Run.Counts[record.NodeDone] == 0 {
		return nil
	}
	named := render.Items(v.Run.Error.Data, "named")
	for _, one := range named[:min(len(named), render.MaxUnwell)] {
		name := render.Field(one, "node")
		if name == "" || slices.ContainsFunc(v.Unwell, func(n record.RunNode) bool { return n.Node == name }) {
			continue
		}
		node, err := c.RunNode(ctx, v.Run.ID, name)
		if err != nil {
			return err
		}
		if render.ResolvedReason(&node) != "" {
			v.Resolved = append(v.Resolved, node)
		}
	}
	return nil
}

// ReadWork reads the nodes at work.
func ReadWork(ctx context.Context, c *client.Client, v *render.View) error {
	if v.Run.Campaign != nil || v.Run.Counts[record.NodeRunning] == 0 {
		v.Working = nil
		return nil
	}
	nodes, err := c.RunNodes(ctx, v.Run.ID, []string{string(record.NodeRunning)}, render.MaxWorking)
	if err != nil {
		return err
	}
	slices.SortFunc(nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
	v.Working = nodes
	return nil
}

// ReadFacts reads what the cluster knows of the nodes in a picture: the roles of those at work, and which of the blamed ones are gone. It leaves
// out what cannot be read.
func ReadFacts(ctx context.Context, c *client.Client, v *render.View) {
	v.Roles, v.Gone = map[string]string{}, nil
	if v.Run.Campaign != nil {
		return
	}
	for i := range v.Working {
		if n, err := c.Node(ctx, v.Run.Cluster, v.Working[i].Node); err == nil {
			v.Roles[n.NodeID] = cmp.Or(n.Role, n.LastRole)
		}
	}
	for _, name := range render.Blamed(*v) {
		if n, err := c.Node(ctx, v.Run.Cluster, name); err == nil && !n.Present && !n.Disabled {
			v.Gone = append(v.Gone, n)
		}
	}
}
