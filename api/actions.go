package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// actionsLife is how long a replica remembers which actions nodes know. To find out, it reads every node.
	actionsLife = 15 * time.Second
	// actionsPage is how many nodes it reads at a time.
	actionsPage = 2000
	// maxActions bounds the actions of a cluster, and those of an answer. Agents choose their names.
	maxActions = 1000
)

// KnownAction is an action that agents report.
type KnownAction struct {
	Action   string `json:"action"`
	Nodes    int    `json:"nodes" doc:"How many nodes know it."`
	Clusters int    `json:"clusters" doc:"In how many clusters they are."`
}

// actionCounts says by cluster and action how many nodes know it.
type actionCounts map[string]map[string]int

// actionIndex remembers the latest counts.
type actionIndex struct {
	mu     sync.Mutex // held while the nodes are read, so that one request reads them for all
	counts actionCounts
	read   time.Time
}

// get returns counts that are at most actionsLife old. Callers must not change them.
func (x *actionIndex) get(ctx context.Context, from store.Store) (actionCounts, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.counts) > 0 && time.Since(x.read) < actionsLife {
		return x.counts, nil
	}
	counts := actionCounts{}
	for page := (store.Page{Limit: actionsPage}); ; {
		nodes, next, err := from.Nodes(ctx, "", page)
		if err != nil {
			return nil, fmt.Errorf("list the nodes: %w", err)
		}
		for i := range nodes {
			counts.add(&nodes[i])
		}
		if page.Cursor = next; next == "" {
			x.counts, x.read = counts, time.Now()
			return counts, nil
		}
	}
}

func (c actionCounts) add(node *record.Node) {
	for _, action := range record.ActionKinds(node.Kinds) {
		if c[node.ClusterID] == nil {
			c[node.ClusterID] = map[string]int{}
		}
		if known := c[node.ClusterID]; known[action] > 0 || len(known) < maxActions {
			known[action]++
		}
	}
}

func (s *server) listActions(ctx context.Context, _ *struct{}) (*listOutput[KnownAction], error) {
	counts, err := s.actions.get(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	sees, known := s.sees(ctx), map[string]KnownAction{}
	for cluster, actions := range counts {
		if sees != nil && !sees(cluster, "") {
			continue
		}
		for action, nodes := range actions {
			known[action] = KnownAction{action, known[action].Nodes + nodes, known[action].Clusters + 1}
		}
	}
	var items []KnownAction
	for _, action := range slices.Sorted(maps.Keys(known))[:min(len(known), maxActions)] {
		items = append(items, known[action])
	}
	return list(items, "", nil)
}
