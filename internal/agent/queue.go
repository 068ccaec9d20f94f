package agent

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

var (
	errNotReady   = errors.New("the agent is not ready")
	errQueueFull  = errors.New("the agent's queue is full")
	errAgentStops = errors.New("the agent stopped while the action ran")
)

// invalidError means that a request is invalid, so retrying it cannot help.
type invalidError struct{ message string }

func (e *invalidError) Error() string { return e.message }

func invalid(format string, args ...any) error {
	return &invalidError{message: fmt.Sprintf(format, args...)}
}

// timeoutError is the context cause of an action that has timed out.
type timeoutError struct{ limit time.Duration }

func (t *timeoutError) Error() string { return "the action did not end within " + t.limit.String() }

// killError is the context cause of an action that a cancel request has stopped.
type killError struct{ code string }

func (k *killError) Error() string { return "the action was stopped by a cancel request" }

const maxQueue = 1000

// task is an action that was accepted and has not ended. Writing task.entry or task.stop requires both Agent.change and Agent.mu,
// and reading requires either lock. An entry is replaced, never modified in place.
type task struct {
	id    string
	kind  string
	setup *Setup // the agent's setup when it accepted the action
	entry *journal.Entry
	run   execution
	ended chan struct{}
	stop  context.CancelCauseFunc // nil until the action starts
}

var actionID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$`)

// canonicalID converts a UUID to lower case, so that each ID has only one spelling.
func canonicalID(id string) (string, error) {
	if !actionID.MatchString(id) {
		return "", invalid("%q is not a valid action ID: use a UUID", id)
	}
	if len(id) == 36 && uuid.Validate(id) == nil {
		return strings.ToLower(id), nil
	}
	return id, nil
}

// accept adds an action to the journal and to the queue. Its ID is never accepted again.
func (a *Agent) accept(request wire.ActionRequest) (string, error) {
	sender, err := readFence(request.Metadata)
	if err != nil {
		return "", invalid("%s", err)
	}
	id := uuid.NewString()
	if request.ID != "" {
		if id, err = canonicalID(request.ID); err != nil {
			return "", err
		}
	}

	a.change.Lock()
	defer a.change.Unlock()
	if !a.isOpen() {
		return "", errNotReady
	}
	if err := a.admit(sender); err != nil {
		return "", err
	}
	if _, known, err := a.journal.Find(id); err != nil {
		return "", fmt.Errorf("find action %s in the journal: %w", id, err)
	} else if known {
		return "", wire.ErrExists
	}
	setup := a.Setup()
	run, err := a.prepare(setup, request)
	if err != nil {
		return "", err
	}
	if a.queued() >= maxQueue {
		return "", errQueueFull
	}
	now := failpoint.Wall().UTC()
	created := request.CreatedTime.UTC()
	if created.IsZero() {
		created = now
	}
	a.nextSeq++
	t := &task{id: id, kind: request.Kind, setup: setup, run: run, ended: make(chan struct{}), entry: &journal.Entry{Seq: a.nextSeq, Action: wire.Action{
		ID: id, Kind: request.Kind, Args: request.Args, Metadata: request.Metadata,
		CreatedTime: created, ScheduledTime: &now, State: wire.State{Phase: wire.PhaseNew},
	}}}
	if err := a.journal.Write(journal.Change{Put: t.entry}); err != nil {
		return "", fmt.Errorf("write action %s to the journal: %w", id, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.live == nil {
		a.live = map[string]*task{}
	}
	a.live[id] = t
	a.queue = append(a.queue, t)
	if !a.working {
		a.working = true
		a.workers.Go(a.work)
	}
	return id, nil
}

// cancel prevents an action from starting. If request.Kill is set, it also stops a running action. The returned channel is closed
// when the action ends, and is nil if the action has already ended.
func (a *Agent) cancel(id string, request wire.CancelRequest) (ended <-chan struct{}, err error) {
	sender, err := readFence(request.Metadata)
	if err != nil {
		return nil, invalid("%s", err)
	}
	code := request.Code
	switch code {
	case "":
		code = wire.CodeCancelled
	case wire.CodeCancelled, wire.CodeTimeout:
	default:
		return nil, invalid("code is %q; it must be %s or %s", code, wire.CodeTimeout, wire.CodeCancelled)
	}

	a.change.Lock()
	defer a.change.Unlock()
	if !a.isOpen() {
		return nil, errNotReady
	}
	if err := a.admit(sender); err != nil {
		return nil, err
	}
	a.mu.Lock()
	t := a.live[id]
	if t != nil && t.stop != nil {
		if request.Kill {
			t.stop(&killError{code: code})
		}
		a.mu.Unlock()
		return t.ended, nil
	}
	a.mu.Unlock()
	if t == nil {
		return nil, a.forbid(id, request)
	}
	e := *t.entry
	e.Fail(code, "the action was cancelled before it started")
	if err := a.journal.Write(journal.Change{Put: &e}); err != nil {
		return nil, fmt.Errorf("write the cancellation of action %s to the journal: %w", id, err)
	}
	a.conclude(t, &e)
	return nil, nil
}

// forbid records an unknown action ID as cancelled, so that the action is rejected if it arrives later. The caller must hold
// a.change.
func (a *Agent) forbid(id string, request wire.CancelRequest) error {
	if _, known, err := a.journal.Find(id); err != nil {
		return fmt.Errorf("find action %s in the journal: %w", id, err)
	} else if known {
		return nil
	}
	now := failpoint.Wall().UTC()
	e := &journal.Entry{Action: wire.Action{ID: id, Metadata: request.Metadata, CreatedTime: now, ScheduledTime: &now}}
	e.Fail(wire.CodeNeverStarted, "the action was cancelled before this agent received it")
	if err := a.journal.Write(journal.Change{Put: e}); err != nil {
		return fmt.Errorf("write the cancellation of action %s to the journal: %w", id, err)
	}
	return nil
}

// lookup returns the current state of an action. The returned channel is closed when the action ends, and is nil if the action has
// already ended.
func (a *Agent) lookup(id string) (action wire.Action, ended <-chan struct{}, err error) {
	action, ended, err = a.findAction(id)
	if err == nil && ended == nil && !action.State.Phase.Ended() {
		// accept() has written the action to the journal but has not queued it yet. Wait for accept() to finish.
		a.change.Lock()
		defer a.change.Unlock()
		return a.findAction(id)
	}
	return action, ended, err
}

func (a *Agent) findAction(id string) (action wire.Action, ended <-chan struct{}, err error) {
	a.mu.Lock()
	if a.state != stateOpen {
		a.mu.Unlock()
		return action, nil, errNotReady
	}
	if t := a.live[id]; t != nil {
		defer a.mu.Unlock()
		return t.entry.Action, t.ended, nil
	}
	a.mu.Unlock()
	e, _, err := a.journal.Find(id)
	if err != nil {
		return action, nil, fmt.Errorf("find action %s in the journal: %w", id, err)
	}
	if e == nil {
		return action, nil, wire.ErrNotFound
	}
	return e.Action, nil, nil
}

// pending lists the actions that have not ended, in order.
func (a *Agent) pending() ([]wire.ActionSummary, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != stateOpen {
		return nil, errNotReady
	}
	list := make([]wire.ActionSummary, len(a.queue))
	for i, t := range a.queue {
		list[i] = t.entry.Summary()
	}
	return list, nil
}

func (a *Agent) isOpen() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state == stateOpen
}

func (a *Agent) queued() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.queue)
}
