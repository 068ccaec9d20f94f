// Package journal stores an agent's actions and the highest terms that it has seen, so that no action starts twice.
package journal

import (
	"encoding/json"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// Journal holds an agent's actions and terms. Only Find() and Finished() may be called concurrently.
type Journal interface {
	// ID returns the random ID that was generated when the journal was created.
	ID() string
	Terms() (map[string]int64, error)
	// Unfinished returns the actions that have not ended, in order of acceptance.
	Unfinished() ([]*Entry, error)
	// Find reports whether an ID was ever written, and returns its entry. The entry is nil if it has been purged.
	Find(id string) (e *Entry, known bool, err error)
	// Finished returns the most recently finished actions, newest first.
	Finished(limit int) ([]wire.ActionSummary, error)
	// Write stores the changes atomically. When it returns, they are durable even if the machine crashes.
	Write(...Change) error
	// Purge drops the entries of actions that finished before the given time, up to the limit. The journal keeps their IDs.
	Purge(before time.Time, limit int) (dropped int, err error)
	Close() error
}

// Change is one write to the journal: a new highest term, an entry, or both.
type Change struct {
	Installation string
	Term         int64
	Put          *Entry
}

// Entry is an action in a journal.
type Entry struct {
	Action wire.Action `json:"action"`
	// Seq orders unfinished actions by acceptance.
	Seq uint64 `json:"seq,omitempty"`
	// Process is the leader of the command's session.
	Process *process.Leader `json:"process,omitempty"`
}

// End sets the final state.
func (e *Entry) End(state wire.State) {
	now := failpoint.Wall().UTC()
	state.Digest = e.Action.State.Digest
	e.Action.State = state
	e.Action.FinishedTime = &now
}

// Fail ends the action as FAILED, and keeps its payload.
func (e *Entry) Fail(code, message string) {
	raw, _ := json.Marshal(wire.Error{Code: code, Message: message})
	e.End(wire.State{Phase: wire.PhaseFailed, Payload: e.Action.State.Payload, Error: raw})
}

// Summary returns the action as lists show it.
func (e *Entry) Summary() wire.ActionSummary {
	return wire.ActionSummary{ID: e.Action.ID, Kind: e.Action.Kind, Phase: e.Action.State.Phase}
}
