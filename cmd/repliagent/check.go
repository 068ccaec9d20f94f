package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/internal/config"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "check --config FILE", Short: "Check a configuration without starting the agent", Args: cobra.NoArgs,
		Example: "  repliagent check --config /etc/replicante/repliagent.yaml"}
	file := cmd.Flags().String("config", "", "configuration `file` (repliagent.yaml)")
	config.AgentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.CheckAgent(*file, cmd.Flags()); err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "the configuration has no problems")
		return nil
	}
	return cmd
}
