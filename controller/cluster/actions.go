package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// AskActions asks the agents of nodes which actions they know. The result omits nodes whose agents do not support the request, or
// do not respond before ctx ends.
func (v *Inventory) AskActions(ctx context.Context, nodes []record.Node) map[string][]string {
	return askEach(ctx, v, nodes, func(agent wire.Agent) ([]string, bool) {
		info, err := v.Agents.ActionsInfo(ctx, agent)
		return info.Kinds, err == nil && info.Kinds != nil
	})
}

// AskArguments asks agents which arguments the given actions declare, and which secrets they may get. The result is indexed by node,
// and omits nodes that do not respond.
func (v *Inventory) AskArguments(ctx context.Context, nodes []record.Node, kinds []string) map[string]wire.ActionsInfo {
	return askEach(ctx, v, nodes, func(agent wire.Agent) (wire.ActionsInfo, bool) {
		info, err := v.Agents.ActionsInfo(ctx, agent)
		maps.DeleteFunc(info.Args, func(kind string, _ map[string]wire.Argument) bool { return !slices.Contains(kinds, kind) })
		maps.DeleteFunc(info.Secrets, func(kind string, _ []string) bool { return !slices.Contains(kinds, kind) })
		return wire.ActionsInfo{Args: info.Args, Secrets: info.Secrets}, err == nil
	})
}

// AskDigests asks agents for the digests of the given actions. The result is indexed by node and action. It omits nodes that do
// not respond.
func (v *Inventory) AskDigests(ctx context.Context, nodes []record.Node, kinds []string) map[string]map[string]wire.Digest {
	return askEach(ctx, v, nodes, func(agent wire.Agent) (map[string]wire.Digest, bool) {
		info, err := v.Agents.DigestsInfo(ctx, agent, kinds)
		digests := map[string]wire.Digest{} // an agent may return digests that were not requested
		for _, kind := range kinds {
			digests[kind] = wire.Digest(record.Digest(info.Digests[kind]).Storable())
		}
		return digests, err == nil
	})
}

// AskRestarts asks agents what a restart would do to their servers, given the unpredicted changes that were observed on other nodes. All
// nodes must belong to one cluster. The nodes in inPlace, which may be nil, get no hand-over. The result omits nodes that do not respond.
func (v *Inventory) AskRestarts(ctx context.Context, nodes []record.Node, inPlace map[string]bool) map[string]*record.StartReport {
	repeatable := map[string][]record.UnpredictedChange{}
	if len(nodes) > 0 {
		shown := record.UnpredictedIn(v.Known(nodes[0].ClusterID))
		for i := range nodes {
			repeatable[nodes[i].NodeID] = nodes[i].Repeatable(shown)
		}
	}
	return askEach(ctx, v, nodes, func(agent wire.Agent) (*record.StartReport, bool) {
		ask := v.Agents.RestartInfoAfter
		if inPlace[agent.Node] {
			ask = v.Agents.RestartInfoInPlace
		}
		report, err := ask(ctx, agent, repeatable[agent.Node])
		return report.Storable(), err == nil
	})
}

// AskSeries asks agents whether their servers can be upgraded between two release series. It omits nodes that do not respond.
func (v *Inventory) AskSeries(ctx context.Context, nodes []record.Node, from, to string) map[string]record.SeriesCheck {
	return askEach(ctx, v, nodes, func(agent wire.Agent) (record.SeriesCheck, bool) {
		check, err := v.Agents.SeriesInfo(ctx, agent, from, to)
		return check.Storable(), err == nil
	})
}

// AskSettings asks agents for the settings of their servers. It omits nodes that do not respond.
func (v *Inventory) AskSettings(ctx context.Context, nodes []record.Node) map[string]record.Settings {
	return askEach(ctx, v, nodes, func(agent wire.Agent) (record.Settings, bool) {
		settings, err := v.Agents.SettingsInfo(ctx, agent)
		return settings.Bounded(), err == nil
	})
}

// AcceptMissedWrites tells a node's agent that a person accepts its data, if the node lacks writes or is a stranger. It reports whether it was.
func (v *Inventory) AcceptMissedWrites(ctx context.Context, key record.NodeKey) (bool, error) {
	for _, n := range v.Known(key.Cluster) {
		if n.NodeID == key.Node && slices.ContainsFunc(n.StatusReasons(), record.NodeReason.EndsByAcceptance) {
			return v.Agents.AcceptMissedWrites(ctx, agentOf(&n))
		}
	}
	return false, nil
}

// askEach sends a request to the agent of each node, and returns the responses by node.
func askEach[T any](ctx context.Context, v *Inventory, nodes []record.Node, ask func(wire.Agent) (answer T, ok bool)) map[string]T {
	var mu sync.Mutex
	answers := map[string]T{}
	var group sync.WaitGroup
	group.Add(len(nodes))
	for _, n := range nodes {
		v.limiter.Do(ctx, n.ClusterID, func() {
			defer group.Done()
			if answer, ok := ask(agentOf(&n)); ok {
				mu.Lock()
				answers[n.NodeID] = answer
				mu.Unlock()
			}
		}, group.Done)
	}
	group.Wait()
	return answers
}
