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
	"github.com/replicante-io/playbooks/internal/agent/mask"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/charset"
	"github.com/replicante-io/playbooks/record"
)

const (
	// MaxProbeOutput limits the output of a probe or a health reading, in bytes.
	MaxProbeOutput = 1 << 20
	// drainDelay is how long the agent keeps reading after a probe has exited, if a leftover process holds the probe's output open.
	drainDelay = 500 * time.Millisecond
)

// CommandProbe returns a probe that runs a command and parses its JSON output as an Info. If the command exits with a non-zero
// status, the node is UNAVAILABLE. If it cannot start, times out or prints invalid output, the node is UNKNOWN. The reaper argument
// must be the agent's Reaper.
func CommandProbe(argv []string, timeout time.Duration, reaper *Reaper) func(context.Context) (Info, error) {
	return ProbeCommand{Command: argv, Timeout: timeout, Reaper: reaper}.Probe
}

// ProbeCommand is a probe that runs a command with additional environment variables. CommandProbe describes the results.
type ProbeCommand struct {
	Command []string
	Timeout time.Duration
	Env     map[string]string
	// Secrets maps environment variables to functions that read their values. The values are masked in the command's output.
	Secrets map[string]func() (string, error)
	Reaper  *Reaper
}

// environment returns the command's environment, and a mask for the secrets in it.
func (p ProbeCommand) environment() ([]string, mask.Mask, error) {
	environment := append(inheritedEnvironment(), process.EnvProbe+"=1")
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
		return Info{}, reason.New(record.ReasonNoAnswer, "%w", probeTimeoutError{p.Timeout}).Advise("see probe.timeout")
	case err != nil:
		return Info{}, fmt.Errorf("run the probe: %w", err)
	case printed.Exit != nil:
		reason := "the probe ended with " + printed.Exit.String()
		if line := firstLine(hide.Text(printed.Stderr)); line != "" {
			reason += ": " + line
		}
		return Info{Status: wire.StatusUnavailable, Reason: reason}, nil
	case printed.TooMuch:
		return Info{}, fmt.Errorf("the probe printed more than %d bytes", MaxProbeOutput)
	}
	text, err := charset.Decode([]byte(printed.Stdout)) // first, because the mask finds secrets only in UTF-8
	if err != nil {
		return Info{}, fmt.Errorf("read the probe's output: %w", err)
	}
	return parseInfo([]byte(hide.Text(string(text))))
}

// Printed is the raw output of a command. Secrets are not masked.
type Printed struct {
	Stdout  string
	TooMuch bool            // true if the output exceeded MaxProbeOutput, so Stdout is incomplete
	Stderr  string          // only the tail
	Exit    *exec.ExitError // nil after success
}

// Run runs the command once and returns its unparsed output. After a timeout or a cancellation, the error is context.DeadlineExceeded.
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
	var stdout limitedBuffer
	var stderr output.Tail
	command := exec.CommandContext(ctx, p.Command[0], p.Command[1:]...)
	command.Stdout, command.Stderr = &stdout, &stderr
	command.Env = environment
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	command.Cancel = func() error { return process.KillSession(command.Process.Pid) }
	command.WaitDelay = drainDelay
	err := p.Reaper.RunCommand(command)
	if deadline, _ := ctx.Deadline(); command.Process != nil {
		process.KillLeftovers(command.Process.Pid, deadline)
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

// probeTimeoutError is context.DeadlineExceeded, with the time that the probe had.
type probeTimeoutError struct{ limit time.Duration }

func (e probeTimeoutError) Error() string {
	return fmt.Sprintf("the probe did not end within %s", e.limit)
}

func (probeTimeoutError) Unwrap() error { return context.DeadlineExceeded }

// limitedBuffer is a writer that buffers up to MaxProbeOutput bytes and discards the rest.
type limitedBuffer struct {
	buffer bytes.Buffer
	over   bool
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.buffer.Len()+len(p) > MaxProbeOutput {
		l.over = true
		return len(p), nil
	}
	return l.buffer.Write(p)
}

// firstLine returns the first line of text, truncated to fit in a status reason.
func firstLine(text string) string {
	const most = 200
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	line = strings.ReplaceAll(strings.ToValidUTF8(strings.TrimSpace(line), "\uFFFD"), "\x00", "\uFFFD")
	if len(line) > most {
		line = strings.ToValidUTF8(line[:most], "") + "…"
	}
	return line
}
