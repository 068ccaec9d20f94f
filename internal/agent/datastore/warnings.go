package datastore

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A driver can warn when no action is running, and a run shows only the warnings of an action that succeeds. So the agent keeps each
// warning on disk, and adds it to the next built-in action that succeeds. Until then, the warning is part of the node's status reason,
// where replictl doctor finds it. An action of another run only quotes the warning in its output, because it may no longer hold.

const (
	// keepWarning is long enough to span a weekend.
	keepWarning = 72 * time.Hour
	maxWarnings = 4
)

type warning struct {
	Text       string    `json:"text"`
	savedParts           // of Text
	At         time.Time `json:"at"`
	RunID      string    `json:"run_id,omitempty"` // the run whose hand-over or stop has caused the warning; may be empty
	// SentWith is the ID of the action that has taken the warning. The agent may have crashed before it recorded that action's result.
	SentWith string `json:"sent_with,omitempty"`
}

func (w warning) dated() *reason.Reason {
	return reason.New(record.ReasonWarning, "at %s, %w", w.At.UTC().Format(time.RFC3339), w.restore(w.Text)).On(w.Text)
}

// savedParts stand beside a whole message on the node's disk. The stored format has no version, so it must not change.
type savedParts struct {
	Advice  []string `json:"advice,omitempty"` // the clauses of the message that are advice
	Members []string `json:"members,omitempty"`
}

func save(err error) (message string, parts savedParts) {
	why := reason.Of(err).Value()
	if why.Advice != "" {
		parts.Advice = []string{why.Advice}
	}
	for _, m := range why.Members {
		parts.Members = append(parts.Members, m.Name)
	}
	return why.String(), parts
}

func (s savedParts) restore(message string) *reason.Reason {
	parts := record.SplitAdvice(message, s.Advice)
	why := reason.Text(parts.Cause).Advise("%s", parts.Advice)
	for _, name := range s.Members {
		why = why.About(reason.Named(name))
	}
	return why
}

// withWarning puts a warning before the others, and drops the oldest. It ignores an empty text.
func withWarning(all []warning, newest warning) []warning {
	if newest.Text == "" {
		return all
	}
	all = append([]warning{newest}, slices.DeleteFunc(slices.Clone(all), func(w warning) bool { return w.Text == newest.Text })...)
	return all[:min(len(all), maxWarnings)]
}

// unreported returns the recent warnings that no action has taken.
func unreported(all []warning, now time.Time) (reasons []record.NodeReason) {
	for _, w := range all {
		if w.SentWith == "" && now.Sub(w.At) < keepWarning {
			r := w.dated().Value()
			r.Kind = record.ReasonUnhealthy
			reasons = append(reasons, r)
		}
	}
	return reasons
}

// passOnWarnings attaches the warnings that have not reached any run to an action that has succeeded.
func (a *attempt) passOnWarnings(began time.Time) {
	todo, _ := a.pending.read() // after an error, there are no warnings
	var sent []warning
	for _, one := range todo.Warnings {
		switch {
		case one.SentWith != "" && !a.call.WasLost(one.SentWith):
			continue
		case one.At.Before(began) && one.RunID != "" && one.RunID != a.call.RunID():
			a.call.Say("run %s has left a warning: %s", one.RunID, one.dated())
		case one.At.Before(began):
			a.call.WarnOf(one.dated())
		default:
			a.call.WarnOf(one.restore(one.Text))
		}
		one.SentWith = a.call.ID()
		sent = append(sent, one)
	}
	if len(todo.Warnings) > 0 {
		_ = a.pending.change(func(p *pendingWork) { p.Warnings = sent }) // after an error, the next action repeats them
	}
}
