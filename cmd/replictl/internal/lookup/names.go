// Package lookup resolves names with the server's help. It expands "last" and id prefixes to runs, picks the default cluster, and
// suggests corrections for mistyped names.
package lookup

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/connection"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// Finder looks up names for one invocation.
type Finder struct {
	*connection.Connection
	Typed []string // the words of the command line
}

// Source lists the valid values of an argument or flag. Each value may be followed by a tab and a description.
type Source func(ctx context.Context, f *Finder, c *client.Client, args []string) ([]string, error)

// Fixed returns a source of words that never change.
func Fixed(words ...string) Source {
	return func(context.Context, *Finder, *client.Client, []string) ([]string, error) {
		return slices.Clone(words), nil
	}
}

// namesOf returns the name of each item. It leaves out empty names.
func namesOf[T any](items []T, name func(*T) string) (names []string) {
	for i := range items {
		if name := name(&items[i]); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// listedRuns is the number of recent runs that completion offers.
const listedRuns = 50

// Clusters lists the clusters.
func Clusters(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Clusters(ctx)
	return namesOf(items, func(c *client.Cluster) string { return c.ClusterID }), err
}

// Playbooks lists the playbooks and campaigns.
func Playbooks(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Playbooks(ctx)
	if err == nil {
		builtin, _ := c.BuiltinPlaybooks(ctx) // if this fails, still list the stored playbooks
		items = append(items, builtin...)
	}
	return namesOf(items, func(p *record.Playbook) string { return p.Name }), err
}

// Schedules lists the schedules.
func Schedules(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Schedules(ctx)
	return namesOf(items, func(s *record.Schedule) string { return s.Name }), err
}

// Freezes lists the freezes.
func Freezes(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Freezes(ctx)
	return namesOf(items, func(f *record.Freeze) string { return f.Name }), err
}

// Nodes lists the nodes of the configured cluster. If no cluster is configured and only one exists, it uses that cluster.
func Nodes(ctx context.Context, f *Finder, c *client.Client, _ []string) ([]string, error) {
	cluster := f.Settings.Cluster
	if cluster == "" {
		clusters, err := c.Clusters(ctx)
		if err != nil || len(clusters) != 1 {
			return nil, err
		}
		cluster = clusters[0].ClusterID
	}
	items, err := c.Nodes(ctx, cluster)
	return namesOf(items, func(n *record.Node) string { return n.NodeID + "\t" + string(n.Status) }), err
}

// Runs lists "last" and the newest runs.
func Runs(ctx context.Context, f *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Runs(ctx, client.RunFilter{Cluster: f.Settings.Cluster, Limit: listedRuns})
	found := []string{LastRun}
	for i := range items {
		found = append(found, items[i].ID+"\t"+items[i].Playbook.Name+" on "+items[i].Cluster+", "+string(items[i].State))
	}
	return found, err
}

// RunNodes lists the nodes of the run in the first argument.
func RunNodes(ctx context.Context, f *Finder, c *client.Client, args []string) ([]string, error) {
	return namesInRun(ctx, f, c, args, func(*record.RunNode) bool { return true })
}

// ResolvableNodes lists a run's nodes that "run resolve" accepts.
func ResolvableNodes(ctx context.Context, f *Finder, c *client.Client, args []string) ([]string, error) {
	return namesInRun(ctx, f, c, args, func(n *record.RunNode) bool {
		return n.State == record.NodeUnknown || n.State == record.NodeFailed || n.Unsettled()
	})
}

func namesInRun(ctx context.Context, f *Finder, c *client.Client, args []string, wanted func(*record.RunNode) bool) ([]string, error) {
	id, err := f.RunID(ctx, c, args[0])
	if err != nil {
		return nil, err
	}
	items, err := c.RunNodes(ctx, id, nil, 0)
	found := []string{}
	for i := range items {
		if wanted(&items[i]) {
			found = append(found, items[i].Node+"\t"+string(items[i].State))
		}
	}
	return found, err
}

// Suggested returns a source of values taken from recent runs, such as their reasons or requesters.
func Suggested(values func(record.RunSuggestions) []string) Source {
	return func(ctx context.Context, f *Finder, c *client.Client, _ []string) ([]string, error) {
		suggestions, err := c.RunSuggestions(ctx, f.Settings.Cluster, "")
		return slices.DeleteFunc(values(suggestions), func(value string) bool { return escape.Text(value) != value }), err
	}
}

// Tokens lists the ids of the valid tokens.
func Tokens(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Tokens(ctx)
	found := []string{}
	for i := range items {
		if items[i].Usable(time.Now()) {
			found = append(found, items[i].ID+"\t"+items[i].Name)
		}
	}
	return found, err
}

// Bindings lists the ids of the bindings.
func Bindings(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Bindings(ctx)
	found := []string{}
	for i := range items {
		if items[i].ID != "" {
			found = append(found, items[i].ID+"\t"+render.Who(&items[i])+", "+string(items[i].Role))
		}
	}
	return found, err
}

// Hooks lists the hooks that have pending events.
func Hooks(ctx context.Context, _ *Finder, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Notifications(ctx, "")
	found := namesOf(items, func(d *record.Delivery) string { return d.Hook })
	slices.Sort(found)
	return slices.Compact(found), err
}
