package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

// aboutCluster completes a command that takes its cluster from an argument, from --cluster, or from the context. With
// --all-clusters, show() gets an empty name.
func aboutCluster(t *tool, cmd *cobra.Command, show func(c *client.Client, cluster string) error) *cobra.Command {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if all, _ := cmd.Flags().GetBool("all-clusters"); all && len(args) > 0 { // false if the command has no such flag
			return exit.Usagef("give a cluster or --all-clusters, but not both")
		}
		if len(args) > 1 || len(args) == 1 && cmd.Flags().Changed("cluster") {
			return exit.Usagef("give only one cluster")
		}
		return nil
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if t.settings.AllClusters {
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			return show(c, "")
		}
		if len(args) == 1 {
			t.settings.Cluster = args[0]
		}
		c, cluster, err := t.clientOfCluster(cmd.Context())
		if err != nil {
			return err
		}
		return show(c, cluster)
	}
	cmd.Flags().StringP("cluster", "c", "", "the `cluster`, instead of the argument")
	return t.complete.Args(cmd, lookup.Clusters)
}

func clusterGet(t *tool) *cobra.Command {
	cmd := &cobra.Command{Use: "get CLUSTER", Short: "Show a cluster's datastore, nodes and condition, and its labels and rules", Args: usage.Needs("CLUSTER"),
		Long: `Show a cluster's datastore, primary, nodes and condition, and the labels and rules of its document, if it has one.

The output of -o yaml has only the document, and can be applied again. That format fails if the cluster has no document.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			shown := render.ClusterView{Name: args[0]}
			document, err := c.ClusterDocument(ctx, shown.Name)
			switch {
			case err == nil && t.Format == "yaml":
				return t.PrintDocument(document.Manifest(), "")
			case err == nil:
				shown.Cluster = &document
			case t.Format == "yaml" || !isNotFound(err):
				return err
			}
			nodes, unread := c.Nodes(ctx, shown.Name)
			switch {
			case unread != nil && !isNotFound(unread):
				return unread
			case err != nil && len(nodes) == 0:
				return err
			}
			shown.SetNodes(nodes)
			shown.Condition = conditionOf(ctx, c, shown.Name)
			return t.Show(shown, shown.Text(t.Width(0), t.Wide()))
		})}
	return t.complete.Args(cmd, lookup.Clusters)
}

func isNotFound(err error) bool {
	answer, answered := errors.AsType[*client.Error](err)
	return answered && answer.Code == render.NotFound
}

func clusterHistory(t *tool) *cobra.Command {
	var since, until string
	var limit int
	cmd := &cobra.Command{Use: "history [CLUSTER]", Short: "List what has happened in a cluster or in all clusters, and what still lasts",
		Long: `List what has happened in a cluster. A run, a failover or an outage is one line, with its length and its cause. What still
lasts comes first. A time in which the control plane could not see the nodes is listed as a gap.

With -A, the command lists the last 24 hours of all clusters that you may read. --since and --until choose another period.

With -o wide, json, yaml or name, the command lists each single change instead, newest first.`}
	cmd.Flags().StringVar(&since, "since", "", "only what lasted until this `time` or later: 7d, 12h, today or 2026-12-24")
	cmd.Flags().StringVar(&until, "until", "", "only what began before this `time`")
	cmd.Flags().IntVar(&limit, "limit", 100, "the maximum `number` of entries to list; 0 lists all, and is the default with -o json or -o yaml")
	allClustersFlag(cmd)
	return aboutCluster(t, cmd, func(c *client.Client, cluster string) error {
		if limit < 0 {
			return errNegativeLimit
		}
		if cluster == "" && since == "" && until == "" {
			since = "24h"
		}
		var period client.RunFilter
		if err := setPeriod(&period, since, until, time.Now()); err != nil {
			return err
		}
		limit := t.limitOf(cmd, limit)
		asLines := t.ForPeople() && !t.OnlyNames() && t.Format != "wide"
		if cluster == "" {
			return t.fleetHistory(cmd.Context(), c, period, limit, asLines)
		}
		if asLines {
			lines, err := c.ClusterHistoryLines(cmd.Context(), cluster, period.Since, period.Until, oneMore(limit))
			if err != nil {
				return err
			}
			lines = cutList(t, lines, limit, "entries")
			return t.List(lines, render.HistoryLines(lines))
		}
		entries, err := c.ClusterHistory(cmd.Context(), cluster, period.Since, period.Until, oneMore(limit))
		if err != nil {
			return err
		}
		entries = cutList(t, entries, limit, "entries")
		return t.List(entries, render.ClusterHistory(entries))
	})
}

// fleetHistory prints the history of all clusters. What lasts has a limit of its own, or it could fill the whole list.
func (t *tool) fleetHistory(ctx context.Context, c *client.Client, period client.RunFilter, limit int, asLines bool) error {
	if asLines {
		lasting, past, err := c.HistoryLines(ctx, period.Since, period.Until, oneMore(limit))
		if err != nil {
			return err
		}
		lines := append(cutList(t, lasting, limit, "lasting entries"), cutList(t, past, limit, "entries")...)
		return t.List(lines, render.HistoryLines(lines))
	}
	entries, err := c.History(ctx, period.Since, period.Until, oneMore(limit))
	if err != nil {
		return err
	}
	entries = cutList(t, entries, limit, "entries")
	return t.List(entries, render.FleetHistory(entries))
}

func clusterCompare(t *tool) *cobra.Command {
	var settings bool
	cmd := &cobra.Command{Use: "compare [CLUSTER]", Aliases: []string{"diff"}, Short: "Show the versions, attributes and settings in which a cluster's nodes differ",
		Long: `Show the versions, attributes and settings in which the nodes of a cluster differ, and what the next restart would change.
Settings with free text are not compared, because they might be secret.`}
	cmd.Flags().BoolVar(&settings, "settings", true, "ask the servers for their settings")
	return aboutCluster(t, cmd, func(c *client.Client, cluster string) error {
		found, err := c.Differences(cmd.Context(), cluster, settings)
		if err != nil {
			return err
		}
		return t.Show(found, render.Differences(&found, t.Width(0)))
	})
}
