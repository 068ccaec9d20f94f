package main

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runList() *cobra.Command {
	filter := client.RunFilter{}
	var since, until string
	cmd := &cobra.Command{Use: "list", Short: "List runs, newest first", Args: usage.Needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if filter.Limit < 0 {
				return errNegativeLimit
			}
			if err := setPeriod(&filter, since, until, time.Now()); err != nil {
				return err
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			if filter.Campaign == "" || t.settings.ClusterGiven {
				filter.Cluster = t.settings.Cluster
			}
			if filter.Campaign != "" {
				if filter.Campaign, err = t.find.CampaignID(cmd.Context(), c, filter.Campaign); err != nil {
					return err
				}
			}
			limit := t.limitOf(cmd, filter.Limit)
			filter.States, filter.Limit = upper(filter.States), oneMore(limit)
			items, err := t.find.RunsInSettings(cmd.Context(), c, filter)
			if err == nil && len(items) == 0 && filter.Cluster != "" && !record.IsPattern(filter.Cluster) {
				_, err = c.Nodes(cmd.Context(), filter.Cluster) // an unknown cluster is an error, as for "node list"
			}
			if err != nil {
				return err
			}
			if len(items) == 0 && filter.Playbook != "" {
				if hint := usage.NameHint(filter.Playbook, t.find.Existing(cmd.Context(), lookup.Playbooks)); hint != "" {
					t.Note("there is no playbook %q%s", filter.Playbook, hint)
				}
			}
			searched := filter.RequestedBy+filter.Reason+filter.Search != ""
			items = cutList(t, items, limit, "runs")
			if t.ForPeople() && !t.OnlyNames() {
				for _, line := range render.ListOutages(items, t.Now()) { // on stderr, because scripts parse the table
					t.NoteWrapped(line)
				}
			}
			return t.List(items, render.Runs(items, searched))
		}}
	cmd.Flags().StringP("cluster", "c", "", "only runs on this `cluster`")
	allClustersFlag(cmd)
	cmd.Flags().StringVar(&filter.Playbook, "playbook", "", "only runs of this `playbook`")
	cmd.Flags().StringSliceVar(&filter.States, "state", nil, "only runs in these `states`, separated by commas")
	cmd.Flags().BoolVar(&filter.Children, "children", false, "also list the child runs of campaigns; always on if a cluster is selected")
	cmd.Flags().StringVar(&filter.Campaign, "campaign", "", "only the children of this campaign `run`")
	cmd.Flags().IntVar(&filter.Limit, "limit", 100, "the maximum `number` of runs to list; 0 lists all, and is the default with -o json or -o yaml")
	cmd.Flags().StringVar(&since, "since", "", "only runs created at this `time` or later: 7d, 12h, today, yesterday, 2026-12-24 or '2026-12-24 03:00'")
	cmd.Flags().StringVar(&until, "until", "", "only runs created before this `time`, written as for --since")
	cmd.Flags().StringVar(&filter.RequestedBy, "requested-by", "", "only runs requested by somebody whose name contains this `text`")
	cmd.Flags().StringVar(&filter.Reason, "reason", "", "only runs whose reason contains this `text`")
	cmd.Flags().StringVar(&filter.Search, "search", "", "only runs with each of these `words` in their playbook, cluster, reason or requester")
	periods := lookup.Fixed("today", "yesterday", "7d", "30d")
	t.complete.Flag(cmd, "since", periods)
	t.complete.Flag(cmd, "until", periods)
	t.complete.Flag(cmd, "requested-by", lookup.Suggested(func(s record.RunSuggestions) []string { return s.RequestedBy }))
	t.complete.Flag(cmd, "reason", lookup.Suggested(func(s record.RunSuggestions) []string { return s.Reasons }))
	return t.complete.Args(cmd)
}

// setPeriod parses --since and --until in the time zone now.Location().
func setPeriod(filter *client.RunFilter, since, until string, now time.Time) (err error) {
	if since != "" {
		if filter.Since, err = calendar.ParsePast(since, now); err != nil {
			return exit.Usagef("--since: %q %w", since, err)
		}
	}
	if until != "" {
		if filter.Until, err = calendar.ParsePast(until, now); err != nil {
			return exit.Usagef("--until: %q %w", until, err)
		}
		if !filter.Since.Before(filter.Until) {
			return exit.Usagef("--since must be before --until")
		}
	}
	return nil
}

// upper returns the names of states in upper case.
func upper(states []string) []string {
	all := make([]string, len(states))
	for i, state := range states {
		all[i] = strings.ToUpper(state)
	}
	return all
}
