package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

func (t *tool) audit() *cobra.Command {
	var filter client.AuditFilter
	var run, since string
	cmd := &cobra.Command{Use: "audit", Short: "List the audit log, newest first", Args: usage.Needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if filter.Limit < 0 {
				return errNegativeLimit
			}
			var period client.RunFilter
			now := time.Now()
			if err := setPeriod(&period, since, "", now); err != nil {
				return err
			}
			if !period.Since.Equal(now) { // with --since 0, there is no time limit
				filter.Since = period.Since
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			if run != "" {
				if filter.RunID, err = t.find.RunID(cmd.Context(), c, run); err != nil {
					return err
				}
			}
			// Filter only by an explicit --cluster. Most denied requests have no cluster, so the context's cluster would hide them.
			if cmd.Flags().Changed("cluster") {
				filter.Cluster = t.settings.Cluster
			}
			limit := t.limitOf(cmd, filter.Limit)
			filter.Limit = oneMore(limit)
			items, err := c.Audit(cmd.Context(), filter)
			if err != nil {
				return err
			}
			items = cutList(t, items, limit, "entries")
			return t.List(items, render.Audit(items))
		}}
	flags := cmd.Flags()
	flags.StringP("cluster", "c", "", "only requests about this `cluster`")
	flags.StringVar(&run, "run", "", "only requests about this `run`")
	flags.StringVar(&filter.Caller, "caller", "", "only requests made by this `caller`, or on behalf of this user")
	flags.StringVar(&filter.Operation, "operation", "", "only this `operation`, such as start-run, or all whose names contain a text, such as token")
	flags.StringVar(&filter.Result, "result", "", "only requests with this `result`: done, rejected or denied")
	flags.StringVar(&since, "since", "", "only requests at this `time` or later: 7d, 12h, today or 2026-12-24")
	flags.IntVar(&filter.Limit, "limit", 100, "the maximum `number` of entries to list; 0 lists all, and is the default with -o json or -o yaml")
	return t.complete.Args(cmd)
}
