package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
)

func (t *tool) nodeDisable() *cobra.Command {
	var reason string
	cmd := &cobra.Command{Use: "disable NODE [--cluster C]", Short: "Refuse the certificate of a node, and run nothing on it", Args: needs("NODE"),
		Long: `Refuse the certificate of a node, and run nothing on it. Every replica refuses the certificate within 5 seconds, and it
is not renewed. Runs leave the node out: no guard, health check or limit counts it.

A running action on the node is not stopped, and the control plane does not learn how it ends.

The node comes back after replictl node enable, or when it enrols with a token that was created later.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "disabled", func(c *client.Client, cluster string) error {
				return c.Disable(cmd.Context(), cluster, args[0], reason)
			})
		}}
	cmd.Flags().StringVar(&reason, "reason", "", "the reason, shown with the node")
	return t.completing(cmd, nodeNames)
}

func (t *tool) nodeEnable() *cobra.Command {
	cmd := &cobra.Command{Use: "enable NODE [--cluster C]", Short: "Enable a node that was disabled or forgotten", Args: needs("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.changeNode(cmd.Context(), args[0], "enabled", func(c *client.Client, cluster string) error {
				return c.Enable(cmd.Context(), cluster, args[0])
			})
		}}
	return t.completing(cmd, nodeNames)
}

// changeNode changes a node, and prints what it is then.
func (t *tool) changeNode(ctx context.Context, node, state string, change func(c *client.Client, cluster string) error) error {
	c, cluster, err := t.clientOfCluster(ctx)
	if err != nil {
		return err
	}
	if err := change(c, cluster); err != nil {
		return err
	}
	return t.one(map[string]any{"cluster_id": cluster, "node_id": node, state: true}, func(w io.Writer) {
		_, _ = io.WriteString(w, "node "+node+" of cluster "+cluster+" is "+state+"\n")
	})
}
