package lookup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// recentRuns is how many runs are read to find the last one.
const recentRuns = 100

// LastRun is the argument that refers to the newest run. If a cluster is configured, only that cluster's runs count.
const LastRun = "last"

// RunID resolves name to a run id. The name may be a full id, a unique prefix of an id, or "last".
func (f *Finder) RunID(ctx context.Context, c *client.Client, name string) (string, error) {
	if uuid.Validate(name) == nil {
		return name, nil
	}
	if name == LastRun {
		return f.lastRunID(ctx, c)
	}
	runs, err := c.Runs(ctx, client.RunFilter{Children: true})
	if refused := new(client.Error); errors.As(err, &refused) && refused.Status == http.StatusBadRequest { // the server is too old to support campaigns
		runs, err = c.Runs(ctx, client.RunFilter{})
	}
	if err != nil {
		return "", err
	}
	found := []string{}
	for i := range runs {
		if runs[i].ID == name {
			return name, nil
		}
		if name != "" && strings.HasPrefix(runs[i].ID, strings.ToLower(name)) {
			found = append(found, runs[i].ID)
		}
	}
	switch len(found) {
	case 0:
		return "", NoRun(fmt.Sprintf("there is no run whose id is or begins with %q", name))
	case 1:
		return found[0], nil
	}
	return "", exit.Usagef("%q matches the ids of %d runs: %s\n  Use a longer prefix.", name, len(found), text.List(found))
}

// CampaignID resolves name to the id of a campaign's run. If "last" resolves to a child run, it returns the child's campaign.
func (f *Finder) CampaignID(ctx context.Context, c *client.Client, name string) (string, error) {
	id, err := f.RunID(ctx, c, name)
	if err != nil || name != LastRun {
		return id, err
	}
	run, err := c.Run(ctx, id)
	if run.Parent != nil {
		id = run.Parent.RunID
	}
	return id, err
}

// lastRunID returns the id of the newest run. If that run is a child, it returns the campaign instead, so that "last" keeps its
// meaning when the campaign starts children. It returns the child if --cluster is given, or the caller may not read the campaign.
func (f *Finder) lastRunID(ctx context.Context, c *client.Client) (string, error) {
	runs, err := f.RunsInSettings(ctx, c, client.RunFilter{Cluster: f.Settings.Cluster, Limit: recentRuns})
	if at := slices.IndexFunc(runs, func(r record.Run) bool { return !r.Hold.IsLinked() }); at > 0 { // nobody has started those
		runs = runs[at:]
	}
	switch {
	case err != nil:
		return "", err
	case len(runs) == 0:
		return "", NoRun("there is no run" + render.OfCluster(f.Settings.Cluster))
	case runs[0].Parent == nil || f.Settings.ClusterGiven:
		return runs[0].ID, nil
	}
	campaign, err := c.Run(ctx, runs[0].Parent.RunID)
	if refused := new(client.Error); errors.As(err, &refused) && (refused.Status == http.StatusNotFound || refused.Status == http.StatusForbidden) {
		return runs[0].ID, nil
	}
	return campaign.ID, err
}

// RunsInSettings lists runs. If the cluster filter comes from a context or the environment, the list includes the campaigns that
// cover that cluster.
func (f *Finder) RunsInSettings(ctx context.Context, c *client.Client, filter client.RunFilter) ([]record.Run, error) {
	runs, err := c.Runs(ctx, filter)
	if err != nil || filter.Cluster == "" || f.Settings.ClusterGiven {
		return runs, err
	}
	cluster := filter.Cluster
	filter.Cluster, filter.Children = "", false
	others, err := c.Runs(ctx, filter)
	runs = append(runs, slices.DeleteFunc(others, func(r record.Run) bool {
		return r.Cluster == cluster || !record.MatchesCluster([]string{r.Cluster}, cluster)
	})...)
	slices.SortStableFunc(runs, func(a, b record.Run) int { return b.CreatedTS.Compare(a.CreatedTS) })
	if filter.Limit > 0 {
		runs = runs[:min(len(runs), filter.Limit)]
	}
	return runs, err
}

// NoRun returns an error like the one that the API sends for an unknown run.
func NoRun(message string) error {
	return &client.Error{Status: http.StatusNotFound, Code: render.NotFound, Message: message}
}
