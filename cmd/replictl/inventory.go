package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/inventory"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) inventory() *cobra.Command {
	var format string
	var port int
	cmd := &cobra.Command{Use: "inventory", Short: "Print the known nodes for Ansible or Prometheus", Args: usage.Needs(),
		Long: `Print the known nodes in a format that another tool reads. Disabled nodes are left out. Use --cluster to print only the
nodes of one cluster.

--for ansible prints a dynamic inventory. Each host has the name of its node, or NODE.CLUSTER if several clusters have a
node of that name. Hosts are grouped by cluster, role and status, for example cluster_orders, role_primary, status_healthy.

--for prometheus prints a file for file_sd_configs. Each target is a node's machine, with the exporter port from --port.
Targets have the labels cluster and node. The role, status and attributes are available for relabelling, in labels such
as __meta_replicante_role.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "ansible" && format != "prometheus" {
				return exit.Usagef("--for must be ansible or prometheus, not %s", format)
			}
			if format == "prometheus" && (port < 1 || port > 65535) {
				return exit.Usagef("--port is missing\n  Give the port of the exporter on each node, such as --port 9121")
			}
			nodes, err := t.knownNodes(cmd.Context(), t.settings.Cluster)
			if err != nil {
				return err
			}
			nodes = slices.DeleteFunc(nodes, func(n record.Node) bool { return n.Disabled })
			if format == "prometheus" {
				return t.Print(inventory.Prometheus(nodes, port))
			}
			return t.Print(inventory.Ansible(nodes))
		}}
	flags := cmd.Flags()
	flags.StringP("cluster", "c", "", "only the nodes of this `cluster`")
	flags.StringVar(&format, "for", "ansible", "the tool that reads the output: ansible or prometheus")
	flags.IntVar(&port, "port", 0, "the `port` that Prometheus scrapes on each node")
	allClustersFlag(cmd)
	t.complete.Cluster(cmd)
	return cmd
}

// knownNodes returns the nodes of a cluster, or of all clusters if cluster is "".
func (t *tool) knownNodes(ctx context.Context, cluster string) ([]record.Node, error) {
	c, err := t.conn.Client()
	if err != nil {
		return nil, err
	}
	names := []string{cluster}
	if cluster == "" {
		names = nil
		clusters, err := c.Clusters(ctx)
		if err != nil {
			return nil, err
		}
		for _, cluster := range clusters {
			if cluster.Nodes > 0 { // a cluster may have a document but no nodes
				names = append(names, cluster.ClusterID)
			}
		}
	}
	all := []record.Node{}
	for _, name := range names {
		nodes, err := c.Nodes(ctx, name)
		if err != nil {
			return nil, err
		}
		slices.SortFunc(nodes, func(a, b record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
		all = append(all, nodes...)
	}
	return all, nil
}
