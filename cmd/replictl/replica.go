package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

func (t *tool) replica() *cobra.Command {
	return group("replica", "Show the replicore processes", t.replicaList())
}

func (t *tool) replicaList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the running replicore processes, the leader first", Args: usage.Needs(),
		Long: `List the running replicore processes, the leader first. During an upgrade, the list shows which ones still have the old version.

TERM is the leader's term. SCHEMA is the latest schema of the primary store that the replicore process supports.`,
		RunE: listing(t, (*client.Client).Replicas, replicaTable)}
}

func replicaTable(replicas []client.Leader) layout.Listing {
	return layout.List(layout.Table{Columns: "REPLICA\tVERSION\tSCHEMA\tTERM\tURL"}, replicas, func(r *client.Leader) []string {
		schema, term := "-", "-"
		if r.Schema > 0 {
			schema = strconv.Itoa(r.Schema)
		}
		if r.Term > 0 {
			term = strconv.FormatInt(r.Term, 10)
		}
		return []string{r.Name, layout.Dash(r.Version), schema, term, r.Advertise}
	})
}

func (t *tool) leader() *cobra.Command {
	return &cobra.Command{Use: "leader", Short: "Show which replicore process leads", Args: usage.Needs(),
		RunE: t.calling(func(ctx context.Context, c *client.Client, _ []string) error {
			leader, err := c.Leader(ctx)
			if err != nil {
				return err
			}
			return t.Show(leader, fmt.Sprintf("%s leads in term %d, at %s\n", leader.Name, leader.Term, leader.Advertise))
		})}
}
