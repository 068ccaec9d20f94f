package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// MaxProbeOutput bounds what a probe may print, and a reading.
	MaxProbeOutput = 1 << 20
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
	if len(p.Command) == 0 {
		return Info{}, errors.New("the probe has no command")
	}
	environment, hide, err := p.environment()
	if err != nil {
		return Info{}, err
	}
	printed, err := p.run(ctx, environment)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return Info{}, probeTimeoutError{p.Timeout}
	case err != nil:
		return Info{}, fmt.Errorf("run the probe: %w", err)
	case printed.Exit != nil:
		reason := "the probe ended with " + printed.Exit.String()
		if line := firstLine(hide.text(printed.Stderr)); line != "" {
			reason += ": " + line
		}
		return Info{Status: wire.StatusUnavailable, Reason: reason}, nil
	case printed.TooMuch:
		return Info{}, fmt.Errorf("the probe printed more than %d bytes", MaxProbeOutput)
	}
	return parseInfo([]byte(hide.text(printed.Stdout)))
}

// Printed is what a command has printed, with its secrets.
type Printed struct {
	Stdout  string
	TooMuch bool            // Stdout is incomplete: see MaxProbeOutput
	Stderr  string          // its end
	Exit    *exec.ExitError // nil after success
}

// Run runs the command once, for a caller that reads the output itself. If it is stopped, the error is context.DeadlineExceeded.
func (p ProbeCommand) Run(ctx context.Context) (Printed, error) {
	environment, _, err := p.environment()
	if err != nil {
		return Printed{}, err
	}
	return p.run(ctx, environment)
}

func (p ProbeCommand) run(ctx context.Context, environment []string) (Printed, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	var stdout limited
	var stderr tail
	command := exec.CommandContext(ctx, p.Command[0], p.Command[1:]...)
	command.Stdout, command.Stderr = &stdout, &stderr
	command.Env = environment
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	command.Cancel = func() error { return killSession(command.Process.Pid) }
	command.WaitDelay = drainDelay
	err := p.Reaper.RunCommand(command)
	if deadline, _ := ctx.Deadline(); command.Process != nil {
		killLeftovers(command.Process.Pid, deadline)
	}
	exit, ended := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return Printed{}, context.DeadlineExceeded
	case err != nil && !ended && !errors.Is(err, exec.ErrWaitDelay):
		return Printed{}, err
	}
	return Printed{stdout.buffer.String(), stdout.over, stderr.String(), exit}, nil
}

// killLeftovers has the processes killed at a deadline that a command, which has ended, has left in its session. It does not block. They get
// that time because they may do short work for the next probe, such as refreshing a file.
func killLeftovers(session int, deadline time.Time) {
	all, err := processes()
	if err == nil && !slices.ContainsFunc(all, func(s status) bool { return s.session == session }) {
		return
	}
	time.AfterFunc(time.Until(deadline), func() {
		if _, err := readStatus(session); err != nil { // else they have all ended, and the number is that of a new process
			_ = killSession(session) // it fails only without /proc
		}
	})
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
	if l.buffer.Len()+len(p) > MaxProbeOutput {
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
