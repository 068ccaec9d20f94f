package main

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) audit() *cobra.Command {
	var filter client.AuditFilter
	var run string
	var since time.Duration
	cmd := &cobra.Command{Use: "audit", Short: "List the audit: who requested what, newest first", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if filter.Limit < 0 {
				return errNegativeLimit
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			if run != "" {
				if filter.RunID, err = t.runID(cmd.Context(), c, run); err != nil {
					return err
				}
			}
			if since > 0 {
				filter.Since = time.Now().Add(-since)
			}
			if cmd.Flags().Changed("cluster") { // else also what was refused, most of which is about no cluster
				filter.Cluster = t.settings.cluster
			}
			limit := filter.Limit
			if t.format != "table" && !cmd.Flags().Changed("limit") {
				limit = 0 // a program would take what was cut for all
			}
			filter.Limit = oneMore(limit)
			items, err := c.Audit(cmd.Context(), filter)
			if err != nil {
				return err
			}
			items = cutList(t, items, limit, "entries")
			return t.list(items, table{columns: "TIME\tCALLER\tADDRESS\tOPERATION\tTARGET\tRESULT", text: "TARGET", spare: []string{"ADDRESS"}}, len(items), func(i int) []string {
				e := &items[i]
				return []string{when(&e.TS), callerText(&e.Caller), dash(e.Caller.Address), e.Operation, dash(targetText(&e.Target)),
					strings.TrimSpace(string(e.Result) + " " + e.Code)}
			})
		}}
	flags := cmd.Flags()
	flags.StringP("cluster", "c", "", "only requests about this `cluster`")
	flags.StringVar(&run, "run", "", "only requests about this `run`")
	flags.StringVar(&filter.Caller, "caller", "", "only requests of this `caller`, or on behalf of this user")
	flags.StringVar(&filter.Operation, "operation", "", "only this `operation`, such as start-run")
	flags.StringVar(&filter.Result, "result", "", "only requests with this `result`: done, rejected or denied")
	flags.DurationVar(&since, "since", 0, "only the last `duration`, such as 24h")
	flags.IntVar(&filter.Limit, "limit", 100, "the maximum `number` of entries to list; 0 lists all, as -o json and -o yaml do")
	return t.completing(cmd)
}

// callerText is the caller, with who asked on behalf of a user.
func callerText(caller *record.Caller) string {
	if caller.OnBehalfOf != "" {
		return caller.OnBehalfOf + " (by " + caller.Name + ")"
	}
	if name, _, _ := strings.Cut(caller.Name, "/"); caller.Kind == record.CallerCampaign { // the id of its run follows
		return name + " (campaign)"
	}
	return caller.Actor()
}

// targetText is what was asked for: "run 0197… node redis-1".
func targetText(target *record.AuditTarget) string {
	var parts []string
	for _, part := range [][2]string{{"run", target.RunID}, {"stage", target.Stage}, {"node", target.Node}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	if len(target.Objects) > 0 {
		parts = append(parts, list(target.Objects))
	}
	if target.RunID == "" && target.Cluster != "" && !slices.Contains(target.Objects, "cluster/"+target.Cluster) {
		parts = append(parts, "of cluster "+target.Cluster)
	}
	return strings.Join(parts, " ")
}
