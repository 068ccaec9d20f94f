package store

import (
	"context"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Holds returns the holds that occupy a node: granted holds, and released holds that have not ended yet. An empty cluster means all
// clusters.
func Holds(ctx context.Context, s Store, cluster string) (map[record.NodeKey]*record.Hold, error) {
	holds := map[record.NodeKey]*record.Hold{}
	for page := (Page{Limit: 1000}); ; {
		open, next, err := s.Runs(ctx, RunFilter{Cluster: cluster, Playbook: record.HoldPlaybook, States: []record.RunState{record.RunRunning}}, page)
		if err != nil {
			return nil, fmt.Errorf("read the holds: %w", err)
		}
		for i := range open {
			if h := open[i].Hold; h != nil && !h.Is(record.HoldWaiting) {
				holds[record.NodeKey{Cluster: h.Cluster, Node: h.Node}] = h
			}
		}
		page.Cursor = next
		if next == "" {
			return holds, nil
		}
	}
}
