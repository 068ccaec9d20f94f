package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// warningsOfUpload are what is probably wrong with the documents of an upload, and with what is stored because of them. It reads the schedules and
// the clusters once, however many there are, and tells nothing of what the caller may not see.
func (s *server) warningsOfUpload(ctx context.Context, up *uploaded) (map[playbook.DocumentName]record.Problems, error) {
	warnings := map[playbook.DocumentName]record.Problems{}
	if err := s.brokenSchedules(ctx, up, warnings); err != nil {
		return nil, err
	}
	for name, p := range up.playbooks {
		if _, chosen := p.Document["defaults"]; !chosen && !p.Spec.IsCampaign() && len(p.Spec.Lacks()) > 0 {
			key := playbook.DocumentName{Kind: kindPlaybook, Name: name}
			warnings[key] = append(warnings[key], record.Problem{Code: record.CodeOldDefaults, Message: text.KeptDefaults(name)})
		}
	}
	if len(up.schedules)+len(up.freezes)+len(up.clusters) == 0 {
		return warnings, nil
	}
	known, err := s.clusters(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the clusters: %w", err)
	}
	clusters := playbook.Clusters{Labels: map[string]map[string]string{}}
	if sees := s.sees(ctx); sees != nil {
		clusters.Hidden = func(cluster string) bool { return !sees(cluster, "") }
	}
	for i := range known {
		if known[i].Nodes > 0 {
			clusters.Known = append(clusters.Known, known[i].ClusterID)
		}
		if known[i].Revision > 0 {
			clusters.Labels[known[i].ClusterID] = known[i].Labels
		}
	}
	for _, cluster := range up.clusters {
		clusters.Labels[cluster.Name] = cluster.Labels
	}
	misspelt := clusters.Misspelt(up.clusters)
	for _, cluster := range up.clusters {
		warnings[playbook.DocumentName{Kind: kindCluster, Name: cluster.Name}] = slices.Concat(cluster.Warnings(), misspelt[cluster.Name])
	}
	now := record.Now()
	for _, schedule := range up.schedules {
		warnings[playbook.DocumentName{Kind: kindSchedule, Name: schedule.Name}] = slices.Concat(schedule.Warnings(now), schedule.UnknownCluster(clusters))
	}
	for _, freeze := range up.freezes {
		warnings[playbook.DocumentName{Kind: kindFreeze, Name: freeze.Name}] = slices.Concat(freeze.Warnings(now), freeze.UnknownClusters(clusters))
	}
	return warnings, nil
}

// brokenSchedules adds the warnings of the playbooks: what is wrong with their text, and which stored schedules do not fit them.
func (s *server) brokenSchedules(ctx context.Context, up *uploaded, warnings map[playbook.DocumentName]record.Problems) error {
	if len(up.playbooks) == 0 {
		return nil
	}
	stored, _, err := store.Schedules(ctx, s.Store, store.Page{})
	if err != nil {
		return fmt.Errorf("list the schedules: %w", err)
	}
	sees, starts := s.sees(ctx), map[string][]record.Schedule{}
	for i := range stored {
		spec := &stored[i].Spec
		switch {
		case spec.Revision != 0, up.playbooks[spec.Playbook] == nil, sees != nil && !sees(spec.Cluster, spec.Playbook):
		case slices.ContainsFunc(up.schedules, func(p *playbook.Schedule) bool { return p.Name == stored[i].Name }): // it was checked as it will be
		default:
			starts[spec.Playbook] = append(starts[spec.Playbook], stored[i])
		}
	}
	for name, p := range up.playbooks {
		broken := p.BrokenSchedules(starts[name], func() (*playbook.Spec, int64) {
			latest, err := s.Store.Playbook(ctx, name, 0)
			if err != nil || latest.Digest == revision(p).Digest { // the warning is worth more than its second cure
				return nil, 0
			}
			spec, _ := playbook.Load(latest.Spec)
			return spec, latest.Revision
		})
		warnings[playbook.DocumentName{Kind: kindPlaybook, Name: name}] = slices.Concat(p.Spec.Warnings(), broken)
	}
	return nil
}
