package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// maxProbeOutput bounds what a probe may print.
	maxProbeOutput = 1 << 20
	// drainDelay is how long the output of a probe is read after it has ended, if something that it left running keeps it open.
	drainDelay = 500 * time.Millisecond
)

// CommandProbe is a probe that runs a command which prints an Info as JSON. If the command exits with another status than 0,
// the node is UNAVAILABLE; if it cannot be started, takes longer than timeout or prints anything else, the node is UNKNOWN.
// reaper is that of the agent.
func CommandProbe(argv []string, timeout time.Duration, reaper *Reaper) func(context.Context) (Info, error) {
	return ProbeCommand{Command: argv, Timeout: timeout, Reaper: reaper}.Probe
}

// ProbeCommand is CommandProbe with variables for the command.
type ProbeCommand struct {
	Command []string
	Timeout time.Duration
	Env     map[string]string
	// Secrets read the values of further variables. These are hidden in what the command prints.
	Secrets map[string]func() (string, error)
	Reaper  *Reaper
}

// environment returns the variables of the command, and what hides the secrets among them.
func (p ProbeCommand) environment() ([]string, mask, error) {
	environment := append(inheritedEnvironment(), envProbe+"=1")
	for name, value := range p.Env {
		environment = append(environment, name+"="+value)
	}
	values := readSecrets(p.Secrets)
	for name, secret := range values {
		if secret.err != nil {
			return nil, nil, fmt.Errorf("the secret for the probe's variable %s cannot be used: %w", name, secret.err)
		}
		environment = append(environment, name+"="+secret.value)
	}
	return environment, newMask(values), nil
}

// Probe runs the command once.
func (p ProbeCommand) Probe(ctx context.Context) (Info, error) {
	argv, timeout := p.Command, p.Timeout
	if len(argv) == 0 {
		return Info{}, errors.New("the probe has no command")
	}
	environment, hide, err := p.environment()
	if err != nil {
		return Info{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var stdout limited
	var stderr tail
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Stdout, command.Stderr = &stdout, &stderr
	command.Env = environment
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	command.Cancel = func() error { return killSession(command.Process.Pid) }
	command.WaitDelay = drainDelay
	err = p.Reaper.RunCommand(command)
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return Info{}, probeTimeoutError{timeout}
	case errors.As(err, &exit):
		reason := "the probe ended with " + exit.String()
		if line := firstLine(hide.text(stderr.String())); line != "" {
			reason += ": " + line
		}
		return Info{Status: wire.StatusUnavailable, Reason: reason}, nil
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return Info{}, fmt.Errorf("run the probe: %w", err)
	case stdout.over:
		return Info{}, fmt.Errorf("the probe printed more than %d bytes", maxProbeOutput)
	}
	return parseInfo([]byte(hide.text(stdout.buffer.String())))
}

type probeTimeoutError struct{ limit time.Duration }

func (e probeTimeoutError) Error() string {
	return fmt.Sprintf("the probe did not end within %s; see probe.timeout", e.limit)
}

func (probeTimeoutError) Unwrap() error { return context.DeadlineExceeded }

// limited keeps what is written to it up to a limit.
type limited struct {
	buffer bytes.Buffer
	over   bool
}

func (l *limited) Write(p []byte) (int, error) {
	if l.buffer.Len()+len(p) > maxProbeOutput {
		l.over = true
		return len(p), nil
	}
	return l.buffer.Write(p)
}

// firstLine is the first line of a text, cut if it is long, for a reason.
func firstLine(text string) string {
	const most = 200
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	line = strings.ReplaceAll(strings.ToValidUTF8(strings.TrimSpace(line), "\uFFFD"), "\x00", "\uFFFD")
	if len(line) > most {
		line = strings.ToValidUTF8(line[:most], "") + "…"
	}
	return line
}
