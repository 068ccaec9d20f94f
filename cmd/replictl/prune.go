package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/playbook"
)

// labelled is a stored document that prune may delete.
type labelled struct {
	kind, name string
	labels     map[string]string
	remove     func(context.Context, string) error
}

// prune deletes the documents that have these labels and were not just applied. It keeps documents in hidden files, because earlier versions applied
// those files.
func (t *tool) prune(ctx context.Context, c *client.Client, labels map[string]string, items []applied, hidden map[playbook.DocumentName]string) ([]applied, error) {
	stored, err := prunable(ctx, c)
	if err != nil {
		return items, fmt.Errorf("everything in the files is stored, but nothing was deleted: %w", err)
	}
	for _, one := range stored {
		matches := has(one.labels, labels)
		if slices.ContainsFunc(items, func(a applied) bool { return a.Kind == one.kind && a.Name == one.name }) {
			if !matches {
				t.NoteWrapped(fmt.Sprintf("%s %s is in the files, but does not have the labels %s: once it is in none, --prune will not delete it",
					strings.ToLower(one.kind), one.name, render.Labels(labels)))
			}
			continue
		}
		if !matches {
			continue
		}
		if path, found := hidden[playbook.DocumentName{Kind: one.kind, Name: one.name}]; found {
			kind := strings.ToLower(one.kind)
			t.NoteWrapped(fmt.Sprintf("%s %s is not deleted, because the hidden file %s has it; rename the file to apply it", kind, one.name, path))
			t.Suggest(render.Suggest("delete it", kind+" delete "+one.name))
			continue
		}
		if err := one.remove(ctx, one.name); err != nil {
			return items, fmt.Errorf("everything in the files is stored, but %s %s was not deleted: run it again: %w", strings.ToLower(one.kind), one.name, err)
		}
		items = append(items, applied{Applied: client.Applied{Kind: one.kind, Name: one.name}, Deleted: true})
	}
	return items, nil
}

// prunable returns all stored documents of the kinds that can be pruned.
func prunable(ctx context.Context, c *client.Client) ([]labelled, error) {
	schedules, err := c.Schedules(ctx)
	if err != nil {
		return nil, err
	}
	freezes, err := c.Freezes(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := c.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	var all []labelled
	for _, s := range schedules {
		all = append(all, labelled{"Schedule", s.Name, s.Labels, c.DeleteSchedule})
	}
	for _, f := range freezes {
		all = append(all, labelled{"Freeze", f.Name, f.Labels, c.DeleteFreeze})
	}
	for _, cluster := range clusters {
		if cluster.Revision > 0 {
			all = append(all, labelled{"Cluster", cluster.ClusterID, cluster.Labels, c.DeleteCluster})
		}
	}
	return all, nil
}

func has(labels, wanted map[string]string) bool {
	for key, value := range wanted {
		if found, given := labels[key]; !given || found != value {
			return false
		}
	}
	return true
}
