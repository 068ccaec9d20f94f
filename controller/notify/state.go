package notify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// This file says whether a hook works, and notices when somebody has mended it.

// failsAfter is how long a receiver may be unavailable before its hook counts as failing. A refusal counts at once.
const failsAfter = 30 * time.Second

// failure describes the attempts since a hook last took a message.
type failure struct {
	since time.Time
	last  *sendError
}

// noteResult records the result of an attempt. The argument failed is nil for a success.
func (h *hook) noteResult(failed *sendError) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if failed == nil {
		h.failure = failure{}
	} else {
		h.failure = failure{cmp.Or(h.failure.since, time.Now()), failed}
	}
}

// States describes the hooks for a checkup. It rereads their files. The results of attempts count only while this process leads.
func (h *Hooks) States(leads bool) []record.HookState {
	states := []record.HookState{}
	if h == nil {
		return states
	}
	for _, hook := range h.hooks {
		states = append(states, hook.state(leads))
	}
	return states
}

func (h *hook) state(leads bool) record.HookState {
	to, _ := h.receiver() // the files were valid when the hook was made
	state := record.HookState{Name: h.Name, Receiver: to.digest(), Settings: digestOf(h.Format, slices.Sorted(slices.Values(h.On)), h.MinRank,
		slices.Sorted(slices.Values(h.Clusters)), fmt.Sprint(h.Children, h.Addresses), h.Matchers)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.failure; h.failed != "" {
		state.Failure = h.failed + "; the previous content is in use until replicore restarts"
	} else if leads && f.last != nil && (f.last.isRefusal() || time.Since(f.since) >= failsAfter) {
		state.Failure = record.CleanText(f.last.text, maxReason)
	}
	return state
}

// digest changes with the URL and the secrets.
func (r *receiver) digest() string { return digestOf(r.url.String(), r.keys, r.routingKey) }

// Repairs counts the reasons to try a hook again at once: its files have changed, or a person has asked for that.
func (n *Notifier) Repairs(name string) int64 {
	h := n.queue(name).hook
	_, _ = h.receiver() // it notices a change
	return h.repairs.Load()
}

// Resend tries again at once what waits for a hook, except the events of runs that have been given up. It returns store.ErrNotFound if
// the leader lacks the hook.
func (n *Notifier) Resend(name string) error {
	q := n.queue(name)
	if q == nil {
		return fmt.Errorf("hook %s: %w", name, store.ErrNotFound)
	}
	q.resend()
	return nil
}

func (q *queue) resend() {
	q.hook.setGone("")
	q.hook.repairs.Add(1)
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.runs {
		if !e.since.IsZero() {
			e.due = time.Now()
		}
	}
	q.signal()
}
