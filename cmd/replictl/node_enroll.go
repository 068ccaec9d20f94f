package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
)

func (t *tool) nodeEnrollToken() *cobra.Command {
	var node string
	var ttl time.Duration
	cmd := &cobra.Command{Use: "enroll-token [--cluster C]", Short: "Create a token that enrols a node, and print it once", Args: needs(),
		Long: `Create a token that enrols one node, and print it once. On the node, give it to repliagent enroll to get a certificate.
The token works once. Without --node, it can enrol any node of the cluster, even an existing one.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cluster, err := t.chosenCluster(cmd.Context())
			if err != nil {
				return err
			}
			if ttl <= 0 {
				return usagef("--ttl must be more than 0")
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			text := access.NewTokenText()
			token, err := c.CreateEnrollToken(cmd.Context(), text, cluster, node, time.Now().Add(ttl))
			if err != nil {
				return err
			}
			text = access.JoinPin(text, token.Pin)
			if t.format != "table" {
				return t.print(struct {
					client.EnrollToken
					Text string `json:"token"`
				}{token, text})
			}
			t.note("token %s for %s expires at %s; it is shown only now", token.ID, tokenFor(&token.Token), when(&token.ExpireTS))
			t.printf("%s", text)
			return nil
		}}
	cmd.Flags().StringVar(&node, "node", "", "the `node` that may use the token (default: any of the cluster)")
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "the `duration` after which it expires, at most 168h")
	return t.completing(cmd)
}
