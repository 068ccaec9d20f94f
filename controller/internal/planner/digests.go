package planner

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// digestTimeout is how long a plan waits for the digests of agents.
const digestTimeout = 3 * time.Second

// differences asks the agents of a plan's nodes for the digests of the playbook's actions. It returns a warning for each action
// that differs between nodes. Nodes without a digest are ignored.
func (p *Planner) differences(ctx context.Context, plan *record.Plan, spec *playbook.Spec, known []record.Node) (warnings []record.Error) {
	var kinds []string
	for _, step := range spec.AllSteps {
		if !slices.Contains(kinds, step.Action) && !step.IsWait() && !wire.IsTest(step.Action) && len(kinds) < wire.MaxDigests {
			kinds = append(kinds, step.Action)
		}
	}
	spared := map[string]bool{}
	for _, node := range slices.Concat(plan.LeftOut, plan.Untouched) {
		spared[node] = true
	}
	nodes := slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool {
		return spared[n.NodeID] || !n.Present || n.Status == record.StatusUnreachable
	})
	if len(kinds) == 0 || len(nodes) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, digestTimeout)
	defer cancel()
	answers := p.Fleet.Inventory.AskDigests(ctx, nodes, kinds)
	for _, kind := range kinds {
		for _, part := range record.DigestParts {
			compared := func(node string) (scope, hash string) { return record.Digest(answers[node][kind]).Compared(part) }
			if groups := differingGroups(nodes, compared); groups != nil {
				warnings = append(warnings, record.Error{Code: record.CodeNodesDiffer, Data: record.Document{
					"action": kind, "part": part, "groups": largestGroups(groups), "count": int64(len(groups))}})
				break
			}
		}
	}
	return warnings
}

// differingGroups finds a scope in which nodes have different hashes, and returns those nodes grouped by hash. It returns nil if
// there is no such scope.
func differingGroups(nodes []record.Node, compared func(node string) (scope, hash string)) (differing map[string][]any) {
	scopes := map[string]map[string][]any{}
	for i := range nodes {
		scope, hash := compared(nodes[i].NodeID)
		if hash == "" {
			continue
		}
		if scopes[scope] == nil {
			scopes[scope] = map[string][]any{}
		}
		groups := scopes[scope]
		groups[hash] = append(groups[hash], nodes[i].NodeID)
		if differing == nil && len(groups) > 1 {
			differing = groups
		}
	}
	return differing
}

// largestGroups describes some of the groups of nodes that have the same digest.
func largestGroups(groups map[string][]any) (described []any) {
	digests := slices.SortedFunc(maps.Keys(groups), func(a, b string) int {
		return cmp.Or(len(groups[b])-len(groups[a]), record.CompareIDs(groups[a][0].(string), groups[b][0].(string)))
	})
	for _, digest := range digests[:min(len(digests), start.MaxNamed)] {
		nodes := groups[digest]
		described = append(described, map[string]any{"digest": digest, "nodes": nodes[:min(len(nodes), start.MaxNamed)], "count": int64(len(nodes))})
	}
	return described
}
