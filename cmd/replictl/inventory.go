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
		Long: `Print the known nodes, without those that are disabled, as other tools read them: all, or with --cluster those of one cluster.

ansible is a dynamic inventory. A host is named by its node; where several clusters have a node of that name, by NODE.CLUSTER.
Clusters, roles and statuses are groups: cluster_orders, role_primary, status_healthy.

prometheus is a file for file_sd_configs: the targets are the machines of the nodes, with the --port of an exporter, labelled with
cluster and node; role, status and attributes are there for relabelling, as __meta_replicante_role and so on.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "ansible" && format != "prometheus" {
				return exit.Usagef("--for must be ansible or prometheus, not %s", format)
			}
			if format == "prometheus" && (port < 1 || port > 65535) {
				return exit.Usagef("--port is missing: it is the port of the exporter on each node, such as --port 9121")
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
	flags.StringVar(&format, "for", "ansible", "ansible or prometheus")
	flags.IntVar(&port, "port", 0, "the `port` of the targets for Prometheus")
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
