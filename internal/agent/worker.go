package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// journalInterval is how long a worker waits before it retries a failed journal write.
const journalInterval = time.Second

// work runs the queued actions, one after the other, until the queue is empty or the agent is closed.
func (a *Agent) work() {
	for {
		t, ctx := a.next()
		if t == nil {
			return
		}
		a.facts.invalidate()
		a.log.Info("action starts", "action", t.id, "kind", t.kind)
		if a.cfg.OnStart != nil {
			a.cfg.OnStart(t.entry.Action)
		}
		a.recordDigest(t)
		state := t.run(ctx, t)
		a.facts.invalidate()
		a.finish(t, state)
		// Probe soon after a built-in action, because the probe starts any work that the action left pending.
		if _, builtin := a.cfg.Builtins[t.kind]; builtin {
			a.facts.probeSoon()
		}
		ended := []any{"action", t.id, "phase", state.Phase, "error", hclog.Fmt("%s", state.Error)}
		if line := output.LastLine(state.StderrTail); line != "" && state.Phase == wire.PhaseFailed {
			ended = append(ended, "stderr", line)
		}
		a.log.Info("action ended", ended...)
		if a.cfg.OnEnd != nil {
			a.cfg.OnEnd()
		}
	}
}

// next records the start of the first queued action in the journal, and returns that action. It returns nil if the queue is empty or
// the agent is closed, and the worker then exits.
func (a *Agent) next() (*task, context.Context) {
	for {
		t, ctx, err := a.start()
		if err == nil {
			return t, ctx
		}
		a.log.Error("action cannot start: the journal cannot be written", "error", err)
		a.waitForJournal(t, err)
	}
}

// start makes one attempt to record the start of the first queued action. On error, it returns the action that could not start.
func (a *Agent) start() (*task, context.Context, error) {
	a.change.Lock()
	defer a.change.Unlock()
	a.mu.Lock()
	if a.state != stateOpen || len(a.queue) == 0 {
		a.working = false
		a.mu.Unlock()
		return nil, nil, nil
	}
	t := a.queue[0]
	a.mu.Unlock()
	e := *t.entry
	e.Action.State.Phase, e.Action.State.Waiting = wire.PhaseRunning, ""
	if err := a.journal.Write(journal.Change{Put: &e}); err != nil {
		return t, nil, fmt.Errorf("write the start of action %s to the journal: %w", e.Action.ID, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, stop := context.WithCancelCause(context.Background())
	t.entry, t.stop = &e, stop
	return t, ctx, nil
}

// update changes the entry of a running action. If the argument "durable" is true, the change survives a crash once update() returns
// nil.
func (a *Agent) update(t *task, durable bool, modify func(*journal.Entry)) error {
	a.change.Lock()
	defer a.change.Unlock()
	e := *t.entry
	modify(&e)
	if durable {
		if err := a.journal.Write(journal.Change{Put: &e}); err != nil {
			return err
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	t.entry = &e
	return nil
}

// showWait sets the reason why an action is waiting. The reason is not written to the journal.
func (a *Agent) showWait(t *task, why *reason.Reason) {
	_ = a.update(t, false, func(e *journal.Entry) { // only a durable update can fail
		state := &e.Action.State
		state.Waiting, state.WaitingReason, state.Details = actionReason(why)
	})
}

// finish writes an action's result to the journal, and only then publishes it. It retries a failed write until the agent closes.
func (a *Agent) finish(t *task, state wire.State) {
	for {
		err := a.tryFinish(t, state)
		if err == nil {
			return
		}
		a.log.Error("end of an action cannot be written to the journal", "action", t.id, "error", err)
		if !a.waitForJournal(t, err) {
			return // after a restart, the agent reports the action as lost
		}
	}
}

func (a *Agent) tryFinish(t *task, state wire.State) error {
	a.change.Lock()
	defer a.change.Unlock()
	e := *t.entry
	e.Process = nil
	e.End(state)
	if err := a.journal.Write(journal.Change{Put: &e}); err != nil {
		return fmt.Errorf("write the end of action %s to the journal: %w", t.id, err)
	}
	t.stop(nil)
	a.conclude(t, &e)
	a.purge(failpoint.Wall())
	return nil
}

// conclude publishes a task's result and removes the task from the queue. The result must already be in the journal.
func (a *Agent) conclude(t *task, e *journal.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t.entry = e
	delete(a.live, e.Action.ID)
	for i, other := range a.queue {
		if other == t {
			a.queue = append(a.queue[:i:i], a.queue[i+1:]...)
			break
		}
	}
	if len(a.queue) == 0 {
		a.queue = nil
	}
	close(t.ended)
}

// waitForJournal reports a failed journal write as the action's wait reason, and sleeps until the next retry. It returns false if
// the agent is closed.
func (a *Agent) waitForJournal(t *task, failed error) bool {
	a.showWait(t, reason.Text("the agent cannot "+validReason(failed)))
	timer := time.NewTimer(journalInterval)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-a.closing:
		return false
	}
}

func failure(code, message string) json.RawMessage { return failureOf(code, reason.Text(message)) }

// failureOf is like failure, and keeps the advice of an error apart from its cause.
func failureOf(code string, err error) json.RawMessage {
	parts := reason.Of(err).Value().Parts().Within(record.MaxReason)
	raw, _ := json.Marshal(wire.Error{Code: code, Message: parts.String(), Reason: wire.Reason(parts)})
	return raw
}

// errorOf decodes the error in the state of a failed action.
func errorOf(state wire.State) (e wire.Error) {
	_ = json.Unmarshal(state.Error, &e)
	return e
}
