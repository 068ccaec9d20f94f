package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "check --config FILE", Short: "Check a configuration without starting the agent",
		Long: `Check a configuration and its actions.d without starting the agent.

If the configuration has a datastore block, also show the facts that the driver reports, test the connections to the
other nodes, and print the minimum privileges for the driver's user. If it has a health block, show each reading and fact.

Exit: 0 the agent can work with this configuration, 1 it cannot.`, Args: cobra.NoArgs,
		Example: "  repliagent check --config /etc/replicante/repliagent.yaml"}
	file := cmd.Flags().String("config", "", "configuration `file` (repliagent.yaml)")
	offline := cmd.Flags().Bool("offline", false, "check only the file, and do not connect to the datastore")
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
		// TLS problems are only warnings, because a node enrols after it is configured. Permission errors are ignored, because the
		// agent may run as another user.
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
		var report strings.Builder
		if agent.Health != nil && !*offline {
			err = healthOf(agent, nil).Check(cmd.Context(), &report)
		}
		if store != nil && !*offline {
			err = errors.Join(err, store.CheckAndPredict(cmd.Context(), &report, func(predicted *record.StartReport) [][]string {
				if len(predicted.Harms) > 0 {
					verdict = "the agent can work with its configuration, but runs refuse to restart the server; see \"Bad start\" above"
				}
				return text.Prediction(predicted)
			}))
		}
		if err == nil && store != nil && !*offline && agent.Datastore.HandOver != nil {
			problems, _ := store.HandOverProblems(cmd.Context())
			for _, problem := range problems {
				verdict = "the agent can work with its configuration, but it cannot take part in a hand-over"
				fmt.Fprintln(&report, "Hand-over: "+problem)
			}
		}
		fmt.Fprint(cmd.OutOrStdout(), report.String())
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), verdict)
		return nil
	}
	return cmd
}

// datastoreBesideAgent opens the configured datastore for a command such as "check", which runs outside the agent's service.
// It returns nil if no datastore is configured. The caller closes the datastore.
func datastoreBesideAgent(c config.Agent) (*datastore.Datastore, error) {
	// systemd sets this variable only inside the service. Fall back to the running agent's credentials, which root can read.
	if os.Getenv("CREDENTIALS_DIRECTORY") == "" {
		_ = os.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/"+setup.AgentUnit(c.DataDir)+".service")
	}
	_, store, err := agentConfig(c, nil, hclog.NewNullLogger())
	return store, err
}

// commandWarnings returns a warning for each action, reading or probe whose command cannot be started. These are not errors,
// because the commands may be installed later.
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
