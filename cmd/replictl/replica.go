package main

import (
	"strconv"

	"github.com/spf13/cobra"
)

func (t *tool) replica() *cobra.Command {
	return group("replica", "Show the replicas of the control plane", t.replicaList())
}

func (t *tool) replicaList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the running replicas, the leader first", Args: needs(),
		Long: `List the running replicas, the leader first. During an upgrade, the list shows which replicas still have the old version.

TERM is the leader's term. SCHEMA is the latest schema of the primary store that the replica knows.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			replicas, err := c.Replicas(cmd.Context())
			if err != nil {
				return err
			}
			return t.list(replicas, table{columns: "REPLICA\tVERSION\tSCHEMA\tTERM\tURL"}, len(replicas), func(i int) []string {
				r := replicas[i]
				schema, term := "-", "-"
				if r.Schema > 0 {
					schema = strconv.Itoa(r.Schema)
				}
				if r.Term > 0 {
					term = strconv.FormatInt(r.Term, 10)
				}
				return []string{r.Name, dash(r.Version), schema, term, r.Advertise}
			})
		}}
}
