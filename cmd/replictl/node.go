package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) node() *cobra.Command {
	cmd := group("node", "Show, invite, hold, disable and forget nodes", t.nodeList(), t.nodeGet(), t.nodeHistory(), nodeHold(t), nodeRelease(t), t.nodeDisable(), t.nodeEnable(), t.nodeForget(), nodeInvite(t), t.nodeEnrollToken())
	cmd.PersistentFlags().StringP("cluster", "c", "", "the `cluster` of the nodes")
	t.complete.Cluster(cmd)
	return cmd
}

// clientOfCluster returns the client and the cluster for a command about nodes.
func (t *tool) clientOfCluster(ctx context.Context) (c *client.Client, cluster string, err error) {
	if cluster, err = t.find.ClusterFor(ctx, ""); err == nil {
		c, err = t.conn.Client()
	}
	return c, cluster, err
}

func (t *tool) nodeList() *cobra.Command {
	cmd := &cobra.Command{Use: "list [--cluster C]", Short: "List the nodes of a cluster", Args: usage.Needs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			cluster := ""
			if !t.settings.AllClusters {
				if cluster, err = t.find.ClusterFor(cmd.Context(), ""); err != nil {
					return err
				}
			}
			items, err := t.knownNodes(cmd.Context(), cluster)
			if err != nil {
				return err
			}
			t.warnOfSplits(items)
			return t.List(items, render.Nodes(items, t.settings.AllClusters))
		}}
	allClustersFlag(cmd)
	return cmd
}

// warnOfSplits prints the split shards among the nodes of one or more clusters.
func (t *tool) warnOfSplits(nodes []record.Node) {
	writers := map[string][]record.Node{}
	for i := range nodes {
		if n := &nodes[i]; n.Side() != nil {
			writers[n.ClusterID] = append(writers[n.ClusterID], *n)
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(writers)) {
		for _, split := range text.Splits(writers[cluster]) {
			t.NoteMessage("warning: in cluster "+cluster+", ", split.Explained())
		}
	}
}

func (t *tool) nodeGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get NODE [--cluster C]", Short: "Show a node", Args: usage.Needs("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, cluster, err := t.clientOfCluster(cmd.Context())
			if err != nil {
				return err
			}
			n, err := c.Node(cmd.Context(), cluster, args[0])
			if err != nil {
				return err
			}
			if n.Upkeep != nil && n.Upkeep.Driver != "" {
				n.Restart = predictRestart(cmd.Context(), c, &n)
			}
			return t.Show(n, render.Node(n, t.Wide()))
		}}
	return t.complete.Args(cmd, lookup.Nodes)
}

// predictRestart asks what a restart would do to a node. It never fails, because "node get" has to work without a leader too.
func predictRestart(ctx context.Context, c *client.Client, n *record.Node) *record.StartReport {
	const timeout = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report, err := c.PlanRestart(ctx, n.ClusterID, n.NodeID)
	if err != nil {
		report.NotChecked = "the control plane has no leader, or is busy"
	}
	return &report
}

func (t *tool) nodeForget() *cobra.Command {
	cmd := &cobra.Command{Use: "forget NODE [--cluster C]", Short: "Forget a node that is gone for good", Args: usage.Needs("NODE"),
		Long: `Forget a node that is gone for good. First make sure that its machine is off, because all runs will assume that the
node's actions have stopped. The node's data copies no longer count as missing. You cannot forget a node while its agent
is present.

A forgotten node is disabled. It comes back when it enrols again, or after replictl node enable.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "forgotten", func(c *client.Client, cluster string) error {
				return c.Forget(cmd.Context(), cluster, args[0])
			})
		}}
	return t.complete.Args(cmd, lookup.Nodes)
}

func (t *tool) nodeHistory() *cobra.Command {
	var limit int
	cmd := &cobra.Command{Use: "history NODE [--cluster C]", Short: "List what runs did to a node, newest first", Args: usage.Needs("NODE"),
		Long: "List the runs that acted on a node or marked it as failed, with the steps that ran there.\nUse replictl run logs to see the output of the steps.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return errNegativeLimit
			}
			c, cluster, err := t.clientOfCluster(cmd.Context())
			if err != nil {
				return err
			}
			limit = t.limitOf(cmd, limit)
			items, err := c.NodeRuns(cmd.Context(), cluster, args[0], oneMore(limit))
			if err != nil {
				return err
			}
			items = cutList(t, items, limit, "runs")
			return t.List(items, render.NodeHistory(items))
		}}
	cmd.Flags().IntVar(&limit, "limit", 100, "the maximum `number` of runs to list; 0 lists all, and is the default with -o json or -o yaml")
	return t.complete.Args(cmd, lookup.Nodes)
}

func (t *tool) nodeDisable() *cobra.Command {
	var reason string
	cmd := &cobra.Command{Use: "disable NODE [--cluster C]", Short: "Refuse the certificate of a node, and run nothing on it", Args: usage.Needs("NODE"),
		Long: `Refuse the certificate of a node, and run nothing on it. Every replicore process refuses the certificate within 5 seconds, and it
is not renewed. Runs leave the node out: no guard, health check or limit counts it.

A running action on the node is not stopped, and the control plane does not learn how it ends.

The node comes back after replictl node enable, or when it enrols with a token created after it was disabled.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "disabled", func(c *client.Client, cluster string) error {
				return c.Disable(cmd.Context(), cluster, args[0], reason)
			})
		}}
	cmd.Flags().StringVar(&reason, "reason", "", "the reason, shown with the node")
	return t.complete.Args(cmd, lookup.Nodes)
}

func (t *tool) nodeEnable() *cobra.Command {
	var file string
	cmd := &cobra.Command{Use: "enable NODE [--cluster C]", Short: "Enable a node that was disabled or forgotten", Args: usage.Needs("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "enabled", func(c *client.Client, cluster string) error {
				if !cmd.Flags().Changed("certificate") {
					return c.Enable(cmd.Context(), cluster, args[0])
				}
				certificate, err := readCertificate(file)
				if err != nil {
					return exit.Usagef("--certificate: %v", err)
				}
				return c.Replace(cmd.Context(), cluster, args[0], certificate)
			})
		}}
	cmd.Flags().StringVar(&file, "certificate", "", "the `file` with the node's new certificate; older ones are refused from then on")
	return t.complete.Args(cmd, lookup.Nodes)
}

// readCertificate returns only the first certificate of a PEM file, because the file may also contain a private key.
func readCertificate(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, textfile.MaxSize)
	if err != nil {
		return nil, err
	}
	chain, err := ca.ParseCertificates(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return ca.EncodeCertificates(chain[0]), nil
}

// changeNode changes a node, and prints its new state.
func (t *tool) changeNode(ctx context.Context, node, state string, change func(c *client.Client, cluster string) error) error {
	c, cluster, err := t.clientOfCluster(ctx)
	if err != nil {
		return err
	}
	if err := change(c, cluster); err != nil {
		return err
	}
	return t.Show(map[string]any{"cluster_id": cluster, "node_id": node, state: true}, "node "+node+" of cluster "+cluster+" is "+state+"\n")
}

func (t *tool) nodeEnrollToken() *cobra.Command {
	var node string
	var ttl time.Duration
	cmd := &cobra.Command{Use: "enroll-token [--cluster C]", Short: "Create a token that enrols a node, and print it once", Args: usage.Needs(),
		Long: `Create a token that enrols one node, and print it once. On the node, give it to repliagent enroll to get a certificate.
The token works once. Without --node, it admits only a new name. With --node, it replaces any existing node of that name.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cluster, err := t.find.ClusterFor(cmd.Context(), "")
			if err != nil {
				return err
			}
			if ttl <= 0 {
				return exit.Usagef("--ttl must be more than 0")
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			text := access.NewTokenText()
			token, err := c.CreateEnrollToken(cmd.Context(), text, cluster, node, time.Now().Add(ttl))
			if err != nil {
				return err
			}
			text = access.JoinPin(text, token.Pin)
			if !t.ForPeople() {
				return t.Print(struct {
					client.EnrollToken
					Text string `json:"token"`
				}{token, text})
			}
			t.Note("token %s for %s expires at %s; it is shown only now", token.ID, render.TokenFor(&token.Token), layout.When(&token.ExpireTS))
			t.Printf("%s", text)
			return nil
		}}
	cmd.Flags().StringVar(&node, "node", "", "the `node` that may use the token (default: any of the cluster)")
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "the `duration` after which the token expires, at most 168h (7 days)")
	return t.complete.Args(cmd)
}
