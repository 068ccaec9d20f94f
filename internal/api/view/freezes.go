package view

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/store"
)

// ClusterFreeze is a freeze that is in effect for a cluster.
type ClusterFreeze struct {
	Name    string     `json:"name"`
	Reason  string     `json:"reason,omitempty"`
	UntilTS *time.Time `json:"until_ts,omitempty" doc:"When the freeze ends. Absent if it lasts until it is deleted."`
}

// maxClusterFreezes is the maximum number of freezes that are listed per cluster.
const maxClusterFreezes = 10

// AddFreezes fills in the freezes that are in effect for each cluster.
func (c *Clusters) AddFreezes(ctx context.Context, clusters []Cluster, now time.Time) error {
	stored, _, err := store.Freezes(ctx, c.Store, store.Page{})
	if err != nil {
		return err
	}
	type inEffect struct {
		*choose.Freeze
		until *time.Time
	}
	var freezes []inEffect
	for i := range stored {
		if freeze, until := (choose.Freezes{choose.NewFreeze(stored[i])}).Holding(now); freeze != nil {
			freezes = append(freezes, inEffect{freeze, until})
		}
	}
	never := time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
	slices.SortStableFunc(freezes, func(a, b inEffect) int { return cmp.Or(b.until, &never).Compare(*cmp.Or(a.until, &never)) })
	for i := range clusters {
		cluster := &clusters[i]
		for _, freeze := range freezes {
			if len(cluster.Freezes) < maxClusterFreezes && freeze.IsFor(cluster.ClusterID, cluster.Labels) {
				cluster.Freezes = append(cluster.Freezes, ClusterFreeze{freeze.Name, freeze.Spec.Reason, freeze.until})
			}
		}
	}
	return nil
}
