package agent

import (
	"encoding/json"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// journal holds an agent's actions and terms. Only find() and finished() may be called concurrently.
type journal interface {
	// id returns the random ID that was generated when the journal was created.
	id() string
	terms() (map[string]int64, error)
	// unfinished returns the actions that have not ended, in order of acceptance.
	unfinished() ([]*entry, error)
	// find reports whether an ID was ever written, and returns its entry. The entry is nil if it has been purged.
	find(id string) (e *entry, known bool, err error)
	// finished returns the most recently finished actions, newest first.
	finished(limit int) ([]wire.ActionSummary, error)
	// write stores the changes atomically. When it returns, they are durable even if the machine crashes.
	write(...change) error
	// purge drops the entries of actions that finished before the given time, up to the limit. The journal keeps their IDs.
	purge(before time.Time, limit int) (dropped int, err error)
	close() error
}

// change is one write to the journal: a new highest term, an entry, or both.
type change struct {
	installation string
	term         int64
	put          *entry
}

// entry is an action in a journal.
type entry struct {
	Action wire.Action `json:"action"`
	// Seq orders unfinished actions by acceptance.
	Seq uint64 `json:"seq,omitempty"`
	// Process is the leader of the command's session.
	Process *process `json:"process,omitempty"`
}

// end sets the final state.
func (e *entry) end(state wire.State) {
	now := failpoint.Wall().UTC()
	state.Digest = e.Action.State.Digest
	e.Action.State = state
	e.Action.FinishedTime = &now
}

func (e *entry) fail(code, message string) {
	e.end(wire.State{Phase: wire.PhaseFailed, Payload: e.Action.State.Payload, Error: failure(code, message)})
}

func (e *entry) summary() wire.ActionSummary {
	return wire.ActionSummary{ID: e.Action.ID, Kind: e.Action.Kind, Phase: e.Action.State.Phase}
}

func failure(code, message string) json.RawMessage {
	raw, _ := json.Marshal(wire.Error{Code: code, Message: message})
	return raw
}

// errorOf decodes the error in the state of a failed action.
func errorOf(state wire.State) (e wire.Error) {
	_ = json.Unmarshal(state.Error, &e)
	return e
}
