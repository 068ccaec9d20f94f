package datastore

import (
	"slices"
	"time"
)

// A driver can warn when no action is running, and a run shows only the warnings of an action that succeeds. So the agent keeps each
// warning on disk, and adds it to the next built-in action that succeeds. Until then, the warning is part of the node's status reason,
// where replictl doctor finds it.

const (
	// keepWarning is long enough to span a weekend.
	keepWarning = 72 * time.Hour
	maxWarnings = 4
)

type warning struct {
	Text   string    `json:"text"`
	Advice []string  `json:"advice,omitempty"` // the clauses of Text that are advice
	At     time.Time `json:"at"`
	// SentWith is the ID of the action that has taken the warning. The agent may have crashed before it recorded that action's result.
	SentWith string `json:"sent_with,omitempty"`
}

func (w warning) dated() string { return "at " + w.At.UTC().Format(time.RFC3339) + ", " + w.Text }

// withWarning puts a warning before the others, and drops the oldest. It ignores an empty text.
func withWarning(all []warning, newest warning) []warning {
	if newest.Text == "" {
		return all
	}
	all = append([]warning{newest}, slices.DeleteFunc(slices.Clone(all), func(w warning) bool { return w.Text == newest.Text })...)
	return all[:min(len(all), maxWarnings)]
}

// unreported returns the texts of the recent warnings that no action has taken.
func unreported(all []warning, now time.Time) (texts []string) {
	for _, w := range all {
		if w.SentWith == "" && now.Sub(w.At) < keepWarning {
			texts = append(texts, w.dated())
		}
	}
	return texts
}

// passOnWarnings attaches the warnings that have not reached any run to an action that has succeeded.
func (a *attempt) passOnWarnings(began time.Time) {
	todo, _ := a.pending.read() // after an error, there are no warnings
	var sent []warning
	for _, one := range todo.Warnings {
		switch {
		case one.SentWith != "" && !a.call.WasLost(one.SentWith):
			continue
		case one.At.Before(began):
			a.call.Warn(one.dated())
		default:
			a.call.Warn(one.Text)
		}
		a.call.Advise(one.Advice...)
		one.SentWith = a.call.ID()
		sent = append(sent, one)
	}
	if len(todo.Warnings) > 0 {
		_ = a.pending.change(func(p *pendingWork) { p.Warnings = sent }) // after an error, the next action repeats them
	}
}
