package watch

import (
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
