package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// lastRun names the newest run, of the cluster in the settings if there is one.
const lastRun = "last"

// runID is the id of the run that a person names: by its id, a unique beginning of one, or last.
func (t *tool) runID(ctx context.Context, c *client.Client, name string) (string, error) {
	if uuid.Validate(name) == nil {
		return name, nil
	}
	if name == lastRun {
		return t.lastRunID(ctx, c)
	}
	runs, err := c.Runs(ctx, client.RunFilter{Children: true})
	if refused := new(client.Error); errors.As(err, &refused) && refused.Status == http.StatusBadRequest { // a version without campaigns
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
		return "", noRun(fmt.Sprintf("there is no run whose id is or begins with %q", name))
	case 1:
		return found[0], nil
	}
	return "", usagef("%q is the beginning of the ids of %d runs: %s; write more of the one that you mean", name, len(found), list(found))
}

// campaignID is runID where a campaign is meant: last is never a child.
func (t *tool) campaignID(ctx context.Context, c *client.Client, name string) (string, error) {
	id, err := t.runID(ctx, c, name)
	if err != nil || name != lastRun {
		return id, err
	}
	run, err := c.Run(ctx, id)
	if run.Parent != nil {
		id = run.Parent.RunID
	}
	return id, err
}

// recentRuns is how many runs are searched for the newest.
const recentRuns = 100

// lastRunID returns the newest run. Without --cluster, a child stands for its campaign if the caller may read that: otherwise
// last would change its meaning a moment after the start of a campaign.
func (t *tool) lastRunID(ctx context.Context, c *client.Client) (string, error) {
	runs, err := t.runsInSettings(ctx, c, client.RunFilter{Cluster: t.settings.cluster, Limit: recentRuns})
	switch {
	case err != nil:
		return "", err
	case len(runs) == 0:
		return "", noRun("there is no run" + ofCluster(t.settings.cluster))
	case runs[0].Parent == nil || t.settings.clusterGiven:
		return runs[0].ID, nil
	}
	campaign, err := c.Run(ctx, runs[0].Parent.RunID)
	if refused := new(client.Error); errors.As(err, &refused) && (refused.Status == http.StatusNotFound || refused.Status == http.StatusForbidden) {
		return runs[0].ID, nil
	}
	return campaign.ID, err
}

// runsInSettings lists runs. If their cluster comes from a context or the environment, it adds the campaigns that cover it.
func (t *tool) runsInSettings(ctx context.Context, c *client.Client, filter client.RunFilter) ([]record.Run, error) {
	runs, err := c.Runs(ctx, filter)
	if err != nil || filter.Cluster == "" || t.settings.clusterGiven {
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

func ofCluster(cluster string) string {
	if cluster == "" {
		return ""
	}
	return " of cluster " + cluster
}

func noRun(message string) error {
	return &client.Error{Status: http.StatusNotFound, Code: notFound, Message: message}
}

// withRun calls do with a client and the id of the run that a person names.
func (t *tool) withRun(ctx context.Context, name string, do func(c *client.Client, runID string) error) error {
	c, err := t.client()
	if err != nil {
		return err
	}
	id, err := t.runID(ctx, c, name)
	if err != nil {
		return err
	}
	return do(c, id)
}

// openStates are the states of runs that have not ended.
func openStates() []string {
	states := []string{}
	for _, state := range record.RunStates {
		if !state.Final() {
			states = append(states, string(state))
		}
	}
	return states
}
