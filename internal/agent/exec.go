package agent

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxExecs limits how many read-only commands run concurrently.
	maxExecs = 4
	// maxExecLog is how many bytes a read-only command may print before it is stopped. Its whole output is held in memory.
	maxExecLog = 1 << 20
	// execKillWait is how long the response waits for killed processes to exit.
	execKillWait = 500 * time.Millisecond
)

var errExecPrints = fmt.Errorf("the command was stopped, because it printed more than %d MiB", maxExecLog>>20)

// postExec runs a read-only command and responds with its output. It bypasses the action queue and the journal.
func (a *Agent) postExec(w http.ResponseWriter, r *http.Request) error {
	var request wire.ExecRequest
	if err := readBody(r, &request); err != nil {
		return err
	}
	setup := a.Setup()
	command, limit, err := a.checkExec(setup, request)
	if err != nil {
		return err
	}
	if err := a.beginExec(maxExecs); err != nil {
		return err
	}
	defer a.workers.Done()
	ctx, cancel := context.WithTimeoutCause(r.Context(), limit, &timeoutError{limit})
	defer cancel()
	a.log.Info("read-only action starts", "kind", request.Kind)
	return answer(w, http.StatusOK, a.exec(ctx, setup, request.Kind, command))
}

// checkExec validates a request, and returns the command to run and its timeout.
func (a *Agent) checkExec(setup *Setup, request wire.ExecRequest) (Command, time.Duration, error) {
	name, external := strings.CutPrefix(request.Kind, wire.KindExternalPrefix)
	command, configured := setup.Actions[name]
	limit, err := time.ParseDuration(request.Timeout)
	switch {
	case request.Cluster != a.cfg.ClusterID || request.Node != a.cfg.NodeID:
		return command, 0, invalid("the agent at this address belongs to node %s of cluster %s", a.cfg.NodeID, a.cfg.ClusterID)
	case err != nil || limit <= 0 || limit > record.MaxExecTimeout:
		return command, 0, invalid("timeout: %q is not a duration of at most %s", request.Timeout, record.MaxExecTimeout)
	case !external || !configured:
		return command, 0, invalid("the agent's configuration has no action %q; add it with read_only: true, and reload the agent", name)
	case !command.ReadOnly:
		return command, 0, invalid("the agent's configuration does not mark action %s as read_only: true; run it in a playbook", name)
	case command.Timeout > 0:
		limit = min(limit, command.Timeout)
	}
	return command, limit, nil
}

// beginExec takes a slot for a command outside the queue, and makes Close wait for the caller. A limit of 0 is none.
func (a *Agent) beginExec(limit int32) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != stateOpen {
		return errNotReady
	}
	if limit > 0 && a.execs.Load() >= limit {
		return invalid("%d read-only actions are running already; try again in a moment", maxExecs)
	}
	a.execs.Add(1)
	a.workers.Add(1)
	return nil
}

// exec runs a command until it exits, and then kills any leftover processes, unless it starts a daemon. Call beginExec first.
func (a *Agent) exec(ctx context.Context, setup *Setup, kind string, command Command) (result wire.ExecAnswer) {
	action := wire.Action{ID: uuid.NewString(), Kind: kind, CreatedTime: time.Now().UTC()}
	before := readSecrets(setup.Secrets)
	f, err := output.CreateFiles(a.cfg.DataDir, action)
	var e *runningCommand
	if err == nil {
		defer f.Close()
		e, err = a.startCommand(nil, action, f, command)
	}
	if err != nil {
		a.execs.Add(-1)
		return wire.ExecAnswer{Error: &wire.Error{Code: wire.CodeFailed, Message: newMask(before).Text(err.Error())}}
	}
	result.Error = a.awaitExec(ctx, e, f)
	staysUp := command.Daemon && result.Error == nil
	if !staysUp {
		e.processes.Cgroup.Kill()
		_ = process.KillSession(e.command.Process.Pid) // endExec stops any process that survives this call
	}
	if result.Error == nil {
		_ = process.Wait(a.cfg.Reaper, e.command) // the exit code below reports a failure
		result.ExitCode = new(process.ExitCode(e.command.ProcessState))
	}
	if staysUp {
		a.execs.Add(-1)
	} else {
		a.endExec(action.ID, e)
	}
	hide := newMask(before, readSecrets(a.Setup().Secrets), readSecrets(a.cfg.Passwords))
	stdout, moreOut := f.Stdout.Head(hide)
	stderr, moreErr := f.Stderr.Head(hide)
	result.Stdout, result.Stderr, result.Truncated = stdout, stderr, moreOut || moreErr
	return result
}

// endExec stops the leftover processes of a command, and then releases its slot. It blocks for at most execKillWait, because a
// process that is stuck on a dead disk never exits. Such a process keeps the slot.
func (a *Agent) endExec(id string, e *runningCommand) {
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		defer a.execs.Add(-1)
		_ = a.stop(context.Background(), id, nil, e.processes)
		if e.command.ProcessState == nil {
			_ = process.Wait(a.cfg.Reaper, e.command)
		}
		e.processes.Cgroup.Remove()
	}()
	select {
	case <-gone:
	case <-time.After(execKillWait):
	}
}

// awaitExec returns nil when the command exits. If the command has to be stopped first, it returns the reason.
func (a *Agent) awaitExec(ctx context.Context, e *runningCommand, f *output.Files) *wire.Error {
	const sizeCheckInterval = 10 * time.Millisecond
	ticker := time.NewTicker(sizeCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-e.exited:
			return nil
		case <-ctx.Done():
			return new(errorOf(stopped(ctx)))
		case <-a.closing:
			return &wire.Error{Code: wire.CodeLost, Message: errAgentStops.Error()}
		case <-ticker.C:
			if f.Stdout.Unread()+f.Stderr.Unread() > maxExecLog {
				return &wire.Error{Code: wire.CodeFailed, Message: errExecPrints.Error()}
			}
		}
	}
}
