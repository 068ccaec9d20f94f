package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
)

// runningCommand is a command that has been started.
type runningCommand struct {
	command   *exec.Cmd
	exited    <-chan struct{}
	processes *actionProcesses
	daemon    bool
	// left describes the processes that were still running after the command exited.
	left string
}

// runCommand runs a configured command as an action.
func (a *Agent) runCommand(ctx context.Context, t *task, configured Command, refs []wire.SecretRef) wire.State {
	return a.withFiles(ctx, t, refs, func(action wire.Action, f *files) wire.State { return a.execute(ctx, t, action, f, configured) })
}

// withFiles creates the files of an action, and calls run() with the secrets that refs names. It then adds the output tails and the
// payload to the resulting state, with secrets masked.
func (a *Agent) withFiles(ctx context.Context, t *task, refs []wire.SecretRef, run func(wire.Action, *files) wire.State) wire.State {
	a.mu.Lock()
	action := t.entry.Action
	a.mu.Unlock()
	if ctx.Err() != nil {
		return stopped(ctx)
	}
	before := readSecrets(t.setup.Secrets)
	var err error
	if action.Args, err = fill(action.Args, refs, before.value); err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeSecret, err.Error())}
	}
	f, err := createFiles(a.cfg.DataDir, action)
	if err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, "the files of the command cannot be created: "+err.Error())}
	}
	defer f.close()
	stopCapture := a.captureLogs(t, f, before)
	state := run(action, f)
	stopCapture()
	hide := newMask(before, a.secretsToHide(t)) // the command may have changed a secret
	state.StdoutTail, state.StderrTail = f.stdout.tail(hide), f.stderr.tail(hide)
	if hint := readOnlyHint(state.StdoutTail+state.StderrTail, isReadOnlyInUnit); hint != "" && state.Phase == wire.PhaseFailed {
		state.Error = failure(errorOf(state).Code, errorOf(state).Message+"; "+hint)
	}
	if state.Payload, err = readOutput(f.output, hide); err != nil {
		state = withoutPayload(state, err)
	}
	return state
}

// execute runs a command until it and every process that it started has ended. When ctx ends, they are all stopped.
func (a *Agent) execute(ctx context.Context, t *task, action wire.Action, f *files, configured Command) wire.State {
	e, err := a.startCommand(t, action, f, configured)
	if err != nil {
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, err.Error())}
	}
	interrupted := a.waitForProcesses(ctx, t, e)
	ended := a.cfg.Reaper.wait(e.command)
	e.processes.cgroup.remove()
	state := conclusion(e.command.ProcessState, ended)
	if interrupted {
		state = stopped(ctx)
		if e.left != "" {
			state.Error = failure(errorOf(state).Code, fmt.Sprintf("%s: its command ended with %s, but what it had started was still running: %s; "+
				"a daemon must be started by a service manager such as systemd, or by an action with daemon: true", context.Cause(ctx), e.command.ProcessState, e.left))
		}
	}
	state.ExitCode = new(exitCode(e.command.ProcessState))
	return state
}

// withoutPayload marks state as failed because the action's payload is invalid.
func withoutPayload(state wire.State, reason error) wire.State {
	message := "the command succeeded, but " + reason.Error()
	code := wire.CodeFailed
	if state.Phase == wire.PhaseFailed {
		code, message = errorOf(state).Code, errorOf(state).Message+"; "+reason.Error()
	}
	state.Phase, state.Error = wire.PhaseFailed, failure(code, message)
	return state
}

// startCommand starts the command in its own session and, if possible, its own cgroup. t is nil for a read-only command, which runs
// outside the queue.
func (a *Agent) startCommand(t *task, action wire.Action, f *files, configured Command) (*runningCommand, error) {
	environment, err := argEnvironment(action.Args)
	if err != nil {
		return nil, err
	}
	line, err := configured.Args.Fill(configured.Command, action.Args, nil) // prepare() has already rejected secrets in the command line
	if err != nil {
		return nil, err
	}
	credential, account, err := become(configured.User)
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
		e.command.Stdin, e.command.Stdout, e.command.Stderr = f.stdin, f.stdout.file, f.stderr.file
		e.command.Env = slices.Concat(inheritedEnvironment(), account, a.actionEnvironment(action), environment,
			[]string{envPrefix + "OUTPUT=" + f.output})
		if t == nil {
			e.command.Env = append(e.command.Env, envExec+"=1")
		}
		// Remove the action's ID from the environment. Otherwise the daemon would count as a process of the action.
		if configured.Daemon {
			e.command.Env = slices.DeleteFunc(e.command.Env, func(variable string) bool { return strings.HasPrefix(variable, envActionID+"=") })
		}
		e.command.SysProcAttr = attributes
		return a.cfg.Reaper.start(e.command)
	}
	var group *cgroup
	var orphans *Reaper
	if !configured.Daemon && t != nil {
		orphans = a.cfg.Reaper
	}
	if !configured.Daemon {
		group, err = startInCgroup(action.ID, start)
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
	e.exited = exited(e.command.Process.Pid)
	e.processes = newActionProcesses(action.ID, a.recordLeader(t, e.command.Process.Pid, group, configured.Daemon), group, orphans)
	return e, nil
}

// recordLeader records the process of the command, for recovery after a crash.
func (a *Agent) recordLeader(t *task, pid int, group *cgroup, daemon bool) *process {
	leader, err := identify(pid)
	leader.Daemon = daemon
	if group != nil {
		leader.Cgroup = group.dir
	}
	if t == nil {
		return &leader
	}
	if err == nil && a.cfg.DataDir != "" {
		err = a.update(t, true, func(e *entry) { e.Process = &leader })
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
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		left, err := e.processes.find()
		if err == nil && len(left) == 0 {
			return true
		}
		text := describe(left)
		if err != nil {
			text = err.Error()
		}
		if e.left == "" {
			a.log.Info("command of an action has exited, but processes that it started are still running", "action", t.id, "processes", text)
			a.showWait(t, "the command has exited, but processes that it started are still running: "+text)
		}
		e.left = text
		if !retry.Sleep(ctx, wait) {
			return false
		}
	}
}

// exited returns a channel that is closed when a child process exits. It does not reap the child, so the PID is not reused yet.
func exited(pid int) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	return done
}

func conclusion(process *os.ProcessState, err error) wire.State {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return wire.State{Phase: wire.PhaseDone}
	case errors.As(err, &exit) || process != nil && !process.Success():
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeExit, "the command ended with "+process.String())}
	default:
		return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, "the command's end cannot be read: "+err.Error())}
	}
}

// exitCode returns the exit status as a shell reports it. If a signal killed the process, that is 128 plus the signal number.
func exitCode(process *os.ProcessState) int {
	if status, ok := process.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return process.ExitCode()
}
