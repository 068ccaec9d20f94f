package main

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runList() *cobra.Command {
	filter := client.RunFilter{}
	cmd := &cobra.Command{Use: "list", Short: "List runs, newest first", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if filter.Limit < 0 {
				return errNegativeLimit
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			if filter.Campaign == "" || t.settings.clusterGiven {
				filter.Cluster = t.settings.cluster
			}
			if filter.Campaign != "" {
				if filter.Campaign, err = t.runID(cmd.Context(), c, filter.Campaign); err != nil {
					return err
				}
			}
			limit := filter.Limit
			if t.format != "table" && !cmd.Flags().Changed("limit") {
				limit = 0 // a program would take what was cut for all
			}
			items, err := t.runsInSettings(cmd.Context(), c, client.RunFilter{Cluster: filter.Cluster, Playbook: filter.Playbook, States: upper(filter.States),
				Children: filter.Children, Campaign: filter.Campaign, Limit: oneMore(limit)})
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
			if slices.ContainsFunc(items, func(r record.Run) bool { return r.Campaign != nil || r.Parent != nil }) {
				as.columns, as.text = as.columns+"\tCAMPAIGN", "CAMPAIGN"
			}
			return t.list(items, as, len(items), func(i int) []string {
				r := items[i]
				return []string{r.ID, r.Playbook.Name, strconv.FormatInt(r.Playbook.Revision, 10), r.Cluster, string(r.State),
					counts(r.Counts), when(&r.CreatedTS), when(r.EndTS), familyText(&r)}[:strings.Count(as.columns, "\t")+1]
			})
		}}
	cmd.Flags().StringP("cluster", "c", "", "only runs on this `cluster`")
	cmd.Flags().StringVar(&filter.Playbook, "playbook", "", "only runs of this `playbook`")
	cmd.Flags().StringSliceVar(&filter.States, "state", nil, "only runs in these `states`, separated by commas")
	cmd.Flags().BoolVar(&filter.Children, "children", false, "also list the runs that campaigns have started; a cluster implies it")
	cmd.Flags().StringVar(&filter.Campaign, "campaign", "", "only the runs that this `run` of a campaign has started")
	cmd.Flags().IntVar(&filter.Limit, "limit", 100, "the maximum `number` of runs to list; 0 lists all, as -o json and -o yaml do")
	return t.completing(cmd)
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
