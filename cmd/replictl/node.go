package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) node() *cobra.Command {
	cmd := group("node", "Show, enrol, disable and forget nodes", t.nodeList(), t.nodeGet(), t.nodeHistory(), t.nodeDisable(), t.nodeEnable(), t.nodeForget(), t.nodeEnrollToken())
	cmd.PersistentFlags().StringP("cluster", "c", "", "the `cluster` of the nodes")
	t.completeCluster(cmd)
	return cmd
}

// clientOfCluster is for commands about the nodes of one cluster.
func (t *tool) clientOfCluster(ctx context.Context) (c *client.Client, cluster string, err error) {
	if cluster, err = t.chosenCluster(ctx); err == nil {
		c, err = t.client()
	}
	return c, cluster, err
}

func (t *tool) nodeList() *cobra.Command {
	return &cobra.Command{Use: "list [--cluster C]", Short: "List the nodes of a cluster", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, cluster, err := t.clientOfCluster(cmd.Context())
			if err != nil {
				return err
			}
			items, err := c.Nodes(cmd.Context(), cluster)
			if err != nil {
				return err
			}
			slices.SortFunc(items, func(a, b record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
			return t.list(items, table{columns: "NODE\tSTATUS\tROLE\tPRESENT\tVERSION\tOBSERVED\tAGENT\tREASON", text: "REASON", spare: []string{"OBSERVED", "AGENT", "VERSION"}}, len(items), func(i int) []string {
				n := items[i]
				return []string{n.NodeID, string(n.Status), dash(n.Role), presence(n), dash(n.StoreVersion), when(n.ObservedTS), agentPlace(n.AgentURL),
					dash(oneLine(n.StatusReason))}
			})
		}}
}

// agentPlace says where an agent is reached.
func agentPlace(url string) string {
	if url != "" && record.AgentAddress(url) == "" {
		return "dials out"
	}
	return dash(url)
}

// agentLine is agentPlace with the agent's version.
func agentLine(n record.Node) string {
	if record.AgentAddress(n.AgentURL) == "" && n.AgentVersion != "" {
		return agentPlace(n.AgentURL) + ", version " + n.AgentVersion
	}
	return agentPlace(n.AgentURL) + " " + n.AgentVersion
}

func presence(n record.Node) string {
	switch {
	case n.Present:
		return "yes"
	case n.Disabled:
		return "disabled since " + when(n.GoneTS)
	}
	return "gone since " + when(n.GoneTS)
}

// status is the status of a node with the reason for it.
func status(n record.Node) string {
	if n.StatusReason == "" {
		return string(n.Status)
	}
	return string(n.Status) + ": " + oneLine(n.StatusReason)
}

func (t *tool) nodeGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get NODE [--cluster C]", Short: "Show a node", Args: needs("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, cluster, err := t.clientOfCluster(cmd.Context())
			if err != nil {
				return err
			}
			n, err := c.Node(cmd.Context(), cluster, args[0])
			if err != nil {
				return err
			}
			return t.one(n, func(w io.Writer) {
				_, _ = io.WriteString(w, rows(nodeLines(n)))
			})
		}}
	return t.completing(cmd, nodeNames)
}

func nodeLines(n record.Node) [][]string {
	attributes := []byte("-")
	if len(n.Attributes) > 0 {
		attributes, _ = json.Marshal(n.Attributes) // a Document holds JSON values only
	}
	lines := [][]string{{"Node:", n.NodeID}, {"Cluster:", n.ClusterID}, {"Status:", status(n)},
		{"Role:", dash(n.Role)}, {"Present:", presence(n)}, {"Agent:", agentLine(n)},
		{"Store:", dash(strings.TrimSpace(n.StoreID + " " + n.StoreVersion))}, {"Attributes:", string(attributes)}, {"Observed:", when(n.ObservedTS)}}
	if n.LastRole != "" {
		lines = append(lines, []string{"Last role:", n.LastRole})
	}
	if n.Hangs {
		lines = append(lines, []string{"Hangs:", "its last two probes have timed out, so it counts as down"})
	}
	if n.UnsafeToStop != "" {
		lines = append(lines, []string{"Unsafe to stop:", oneLine(n.UnsafeToStop)})
	}
	if n.MinHealthyCopies > 0 {
		lines = append(lines, []string{"Copies:", fmt.Sprintf("the cluster needs %d healthy", n.MinHealthyCopies)})
	}
	if !n.Present && n.HoldsCopy() {
		lines = append(lines, []string{"Kept:", fmt.Sprintf("its copies count as missing until it is back; if it is gone for good: replictl node forget %s --cluster %s",
			n.NodeID, n.ClusterID)})
	}
	if n.Replica != "" {
		lines = append(lines, []string{"Connected to:", "replica " + n.Replica})
	}
	if n.NoLease && n.Present {
		lines = append(lines, []string{"Key:", "has no lease in etcd: the node stays present when its agent ends, until somebody deletes the key"})
	}
	if n.Machine+n.MachineID != "" {
		lines = append(lines, []string{"Machine:", strings.TrimSpace(n.Machine + " " + n.MachineID)})
	}
	for _, other := range n.Refused {
		lines = append(lines, []string{"Refused:", fmt.Sprintf("another agent wants to be this node: %s on machine %s; stop it, or give it another node id",
			cmp.Or(record.AgentAddress(other.AgentURL), "it runs"), dash(strings.TrimSpace(other.Machine+" "+other.MachineID)))})
	}
	if n.NoProbe {
		lines = append(lines, []string{"Probe:", "none: nothing says whether the datastore is healthy"})
	}
	if n.Kinds != nil {
		lines = append(lines, []string{"Actions:", strings.Join(n.Kinds, " ")})
	}
	for _, kind := range slices.Sorted(maps.Keys(n.Effects)) {
		if effect := n.Effects[kind]; effect != record.EffectNone {
			lines = append(lines, []string{"Effect:", string(effect) + " by " + kind})
		}
	}
	for _, shard := range n.Shards {
		lag := ""
		if shard.Lag != nil {
			lag = fmt.Sprintf("%v %s behind", shard.Lag.Value, shard.Lag.Unit)
		}
		lines = append(lines, []string{"Shard:", strings.TrimSpace(shard.ID + " " + shard.Role + " " + lag)})
	}
	return lines
}

func (t *tool) nodeForget() *cobra.Command {
	cmd := &cobra.Command{Use: "forget NODE [--cluster C]", Short: "Forget a node that is gone for good", Args: needs("NODE"),
		Long: `Forget a node that is gone for good. Its actions no longer count as running, in open and in finished runs: make sure that
its machine is off. Its copies no longer count as missing. A node with a live key cannot be forgotten.

A forgotten node is disabled. It comes back when it enrols again, or after replictl node enable.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "forgotten", func(c *client.Client, cluster string) error {
				return c.Forget(cmd.Context(), cluster, args[0])
			})
		}}
	return t.completing(cmd, nodeNames)
}
