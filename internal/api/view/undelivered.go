package view

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Unheard returns the messages about findings, outages and schedules that hooks have yet to take, the oldest first. They belong to no run.
// The function sees selects the clusters and playbooks.
func Unheard(ctx context.Context, s store.Store, sees func(cluster, playbook string) bool) (unheard []record.Delivery, err error) {
	conditions, err := store.Conditions(ctx, s, "")
	if err != nil {
		return nil, err
	}
	for _, c := range conditions {
		for i := range c.Announcements {
			if sees(c.Cluster, "") {
				unheard = append(unheard, c.Announcements[i].Unheard(c.Cluster)...)
			}
		}
	}
	schedules, _, err := store.Schedules(ctx, s, store.Page{})
	if err != nil {
		return nil, err
	}
	for _, schedule := range schedules {
		for _, result := range schedule.Results {
			for _, hook := range result.Untold {
				if spec := &schedule.Spec; sees(spec.Cluster, spec.Playbook) {
					unheard = append(unheard, record.Delivery{Hook: hook, Cluster: spec.Cluster, Playbook: spec.Playbook, Until: 1, SinceTS: result.TS,
						About: string(record.EventScheduleNotStarted) + " " + schedule.Name})
				}
			}
		}
	}
	slices.SortFunc(unheard, func(a, b record.Delivery) int {
		return cmp.Or(a.SinceTS.Compare(b.SinceTS), strings.Compare(a.Cluster, b.Cluster), strings.Compare(a.About, b.About), strings.Compare(a.Hook, b.Hook))
	})
	return unheard, nil
}
