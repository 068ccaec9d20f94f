package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/internal/config"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "check --config FILE", Short: "Check a configuration without starting the agent",
		Long: `Check a configuration without starting the agent.

With a datastore, it also shows what the driver sees, tries its peers, and prints the least rights that its user needs.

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
		warnings := commandWarnings(&agent)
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
		if os.Getenv("CREDENTIALS_DIRECTORY") == "" { // outside the unit, root can read those of the running agent
			_ = os.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/repliagent.service")
		}
		_, store, err := agentConfig(agent, nil, hclog.NewNullLogger())
		if err != nil {
			return err
		}
		defer store.Close()
		if store != nil && !*offline {
			if err := store.Check(cmd.Context(), cmd.OutOrStdout()); err != nil {
				return err
			}
		}
		fmt.Fprintln(cmd.OutOrStdout(), verdict)
		return nil
	}
	return cmd
}

// commandWarnings says which actions, and whether the probe, cannot be started now. That is no error: they may be installed later.
func commandWarnings(agent *config.Agent) []string {
	var warnings []string
	check := func(key string, command []string) {
		if len(command) == 0 {
			return
		}
		if why := whyNoStart(command[0]); why != "" {
			warnings = append(warnings, key+".command: "+command[0]+" "+why)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(agent.Actions)) {
		check("actions."+name, agent.Actions[name].Command)
	}
	if agent.Probe != nil {
		check("probe", agent.Probe.Command)
	}
	return warnings
}

// whyNoStart returns why a program cannot be started, with the cure, or "". It does not judge what it may not read: the agent may be another user.
func whyNoStart(program string) string {
	if !strings.Contains(program, "/") {
		path, err := exec.LookPath(program)
		if err != nil {
			return "is not in the PATH of this check; install it, or write its full path"
		}
		program = path
	}
	switch info, err := os.Stat(program); {
	case errors.Is(err, fs.ErrNotExist):
		return "does not exist; install it, or correct the path"
	case err != nil:
		return ""
	case !info.Mode().IsRegular():
		return "is not a file; write the path of a program"
	case info.Mode()&0o111 == 0:
		return "is not executable; run chmod +x on it"
	}
	file, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, maxFirstLine))
	if err != nil {
		return ""
	}
	return whyNoScript(head)
}

// maxFirstLine is how many bytes Linux reads of a program to find its interpreter.
const maxFirstLine = 256

// whyNoScript is whyNoStart for the first bytes of a program.
func whyNoScript(head []byte) string {
	line, _, _ := strings.Cut(string(head), "\n")
	interpreter, script := strings.CutPrefix(line, "#!")
	switch {
	case strings.HasPrefix(line, "\ufeff"):
		return "begins with a byte-order mark; save it as UTF-8 without one, so that #! comes first"
	case strings.HasPrefix(line, "\xff\xfe"), strings.HasPrefix(line, "\xfe\xff"):
		return "is UTF-16; save it as UTF-8 without a byte-order mark"
	case !script && bytes.IndexByte(head, 0) >= 0: // a binary
		return ""
	case !script:
		return "does not begin with #!; add a first line such as #!/bin/sh"
	case strings.HasSuffix(line, "\r"):
		return "has Windows line ends (CR LF); save it with LF, for example with dos2unix"
	}
	if words := strings.Fields(interpreter); len(words) > 0 {
		if _, err := os.Stat(words[0]); errors.Is(err, fs.ErrNotExist) {
			return "needs " + words[0] + ", which does not exist; install that, or correct the first line"
		}
	}
	return ""
}
