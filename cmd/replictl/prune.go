package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// labelled is a stored document that prune may delete.
type labelled struct {
	kind, name string
	revision   int64
	labels     map[string]string
	manifest   func(context.Context) (record.Manifest, error)
	remove     func(context.Context, string) error
}

// prune deletes the documents that have these labels and were not just applied.
func (t *tool) prune(ctx context.Context, c *client.Client, labels map[string]string, items []applied, hidden map[playbook.DocumentName]string) ([]applied, error) {
	stored, err := prunable(ctx, c)
	if err != nil {
		return items, fmt.Errorf("everything in the files is stored, but nothing was deleted: %w", err)
	}
	inFiles := map[playbook.DocumentName]bool{}
	for i := range items {
		inFiles[playbook.DocumentName{Kind: items[i].Kind, Name: items[i].Name}] = true
	}
	for _, document := range stored {
		if inFiles[playbook.DocumentName{Kind: document.kind, Name: document.name}] && !has(document.labels, labels) {
			t.NoteWrapped(fmt.Sprintf("%s %s does not have the labels %s, so --prune will not delete it if you remove it from the files",
				strings.ToLower(document.kind), document.name, render.Labels(labels)))
		}
	}
	for _, document := range toPrune(t, stored, labels, inFiles, hidden) {
		if err := document.remove(ctx, document.name); err != nil {
			return items, usage.WithAdvice(fmt.Errorf("everything in the files is stored, but %s %s was not deleted: %w", strings.ToLower(document.kind), document.name, err), "Run the command again.")
		}
		items = append(items, applied{Applied: client.Applied{Kind: document.kind, Name: document.name}, Deleted: true})
	}
	return items, nil
}

// toPrune returns the stored documents that have these labels and are in none of the files. A document in a hidden file is kept,
// with a note to the user, because it may have been applied from that file.
func toPrune(t *tool, stored []labelled, labels map[string]string, inFiles map[playbook.DocumentName]bool, hidden map[playbook.DocumentName]string) (gone []labelled) {
	for _, document := range stored {
		name := playbook.DocumentName{Kind: document.kind, Name: document.name}
		if inFiles[name] || !has(document.labels, labels) {
			continue
		}
		if path, found := hidden[name]; found {
			kind := strings.ToLower(document.kind)
			t.NoteWrapped(fmt.Sprintf("%s %s is not deleted, because it is in the hidden file %s; rename the file to apply it", kind, document.name, path))
			t.Suggest(render.Suggest("delete it", kind+" delete "+document.name))
			continue
		}
		gone = append(gone, document)
	}
	return gone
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
		all = append(all, labelled{"Schedule", s.Name, s.Revision, s.Labels, manifestOf(s.Manifest()), c.DeleteSchedule})
	}
	for _, f := range freezes {
		all = append(all, labelled{"Freeze", f.Name, f.Revision, f.Labels, manifestOf(f.Manifest()), c.DeleteFreeze})
	}
	for _, cluster := range clusters {
		if cluster.Revision > 0 {
			manifest := func(ctx context.Context) (record.Manifest, error) {
				document, err := c.ClusterDocument(ctx, cluster.ClusterID)
				return document.Manifest(), err
			}
			all = append(all, labelled{"Cluster", cluster.ClusterID, cluster.Revision, cluster.Labels, manifest, c.DeleteCluster})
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

// manifestOf wraps an already loaded manifest for use as labelled.manifest.
func manifestOf(manifest record.Manifest) func(context.Context) (record.Manifest, error) {
	return func(context.Context) (record.Manifest, error) { return manifest, nil }
}
