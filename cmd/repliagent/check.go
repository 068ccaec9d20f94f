package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "check --config FILE", Short: "Check a configuration without starting the agent",
		Long: `Check a configuration and its actions.d without starting the agent.

With a datastore, it also shows what the driver sees, tries its peers, and prints the least rights that its user needs.
With health, it shows each reading and each fact.

Exit: 0 the agent can work with this configuration, 1 it cannot.`, Args: cobra.NoArgs,
		Example: "  repliagent check --config /etc/replicante/repliagent.yaml"}
	file := cmd.Flags().String("config", "", "configuration `file` (repliagent.yaml)")
	offline := cmd.Flags().Bool("offline", false, "check only the file, and do not ask the datastore")
	config.AgentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.CheckAgent(*file, cmd.Flags()); err != nil {
			return err
		}
		agent, err := config.LoadAgent(*file, cmd.Flags())
		if err != nil {
			return err
		}
		warnings := append(commandWarnings(&agent), agent.Notes...)
		verdict := "the configuration has no problems"
		if len(warnings) > 0 {
			verdict = "the configuration is valid, but some of its commands cannot be started now"
		}
		// No error either: a node enrols after it has been configured, and the agent may be another user.
		if _, err := credentialsOf(agent, hclog.NewNullLogger()); err != nil && !errors.Is(err, fs.ErrPermission) {
			warnings, verdict = append(warnings, err.Error()), "the configuration is valid, but the agent would not start with its TLS files"
		}
		for _, warning := range warnings {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+warning)
		}
		for _, name := range slices.Sorted(maps.Keys(agent.Actions)) {
			if effect := agent.Actions[name].Effect; effect != "" {
				fmt.Fprintf(cmd.OutOrStdout(), "action %s has the effect %s\n", name, effect)
			}
		}
		store, err := datastoreBesideAgent(agent)
		if err != nil {
			return err
		}
		defer store.Close()
		if agent.Health != nil && !*offline {
			err = healthOf(agent, nil).Check(cmd.Context(), cmd.OutOrStdout())
		}
		if store != nil && !*offline {
			err = errors.Join(err, store.Check(cmd.Context(), cmd.OutOrStdout()))
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), verdict)
		return nil
	}
	return cmd
}

// datastoreBesideAgent returns the datastore of a configuration, or nil, for a process that is not the agent. The caller closes it.
func datastoreBesideAgent(c config.Agent) (*datastore.Datastore, error) {
	if os.Getenv("CREDENTIALS_DIRECTORY") == "" { // outside the unit, root can read those of the running agent
		_ = os.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/repliagent.service")
	}
	_, store, err := agentConfig(c, nil, hclog.NewNullLogger())
	return store, err
}

// commandWarnings says which actions and readings, and whether the probe, cannot be started now. That is no error: they may be installed later.
func commandWarnings(c *config.Agent) []string {
	var warnings []string
	check := func(key string, command []string) {
		if len(command) == 0 {
			return
		}
		if why := agent.WhyNoStart(command[0]); why != "" {
			warnings = append(warnings, key+".command: "+command[0]+" "+why)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Actions)) {
		check("actions."+name, c.Actions[name].Command)
	}
	if c.Probe != nil {
		check("probe", c.Probe.Command)
	}
	if c.Health != nil {
		for _, name := range slices.Sorted(maps.Keys(c.Health.Readings)) {
			check("health.readings."+name, c.Health.Readings[name].Command)
		}
	}
	return warnings
}
