package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

// maxBehind is the maximum number of nodes that the server lists.
const maxBehind = 10_000

func clusterBehind(t *tool) *cobra.Command {
	var selector []string
	var need string
	cmd := &cobra.Command{Use: "behind", Short: "List the nodes that lag, or need an upgrade, a restart, a reboot or system updates", Args: usage.Needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !slices.Contains(append([]record.Need{"", record.NeedUnknownUpdates}, record.Needs...), record.Need(need)) {
				return exit.Usagef("%q is not a valid --need\n  Use version, restart, reboot, lag, updates or unknown_updates.", need)
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			behind, err := c.Behind(cmd.Context(), strings.Join(selector, ","), record.Need(need), maxBehind)
			if err != nil {
				return err
			}
			if err := t.List(behind, render.Behind(behind.Nodes, record.Need(need))); err != nil {
				return err
			}
			if behind.Total > len(behind.Nodes) {
				t.Note("replictl: these are the first %d of %d nodes; use --need or --selector to narrow the list", len(behind.Nodes), behind.Total)
			}
			if t.ForPeople() && !t.OnlyNames() {
				t.NoteLines(render.BehindLimits(&behind, record.Need(need)))
				t.NoteLines(render.Remedies(behind.Remedies))
			}
			return nil
		}}
	cmd.Flags().StringArrayVarP(&selector, "selector", "l", nil, "only clusters with these `labels`; repeatable")
	cmd.Flags().StringVar(&need, "need", "", "only nodes with this `need`: version, restart, reboot, lag, updates or unknown_updates")
	return cmd
}
