package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/playbook"
)

// applied is the result for one document of apply.
type applied struct {
	client.Applied
	Deleted bool `json:"deleted,omitempty"`
}

func (a *applied) result() string {
	switch {
	case a.Deleted:
		return "deleted"
	case a.Created:
		return "created"
	}
	return "unchanged"
}

// labelled is a stored document that prune may delete.
type labelled struct {
	kind, name string
	labels     map[string]string
	remove     func(context.Context, string) error
}

// inHidden returns the paths of hidden files by the documents in them. Hidden files that cannot be read are not the user's documents.
func inHidden(paths []string) map[playbook.DocumentName]string {
	found := map[playbook.DocumentName]string{}
	for _, path := range paths {
		var one fileSet
		if one.addFile(path) != nil {
			continue
		}
		parsed, err := playbook.ParseDocuments(path, one.files[0].Data)
		if err != nil {
			continue
		}
		for _, s := range parsed.Schedules {
			found[playbook.DocumentName{Kind: "Schedule", Name: s.Name}] = path
		}
		for _, f := range parsed.Freezes {
			found[playbook.DocumentName{Kind: "Freeze", Name: f.Name}] = path
		}
		for _, c := range parsed.Clusters {
			found[playbook.DocumentName{Kind: "Cluster", Name: c.Name}] = path
		}
	}
	return found
}

// prune deletes the documents with these labels that are not among those that were applied. It keeps those in hidden files, which
// earlier versions applied.
func (t *tool) prune(ctx context.Context, c *client.Client, labels map[string]string, items []applied, hidden map[playbook.DocumentName]string) ([]applied, error) {
	stored, err := pruned(ctx, c)
	if err != nil {
		return items, fmt.Errorf("everything in the files is stored, but nothing was deleted: %w", err)
	}
	for _, one := range stored {
		matches := has(one.labels, labels)
		if slices.ContainsFunc(items, func(a applied) bool { return a.Kind == one.kind && a.Name == one.name }) {
			if !matches {
				t.noteWrapped(fmt.Sprintf("%s %s is in the files, but does not have the labels %s: once it is in none, --prune will not delete it",
					strings.ToLower(one.kind), one.name, labelsText(labels)))
			}
			continue
		}
		if !matches {
			continue
		}
		if path, found := hidden[playbook.DocumentName{Kind: one.kind, Name: one.name}]; found {
			kind := strings.ToLower(one.kind)
			t.noteWrapped(fmt.Sprintf("%s %s is not deleted, because the hidden file %s has it; rename the file to apply it", kind, one.name, path))
			t.suggest([]suggestion{{"delete it", kind + " delete " + one.name}})
			continue
		}
		if err := one.remove(ctx, one.name); err != nil {
			return items, fmt.Errorf("everything in the files is stored, but %s %s was not deleted: run it again: %w", strings.ToLower(one.kind), one.name, err)
		}
		items = append(items, applied{Applied: client.Applied{Kind: one.kind, Name: one.name}, Deleted: true})
	}
	return items, nil
}

// pruned are all documents that act by themselves.
func pruned(ctx context.Context, c *client.Client) ([]labelled, error) {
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

func labelsText(labels map[string]string) string {
	var all []string
	for key, value := range labels {
		all = append(all, key+"="+value)
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}
