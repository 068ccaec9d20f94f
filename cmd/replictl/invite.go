package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
)

func nodeInvite(t *tool) *cobra.Command {
	var node, revoke string
	var uses int
	var ttl time.Duration
	cmd := &cobra.Command{Use: "invite [--cluster C]", Short: "Print the command that joins a node to a cluster", Args: usage.Needs(),
		Long: `Print the command that joins a node to a cluster. Run it on each node. The cluster need not exist yet.

By default, an invitation admits only new nodes. With --node, it works once, and replaces any existing node of that name.
Use --node to move a node to a new machine, or when its certificate has expired.

The token is shown only once. It is passed in a variable, so that the process list does not show it.
With -o json, the token is also in a separate field.

replictl auth token list shows the invitations and their ids.`,
		Example: `  replictl node invite -c orders
  replictl node invite -c orders --node db-2
  replictl node invite -c orders --revoke 4f1c0a9be2d37a65`}
	cmd.Flags().StringVar(&node, "node", "", "the only `node` that may join; it replaces any existing node of that name")
	cmd.Flags().IntVar(&uses, "uses", 10, "the `number` of nodes that may join, at most 1000")
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "the `duration` after which the invitation expires, at most 7d")
	cmd.Flags().StringVar(&revoke, "revoke", "", "revoke the invitation with this `id` instead")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch given := cmd.Flags().Changed; {
		case given("revoke") && (revoke == "" || given("node") || given("uses") || given("ttl")):
			return exit.Usagef("--revoke takes the id of an invitation, and cannot be used with --node, --uses or --ttl")
		case given("node") && node == "":
			return exit.Usagef("--node is empty")
		case ttl <= 0 || ttl > 7*24*time.Hour:
			return exit.Usagef("--ttl must be more than 0, and at most 7d")
		case uses < 1 || uses > 1000:
			return exit.Usagef("--uses must be from 1 to 1000")
		case node != "" && given("uses") && uses > 1:
			return exit.Usagef("--uses cannot be more than 1 with --node; leave --uses out")
		case node != "":
			uses = 1
		}
		c, cluster, err := t.clientOfCluster(cmd.Context())
		if err != nil {
			return err
		}
		if revoke == "" {
			return invite(cmd.Context(), t, c, cluster, node, uses, time.Now().Add(ttl))
		}
		if err := c.RevokeInvitation(cmd.Context(), cluster, revoke); err != nil {
			return err
		}
		return t.Show(map[string]any{"id": revoke, "revoked": true}, "invitation "+revoke+" is revoked; nodes that have joined stay\n")
	}
	return t.complete.Args(cmd)
}

func invite(ctx context.Context, t *tool, c *client.Client, cluster, node string, uses int, expires time.Time) error {
	replicas, err := c.Replicas(ctx)
	if err != nil {
		return err
	}
	var urls []string
	for _, replica := range replicas {
		urls = append(urls, replica.Advertise)
	}
	slices.Sort(urls)
	if len(urls) == 0 {
		urls = c.Servers
	}
	text := access.NewTokenText()
	token, err := c.Invite(ctx, text, cluster, node, uses, expires)
	if err != nil {
		return err
	}
	text = access.JoinPin(text, token.Pin)
	line := access.InvitationVariable + "=" + escape.Shell(text) + " " + escape.Shell("repliagent", "join", strings.Join(slices.Compact(urls), ","))
	if !t.ForPeople() {
		return t.Print(struct {
			client.EnrollToken
			Text     string   `json:"token"`
			Replicas []string `json:"replicas"`
			Command  string   `json:"command"`
		}{token, text, urls, line})
	}
	t.Note("invitation %s for %s expires at %s. Run this on the node, in a root shell:", token.ID, render.TokenFor(&token.Token), layout.When(&token.ExpireTS))
	t.Printf("%s", line)
	return nil
}
