package lookup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

const (
	// clustersTimeout is how long a command waits for the list of clusters.
	clustersTimeout = 5 * time.Second
	// maxOffered limits the suggestions for a missing --cluster flag. Up to this many clusters each get a suggested command.
	maxOffered = 5
)

// ClusterFor returns the cluster that a command works on. If no cluster is configured and the caller can see only one, it returns
// that cluster. The argument "name" is the playbook or campaign to start, or "". A campaign covers all clusters unless --cluster
// is given.
func (f *Finder) ClusterFor(ctx context.Context, name string) (string, error) {
	if f.Settings.Cluster != "" && (name == "" || f.Settings.ClusterGiven) {
		return f.Settings.Cluster, nil
	}
	missing := errors.New("the cluster is missing\n  Give it with --cluster, RCTL_CLUSTER or a context (see replictl cluster list)")
	c, err := f.Client()
	if err != nil {
		return "", err
	}
	if f.Settings.Cluster != "" {
		if campaign, err := f.isCampaign(ctx, c, name); err != nil || campaign {
			return record.AllClusters, err
		}
		return f.Settings.Cluster, nil
	}
	asking, cancel := context.WithTimeout(ctx, clustersTimeout)
	defer cancel()
	campaign := false
	found, err := c.Clusters(asking)
	if err == nil {
		campaign, err = f.isCampaign(asking, c, name)
	}
	found = slices.DeleteFunc(found, func(c client.Cluster) bool { return c.Nodes == 0 })
	var refused *client.Error
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.As(err, &refused) && !errors.Is(err, client.ErrNoServer):
		return "", AsStart(ctx, c, record.RunRequest{Playbook: name}, err)
	case err != nil:
		return "", exit.Usagef("the clusters could not be read from %s: %w\nCheck that replicore is running at that address.\n%w",
			text.List(f.Settings.Servers), err, missing)
	case campaign:
		return record.AllClusters, nil
	case len(found) == 0:
		return "", &exit.Status{Code: exit.Usage, Err: missing}
	case len(found) > 1:
		names := namesOf(found, func(c *client.Cluster) string { return c.ClusterID })
		slices.Sort(names)
		return "", &exit.Status{Code: exit.Usage, Err: errors.New("the cluster is missing\n  Choose one of " + text.List(names)), Next: f.withCluster(names)}
	}
	f.Settings.Cluster = found[0].ClusterID
	f.Console.Note("using cluster %s, the only one", f.Settings.Cluster)
	return f.Settings.Cluster, nil
}

// AsStart replaces the refusal of a read that prepares a start with the refusal of the start itself, because a role that may only read
// would not help. It asks for a plan, which needs the same right and starts nothing. Any other error is returned unchanged.
func AsStart(ctx context.Context, c *client.Client, start record.RunRequest, err error) error {
	if start.Playbook == "" || !isForbidden(err) {
		return err
	}
	if _, refused := c.Plan(ctx, start); isForbidden(refused) {
		return refused
	}
	return err
}

func isForbidden(err error) bool {
	refused, answered := errors.AsType[*client.Error](err)
	return answered && refused.Code == "forbidden"
}

// isCampaign reports whether the name refers to a campaign. The name may be empty. It ignores "not found" and "forbidden" errors,
// because the start request will report them.
func (f *Finder) isCampaign(ctx context.Context, c *client.Client, name string) (bool, error) {
	if name == "" {
		return false, nil
	}
	found, err := c.Playbook(ctx, name, 0)
	if refused := new(client.Error); errors.As(err, &refused) && refused.Code == render.NotFound || isForbidden(err) {
		return false, nil
	}
	return record.IsCampaign(found.Spec), err
}

// withCluster suggests the user's command line once per cluster, with --cluster added. If there are many clusters, it suggests a
// single line with a placeholder.
func (f *Finder) withCluster(names []string) []render.Suggestion {
	typed := escape.Shell(f.Typed...)
	if len(names) > maxOffered {
		return []render.Suggestion{render.Suggest("choose one", typed+" --cluster CLUSTER")}
	}
	next := make([]render.Suggestion, len(names))
	for i, name := range names {
		next[i] = render.Suggest("choose "+name, typed+" --cluster "+escape.Shell(name))
	}
	return next
}
