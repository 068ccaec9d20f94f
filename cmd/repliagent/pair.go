package main

import (
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/join"
)

func pairCommand() *cobra.Command {
	return &cobra.Command{Use: "pair [FILE...]", Short: "Tell the agents of this machine about each other",
		Long: `Tell the agents of this machine about each other, so that a run knows which other nodes a reboot or an upgrade stops.
The command writes an entry for each node into /etc/replicante/machine.d, and needs root. No agent has to be restarted.

repliagent join does this by itself. Use pair for agents that have joined with --dir, or whose files you have written.

Without arguments, pair takes the agents that root runs on this machine, and those whose packaged service starts at boot.
Otherwise it takes the agents that have the given config files. It keeps the other entries, unless their file is gone or
names another node. It also removes an entry from another host whose agent does not run here, as on a cloned disk.

Exit: 0 the entries are written, 1 an error occurred, or no agent was found.`,
		Example: "  repliagent pair\n  repliagent pair /srv/etcd-agent/repliagent.yaml",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, files []string) error {
			return join.Pair(cmd.Context(), files, cmd.OutOrStdout())
		}}
}
