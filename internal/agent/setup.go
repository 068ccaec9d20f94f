package agent

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/process"
)

// Setup holds the Config fields that Reload replaces. See Config for their meaning. An action keeps the setup that it was accepted
// with. Do not modify a Setup or its maps after passing it to an agent.
type Setup struct {
	Actions       map[string]Command
	Secrets       map[string]func() (string, error)
	Probe         func(context.Context) (Info, error)
	ProbeInterval time.Duration
	ProbeTimeout  time.Duration
}

// Setup returns the agent's current setup.
func (a *Agent) Setup() *Setup { return a.setup.Load() }

// Reload replaces the setup atomically and triggers a probe. It does not affect running or queued actions. If it returns an error,
// the old setup stays in effect.
func (a *Agent) Reload(setup Setup) error {
	if err := setup.check(); err != nil {
		return err
	}
	a.setup.Store(&setup)
	a.facts.reload()
	a.warnOfCommands()
	a.warnOfSecrets()
	return nil
}

var actionName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,126}[A-Za-z0-9])?$`)

func (s *Setup) check() error {
	for name, command := range s.Actions {
		if !actionName.MatchString(name) {
			return fmt.Errorf("%q is not a valid action name: use letters, digits, '.', '_' and '-'", name)
		}
		if len(command.Command) == 0 || command.Command[0] == "" {
			return fmt.Errorf("action %s has no command", name)
		}
		if err := command.Args.Check(command.Command); err != nil {
			return fmt.Errorf("action %s: %w", name, err)
		}
		if command.Timeout < 0 {
			return fmt.Errorf("the timeout of action %s is negative", name)
		}
	}
	return nil
}

// warnOfCommands logs which commands cannot be started now. They may be installed later.
func (a *Agent) warnOfCommands() {
	actions := a.Setup().Actions
	for _, name := range slices.Sorted(maps.Keys(actions)) {
		command := actions[name]
		_, err := exec.LookPath(command.Command[0])
		if err == nil {
			_, _, err = process.CredentialOf(command.User)
		}
		if why := WhyNoStart(command.Command[0]); err == nil && why != "" {
			err = fmt.Errorf("%s %s", command.Command[0], why)
		}
		if err != nil {
			a.log.Warn("the command of an action cannot be started now; the action will fail until the cause is fixed", "name", name, "error", err)
		}
	}
}
