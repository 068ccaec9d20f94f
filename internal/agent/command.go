package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/mask"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// runningCommand is a command that has been started.
type runningCommand struct {
	command   *exec.Cmd
	exited    <-chan struct{}
	processes *process.Action
	daemon    bool
	// left describes the processes that were still running after the command exited.
	left string
}

// runCommand runs a configured command as an action.
func (a *Agent) runCommand(ctx context.Context, t *task, configured Command, refs []wire.SecretRef) wire.State {
	return a.withFiles(ctx, t, refs, func(action wire.Action, f *output.Files) wire.State {
		if check := action.Metadata[wire.MetaStartCheck]; check != "" && a.cfg.CheckStop != nil {
			call := &Call{agent: a, task: t, action: action, files: f}
			if err := a.cfg.CheckStop(ctx, call, record.StartCheck(check)); err != nil {
				return call.result(ctx, err)
			}
		}
		return a.execute(ctx, t, action, f, configured)
	})
}

// withFiles creates the files of an action, and calls run() with the secrets that refs names. It then adds the output tails and the
// payload to the resulting state, with secrets masked.
func (a *Agent) withFiles(ctx context.Context, t *task, refs []wire.SecretRef, run func(wire.Action, *output.Files) wire.State) wire.State {
	a.mu.Lock()
	action := t.entry.Action
	a.mu.Unlock()
	if ctx.Err() != nil {
		return stopped(ctx)
	}
	before := readSecrets(t.setup.Secrets)
	var err error
	if action.Args, err = fill(action.Args, refs, before.value); err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failureOf(wire.CodeSecret, err)}
	}
	f, err := output.CreateFiles(a.cfg.DataDir, action)
	if err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, "the files of the command cannot be created: "+err.Error())}
	}
	defer f.Close()
	stopCapture := f.Capture(a.outputs, t.id, newMask(before), func() mask.Mask { return newMask(a.secretsToHide(t)) })
	state := run(action, f)
	stopCapture()
	hide := newMask(before, a.secretsToHide(t)) // the command may have changed a secret
	state.StdoutTail, state.StderrTail = f.Stdout.Tail(hide), f.Stderr.Tail(hide)
	if hint := readOnlyHint(state.StdoutTail+state.StderrTail, isReadOnlyInUnit); hint != nil && state.Phase == wire.PhaseFailed {
		state.Error = alsoFailed(state, hint)
	}
	if state.Payload, err = f.ReadPayload(hide); err != nil {
		state = withoutPayload(state, err)
	}
	return state
}

// execute runs a command until it and every process that it started has ended. When ctx ends, they are all stopped.
func (a *Agent) execute(ctx context.Context, t *task, action wire.Action, f *output.Files, configured Command) wire.State {
	e, err := a.startCommand(t, action, f, configured)
	if err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, err.Error())}
	}
	interrupted := a.waitForProcesses(ctx, t, e)
	ended := process.Wait(a.cfg.Reaper, e.command)
	e.processes.Cgroup.Remove()
	state := stateOfExit(e.command.ProcessState, ended)
	if interrupted {
		state = stopped(ctx)
		if e.left != "" {
			state.Error = failure(errorOf(state).Code, fmt.Sprintf("%s: its command ended with %s, but its child processes were still running: %s; "+
				"a daemon must be started by a service manager such as systemd, or by an action with daemon: true", context.Cause(ctx), e.command.ProcessState, e.left))
		}
	}
	state.ExitCode = new(process.ExitCode(e.command.ProcessState))
	return state
}

// withoutPayload marks state as failed because the action's payload is invalid.
func withoutPayload(state wire.State, reason error) wire.State {
	if state.Phase == wire.PhaseFailed {
		state.Error = alsoFailed(state, reason)
		return state
	}
	state.Phase, state.Error = wire.PhaseFailed, failure(wire.CodeFailed, "the command succeeded, but "+reason.Error())
	return state
}

// alsoFailed returns the error of a failed action with one more reason.
func alsoFailed(state wire.State, err error) json.RawMessage {
	first := errorOf(state)
	why := reason.Text(cmp.Or(first.Reason.Cause, first.Message)).Advise("%s", first.Reason.Advice)
	return failureOf(first.Code, reason.Join([]error{why, err}, "; "))
}

// startCommand starts the command in its own session and, if possible, its own cgroup. t is nil for a command that runs
// outside the queue.
func (a *Agent) startCommand(t *task, action wire.Action, f *output.Files, configured Command) (*runningCommand, error) {
	environment, err := argEnvironment(action.Args)
	if err != nil {
		return nil, err
	}
	line, err := configured.Args.Fill(configured.Command, action.Args, nil) // prepare() has already rejected secrets in the command line
	if err != nil {
		return nil, err
	}
	credential, account, err := process.CredentialOf(configured.User)
	if err == nil && configured.Check != nil {
		err = configured.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("the command cannot be started: %w", err)
	}
	e := &runningCommand{daemon: configured.Daemon}
	start := func(attributes *syscall.SysProcAttr) error {
		attributes.Setsid, attributes.Credential = true, credential
		e.command = exec.Command(line[0], line[1:]...)
		e.command.Stdin, e.command.Stdout, e.command.Stderr = f.Stdin, f.Stdout.File, f.Stderr.File
		e.command.Env = slices.Concat(inheritedEnvironment(), account, a.actionEnvironment(action), environment,
			[]string{envPrefix + "OUTPUT=" + f.PayloadPath})
		if t == nil && !configured.Daemon {
			e.command.Env = append(e.command.Env, process.EnvExec+"=1")
		}
		// Remove the action's ID from the environment. Otherwise the daemon would count as a process of the action.
		if configured.Daemon {
			e.command.Env = slices.DeleteFunc(e.command.Env, func(variable string) bool { return strings.HasPrefix(variable, process.EnvActionID+"=") })
		}
		e.command.SysProcAttr = attributes
		return process.Start(a.cfg.Reaper, e.command)
	}
	var group *process.Cgroup
	var orphans *Reaper
	if !configured.Daemon && t != nil {
		orphans = a.cfg.Reaper
	}
	if !configured.Daemon {
		group, err = process.StartInCgroup(action.ID, start)
	}
	if group == nil {
		err = start(&syscall.SysProcAttr{})
	}
	if err != nil {
		if why := WhyNoStart(configured.Command[0]); why != "" && filepath.IsAbs(configured.Command[0]) {
			err = fmt.Errorf("%w; it %s", err, why)
		}
		return nil, fmt.Errorf("the command cannot be started: %w", err)
	}
	e.exited = process.Exited(e.command.Process.Pid)
	e.processes = process.NewAction(action.ID, a.recordLeader(t, e.command.Process.Pid, group, configured.Daemon), group, orphans)
	return e, nil
}

// recordLeader records the process of the command, for recovery after a crash.
func (a *Agent) recordLeader(t *task, pid int, group *process.Cgroup, daemon bool) *process.Leader {
	leader, err := process.Identify(pid, group, daemon)
	if t == nil {
		return &leader
	}
	if err == nil && a.cfg.DataDir != "" {
		err = a.update(t, true, func(e *journal.Entry) { e.Process = &leader })
	}
	if err != nil {
		a.log.Warn("process of an action cannot be recorded: after a crash it can be found by its environment only",
			"action", t.id, "error", err)
	}
	return &leader
}

// waitForProcesses waits until no process of the action is left. If ctx ends first, it stops the processes and returns true.
func (a *Agent) waitForProcesses(ctx context.Context, t *task, e *runningCommand) (interrupted bool) {
	select {
	case <-e.exited:
		if e.daemon || a.waitForRest(ctx, t, e) {
			return false
		}
	case <-ctx.Done():
	}
	_ = a.stop(context.Background(), t.id, t, e.processes)
	<-e.exited
	return true
}

// waitForRest waits for the processes that the command left running when it exited. It returns false if ctx ends first.
func (a *Agent) waitForRest(ctx context.Context, t *task, e *runningCommand) bool {
	return e.processes.Wait(ctx, func(text string) {
		if e.left == "" {
			a.log.Info("command of an action has exited, but processes that it started are still running", "action", t.id, "processes", text)
			a.showWait(t, reason.Text("the command has exited, but processes that it started are still running: "+text))
		}
		e.left = text
	})
}

// stop stops the processes of an action. If some survive SIGKILL, it logs a warning and marks the task as waiting. The task t is nil for
// a read-only command, and for an action that was started before the agent restarted.
func (a *Agent) stop(ctx context.Context, id string, t *task, p *process.Action) error {
	return p.Stop(ctx, a.cfg.KillGrace, func(left string, err error) {
		a.log.Warn("an action's processes have not exited; the action cannot finish until they exit", "action", id,
			"processes", left, "error", err)
		if t != nil {
			a.showWait(t, reason.Text("its processes were killed, but are still running: "+left))
		}
	})
}

func stateOfExit(state *os.ProcessState, err error) wire.State {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return wire.State{Phase: wire.PhaseDone}
	case errors.As(err, &exit) || state != nil && !state.Success():
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeExit, "the command ended with "+state.String())}
	default:
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, "the command's exit status cannot be read: "+err.Error())}
	}
}
