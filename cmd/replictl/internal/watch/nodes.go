package watch

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
)

// ReadNodes loads a campaign's running clusters, the nodes with problems, and the resolved nodes into v.
func ReadNodes(ctx context.Context, c *client.Client, v *render.View) error {
	v.Open = nil
	if v.Run.Campaign != nil && v.Run.Counts[record.NodeRunning] > 0 {
		var err error
		if v.Open, err = c.RunNodes(ctx, v.Run.ID, []string{string(record.NodeRunning)}, render.MaxProblemNodes); err != nil {
			return err
		}
	}
	v.ProblemNodes = nil
	cancelled := slices.Index(record.UnwellStates, record.NodeCancelled)
	for _, states := range [][]record.NodeState{record.UnwellStates[:cancelled], {record.NodeCancelled}, record.UnwellStates[cancelled+1:]} {
		names := []string{}
		for _, state := range states {
			if v.Run.Counts[state] > 0 {
				names = append(names, string(state))
			}
		}
		left := render.MaxProblemNodes - len(v.ProblemNodes)
		if len(names) == 0 || left == 0 {
			continue
		}
		nodes, err := c.RunNodes(ctx, v.Run.ID, names, left)
		if err != nil {
			return err
		}
		slices.SortFunc(nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
		v.ProblemNodes = append(v.ProblemNodes, nodes...)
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
	for _, one := range named[:min(len(named), render.MaxProblemNodes)] {
		name := render.Field(one, "node")
		if name == "" || slices.ContainsFunc(v.ProblemNodes, func(n record.RunNode) bool { return n.Node == name }) {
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

// ReadWork loads a sample of the RUNNING nodes into v.Working.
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

// ReadFacts loads the roles of the running nodes into v.Roles. It also fills v.Gone with the failed or blocking nodes whose agent
// is gone, and v.Down with the cancelled nodes that are not healthy. It skips nodes that cannot be read.
func ReadFacts(ctx context.Context, c *client.Client, v *render.View) {
	v.Roles, v.Gone, v.Down = map[string]string{}, nil, map[string]record.Node{}
	if v.Run.Campaign != nil {
		return
	}
	for i := range v.Working {
		if n, err := c.Node(ctx, v.Run.Cluster, v.Working[i].Node); err == nil {
			v.Roles[n.NodeID] = n.Role
			if n.Role == "" && n.LastRole != "" {
				v.Roles[n.NodeID] = "was " + n.LastRole
			}
		}
	}
	for i := range v.ProblemNodes {
		if one := &v.ProblemNodes[i]; one.State == record.NodeCancelled {
			if n, err := c.Node(ctx, v.Run.Cluster, one.Node); err == nil && n.Status != record.StatusHealthy {
				v.Down[one.Node] = n
			}
		}
	}
	for _, name := range render.Blamed(*v) {
		if n, err := c.Node(ctx, v.Run.Cluster, name); err == nil && !n.Present && !n.Disabled {
			v.Gone = append(v.Gone, n)
		}
	}
}
