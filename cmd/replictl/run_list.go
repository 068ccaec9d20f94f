package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runList() *cobra.Command {
	filter := client.RunFilter{}
	var since, until string
	cmd := &cobra.Command{Use: "list", Short: "List runs, newest first", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if filter.Limit < 0 {
				return errNegativeLimit
			}
			if err := setPeriod(&filter, since, until, time.Now()); err != nil {
				return err
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			if filter.Campaign == "" || t.settings.clusterGiven {
				filter.Cluster = t.settings.cluster
			}
			if filter.Campaign != "" {
				if filter.Campaign, err = t.campaignID(cmd.Context(), c, filter.Campaign); err != nil {
					return err
				}
			}
			limit := filter.Limit
			if t.format != "table" && !cmd.Flags().Changed("limit") {
				limit = 0 // a program would take what was cut for all
			}
			filter.States, filter.Limit = upper(filter.States), oneMore(limit)
			items, err := t.runsInSettings(cmd.Context(), c, filter)
			if err == nil && len(items) == 0 && filter.Cluster != "" && !record.IsPattern(filter.Cluster) {
				_, err = c.Nodes(cmd.Context(), filter.Cluster) // a cluster that is not known is an error, as for node list
			}
			if err != nil {
				return err
			}
			if len(items) == 0 && filter.Playbook != "" {
				if hint := nameHint(filter.Playbook, t.existing(cmd.Context(), playbookNames)); hint != "" {
					t.note("there is no playbook %q%s", filter.Playbook, hint)
				}
			}
			items = cutList(t, items, limit, "runs")
			as := table{columns: "RUN\tPLAYBOOK\tREV\tCLUSTER\tSTATE\tNODES\tCREATED\tENDED", runs: true, spare: []string{"ENDED", "REV", "CREATED"}}
			family := slices.ContainsFunc(items, func(r record.Run) bool { return r.Campaign != nil || r.Parent != nil })
			if family {
				as.columns, as.text = as.columns+"\tCAMPAIGN", "CAMPAIGN"
			}
			searched := filter.RequestedBy+filter.Reason+filter.Search != ""
			if searched { // show what has matched
				as.columns, as.text = as.columns+"\tBY\tREASON", "REASON"
			}
			return t.list(items, as, len(items), func(i int) []string {
				r := items[i]
				row := []string{r.ID, r.Playbook.Name, strconv.FormatInt(r.Playbook.Revision, 10), r.Cluster, string(r.State),
					counts(r.Counts), when(&r.CreatedTS), when(r.EndTS)}
				if family {
					row = append(row, familyText(&r))
				}
				if searched {
					row = append(row, dash(r.RequestedBy), dash(oneLine(r.Reason)))
				}
				return row
			})
		}}
	cmd.Flags().StringP("cluster", "c", "", "only runs on this `cluster`")
	cmd.Flags().StringVar(&filter.Playbook, "playbook", "", "only runs of this `playbook`")
	cmd.Flags().StringSliceVar(&filter.States, "state", nil, "only runs in these `states`, separated by commas")
	cmd.Flags().BoolVar(&filter.Children, "children", false, "also list the runs that campaigns have started; a cluster implies it")
	cmd.Flags().StringVar(&filter.Campaign, "campaign", "", "only the runs that this `run` of a campaign has started")
	cmd.Flags().IntVar(&filter.Limit, "limit", 100, "the maximum `number` of runs to list; 0 lists all, as -o json and -o yaml do")
	cmd.Flags().StringVar(&since, "since", "", "only runs created at this `time` or later: 7d, 12h, today, yesterday, 2026-12-24 or '2026-12-24 03:00'")
	cmd.Flags().StringVar(&until, "until", "", "only runs created before this `time`, written as for --since")
	cmd.Flags().StringVar(&filter.RequestedBy, "requested-by", "", "only runs requested by somebody whose name contains this `text`")
	cmd.Flags().StringVar(&filter.Reason, "reason", "", "only runs whose reason contains this `text`")
	cmd.Flags().StringVar(&filter.Search, "search", "", "only runs with each of these `words` in their playbook, cluster, reason or requester")
	periods := fixed("today", "yesterday", "7d", "30d")
	for flag, source := range map[string]names{"since": periods, "until": periods,
		"requested-by": suggested(func(s record.RunSuggestions) []string { return s.RequestedBy }),
		"reason":       suggested(func(s record.RunSuggestions) []string { return s.Reasons }),
	} {
		err := cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			return t.complete(cmd, args, source)
		})
		if err != nil {
			panic(err) // a mistake in this package
		}
	}
	return t.completing(cmd)
}

// setPeriod reads --since and --until, in the time zone of now.
func setPeriod(filter *client.RunFilter, since, until string, now time.Time) (err error) {
	if since != "" {
		if filter.Since, err = calendar.ParsePast(since, now); err != nil {
			return usagef("--since: %q %w", since, err)
		}
	}
	if until != "" {
		if filter.Until, err = calendar.ParsePast(until, now); err != nil {
			return usagef("--until: %q %w", until, err)
		}
		if !filter.Since.Before(filter.Until) {
			return usagef("--since must be before --until")
		}
	}
	return nil
}

// suggested completes values that the newest runs have.
func suggested(values func(record.RunSuggestions) []string) names {
	return func(ctx context.Context, t *tool, c *client.Client, _ []string) ([]string, error) {
		suggestions, err := c.RunSuggestions(ctx, t.settings.cluster, "")
		return slices.DeleteFunc(values(suggestions), func(value string) bool { return escaped(value) != value }), err
	}
}

// familyText says whose child a run is, or that it is a campaign.
func familyText(run *record.Run) string {
	switch {
	case run.Parent != nil:
		return "child of " + run.Parent.Campaign + ", stage " + run.Parent.Stage
	case run.Campaign == nil:
		return "-"
	case run.Campaign.AttentionTotal > 0:
		return "a person is needed in " + number(run.Campaign.AttentionTotal, "cluster", "s")
	}
	return "yes; it counts clusters"
}

// errNegativeLimit rejects a --limit that is no number of items.
var errNegativeLimit = usagef("--limit cannot be negative; 0 lists all")

// upper is the names of states as they are written, however they were typed.
func upper(states []string) []string {
	all := make([]string, len(states))
	for i, state := range states {
		all[i] = strings.ToUpper(state)
	}
	return all
}

// oneMore is the limit that finds out whether there are more items than limit; 0 is no limit.
func oneMore(limit int) int {
	if limit == 0 {
		return 0
	}
	return limit + 1
}

// cutList is items without those above limit. It says that there are more.
func cutList[T any](t *tool, items []T, limit int, what string) []T {
	if limit == 0 || len(items) <= limit {
		return items
	}
	t.note("replictl: there are more %s than the %d that are listed; --limit 0 lists all", what, limit)
	return items[:limit]
}
