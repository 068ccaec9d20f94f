package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Builtin is an action that is compiled into the agent. Journaling, output and cancellation work as they do for a command.
type Builtin struct {
	Effect record.Effect
	// Commands names the configured actions that Run may call. Each position in the list has a fixed purpose, such as before_stop,
	// and holds "" if that action is not configured. The commands are part of the built-in action's digest.
	Commands []string
	// Run does the work. The action does not end until Run returns, even if ctx has ended.
	Run func(ctx context.Context, call *Call) error
}

// Call is one attempt of a built-in action. Writes to a Call go to the action's standard output.
type Call struct {
	agent  *Agent
	task   *task
	action wire.Action
	files  *output.Files

	warnings    []error
	startReport json.RawMessage

	mu      sync.Mutex     // guards the fields below; take it before the agent's locks
	waiting *reason.Reason // nil unless the action waits
}

// CodedError makes a built-in action fail with a specific error code.
type CodedError struct {
	Code, Message string
	ExitCode      *int // of the command that has caused the error; may be nil
	// Err, which may be nil, has Message as its text, and keeps the parts of that message.
	Err error
	// LogCommand is the command that reads the log of a server that has not started. If LogPlace is set, the command prints only the entry
	// that ended the server, and LogPlace says where that entry is. LogEntry is its text, if the agent's file allows that.
	LogCommand, LogPlace, LogEntry string
	// Instead says in whole sentences what helps, if starting the server again cannot.
	Instead string
}

// Coded returns an error with a code.
func Coded(code string, err error) *CodedError {
	return &CodedError{Code: code, Message: err.Error(), Err: err}
}

func (e *CodedError) Error() string { return e.Message }

func (e *CodedError) Unwrap() error { return e.Err }

// ExitError is the error of a command that has ended by itself, with an exit status other than 0.
type ExitError struct {
	error
	Status int
}

// prepareBuiltin returns the function that executes a built-in action.
func (a *Agent) prepareBuiltin(builtin Builtin, request wire.ActionRequest, limit time.Duration) (execution, error) {
	if _, err := argEnvironment(request.Args); err != nil {
		return nil, err
	}
	run := func(ctx context.Context, t *task) wire.State {
		return a.withFiles(ctx, t, nil, func(action wire.Action, f *output.Files) wire.State {
			call := &Call{agent: a, task: t, action: action, files: f}
			err := builtin.Run(ctx, call)
			return call.result(ctx, err)
		})
	}
	return func(ctx context.Context, t *task) wire.State {
		return withTimeout(ctx, limit, func(ctx context.Context) wire.State { return run(ctx, t) })
	}, nil
}

// result returns the state of an action that has ended with an error, which may be nil.
func (c *Call) result(ctx context.Context, err error) wire.State {
	state := wire.State{Phase: wire.PhaseDone, StartReport: c.startReport}
	if err == nil {
		state.Warning, state.WarningReason, state.Details = actionReason(reason.Join(c.warnings, "; "))
		return state
	}
	code, why := wire.CodeFailed, reason.Of(err)
	state.Phase, state.Details = wire.PhaseFailed, detailsOf(why)
	switch coded, hasCode := errors.AsType[*CodedError](err); {
	case ctx.Err() != nil:
		code, why = errorOf(stopped(ctx)).Code, reason.Errorf("%s: %w", context.Cause(ctx).Error(), why)
	case hasCode:
		code, state.ExitCode = coded.Code, coded.ExitCode
	}
	if coded, _ := errors.AsType[*CodedError](err); code == record.CodeServerDown {
		proof := why.Value().Storable()
		state.Details.Logged, state.Details.Proof, state.Details.LogCommand = proof.Logged, record.Reason{Cause: proof.Cause, Advice: proof.Advice}.String(), coded.LogCommand
		state.Details.LogPlace, state.Details.LogEntry, state.Details.Instead = coded.LogPlace, coded.LogEntry, coded.Instead
	}
	state.Error = failureOf(code, why)
	return state
}

func validReason(err error) string { return record.CleanText(err.Error(), record.MaxReason) }

// startPending starts the built-in action that a probe has asked for. If the agent is busy it does nothing, because a later probe
// will ask again.
func (a *Agent) startPending(kind string) {
	if kind == "" || a.queued() > 0 {
		return
	}
	if _, err := a.accept(wire.ActionRequest{Kind: kind}); err != nil && !errors.Is(err, errNotReady) {
		a.log.Error("a pending action cannot be started", "kind", kind, "error", err)
	}
}

// Args returns the action's arguments as a JSON object. The result is empty if there are no arguments.
func (c *Call) Args() json.RawMessage { return c.action.Args }

// Step identifies the run step that this attempt belongs to. It returns "" if there is no such step.
func (c *Call) Step() string {
	if m := c.action.Metadata; m[wire.MetaRun] != "" {
		return m[wire.MetaRun] + "/" + m[wire.MetaStage] + "/" + m[wire.MetaStep]
	}
	return ""
}

// RunID returns the ID of the run that this attempt belongs to, or "" if there is no such run.
func (c *Call) RunID() string { return c.action.Metadata[wire.MetaRun] }

// SeenUp reports whether the run believed that the server runs when it prepared this attempt.
func (c *Call) SeenUp() bool { return c.action.Metadata[wire.MetaSeenUp] == "true" }

// KeepsRunning reports whether this attempt is a hand-over that no stop follows directly.
func (c *Call) KeepsRunning() bool { return c.action.Metadata[wire.MetaKeepsRunning] == "true" }

// ID identifies the attempt.
func (c *Call) ID() string { return c.action.ID }

// WasLost reports whether the earlier action with this ID was lost, which means that the agent stopped before it could record the
// result.
func (c *Call) WasLost(id string) bool {
	earlier, _, err := c.agent.findAction(id)
	return err == nil && errorOf(earlier.State).Code == wire.CodeLost
}

// Closing returns a channel that is closed when the agent stops.
func (c *Call) Closing() <-chan struct{} { return c.agent.closing }

// Outlast returns a context that ignores the action's cancellation and timeout, and ends when the agent stops.
func (c *Call) Outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer cancel()
		select {
		case <-c.Closing():
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Write implements io.Writer.
func (c *Call) Write(p []byte) (int, error) { return c.files.Stdout.File.Write(p) }

// Say prints a line.
func (c *Call) Say(format string, args ...any) { fmt.Fprintf(c, format+"\n", args...) }

// Wait prints why the action is waiting, and reports that reason to the run. An empty reason ends the wait. Any goroutine may call
// Wait. If a running Command has a reason of its own, such as processes that it has left behind, the run sees that reason instead.
func (c *Call) Wait(why string) { c.WaitFor(reason.Text(why)) }

// WaitFor works like Wait, and keeps the advice and the members of a reason.
func (c *Call) WaitFor(cause error) {
	why := reason.Of(cause)
	c.mu.Lock()
	defer c.mu.Unlock()
	before, _, _ := actionReason(c.waiting)
	message, parts, details := actionReason(why)
	if message == before {
		return
	}
	if message != "" {
		c.Say("waiting: %s", message)
	}
	_ = c.agent.update(c.task, false, func(e *journal.Entry) { // only a durable update can fail
		if state := &e.Action.State; state.Waiting == before {
			state.Waiting, state.WaitingReason, state.Details = message, parts, details
		}
	})
	c.waiting = why
}

// Hide masks the agent's secrets and the datastore's passwords in a text.
func (c *Call) Hide(text string) string {
	return newMask(c.agent.secretsToHide(c.task), readSecrets(c.agent.cfg.Passwords)).Text(text)
}

// Stderr returns the action's standard error.
func (c *Call) Stderr() io.Writer { return c.files.Stderr.File }

// Warn prints a warning about something that the action skipped or could not check. If the action succeeds, its run shows the
// warning.
func (c *Call) Warn(message string) { c.WarnOf(reason.Text(message)) }

// WarnOf works like Warn, and keeps the advice and the members of a reason.
func (c *Call) WarnOf(problem error) {
	c.Say("warning: %s", problem)
	c.warnings = append(c.warnings, problem)
}

// SetStartReport attaches a report to the action's result.
func (c *Call) SetStartReport(report *record.StartReport) {
	c.startReport, _ = json.Marshal(report.Storable()) // these field types always encode
}

// LastError returns the last line that a command of this action has printed to standard error, with secrets masked.
func (c *Call) LastError() string {
	return output.LastLine(c.files.Stderr.Tail(newMask(c.agent.secretsToHide(c.task))))
}

// SetPayload sets the payload of the action.
func (c *Call) SetPayload(payload map[string]any) error {
	encoded, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	return os.WriteFile(c.files.PayloadPath, encoded, 0o600)
}

// Command runs a configured command as part of this action, with the same arguments. It uses the configuration that the agent had
// when it accepted the action.
func (c *Call) Command(ctx context.Context, name string) error {
	command, known := c.task.setup.Actions[name]
	if !known {
		return fmt.Errorf("this agent has no action %q", name)
	}
	if _, err := c.files.Stdin.Seek(0, io.SeekStart); err != nil {
		return err
	}
	c.Say("running action %s", name)
	state := withTimeout(ctx, command.Timeout, func(ctx context.Context) wire.State { return c.agent.execute(ctx, c.task, c.action, c.files, command) })
	c.mu.Lock()
	c.agent.showWait(c.task, c.waiting) // ends the command's own wait
	c.mu.Unlock()
	if state.Phase == wire.PhaseDone {
		return nil
	}
	err := fmt.Errorf("action %s: %s", name, errorOf(state).Message)
	if errorOf(state).Code == wire.CodeExit && state.ExitCode != nil {
		return &ExitError{err, *state.ExitCode}
	}
	return err
}
