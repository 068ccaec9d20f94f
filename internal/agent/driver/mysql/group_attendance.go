package mysql

import (
	"cmp"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// This file decides whether a member should join its group again after a start by the agent.

// attendance tells whether a member was in its group when it went down, because Prepare cannot ask a server that has crashed. It is
// zero for a server without Group Replication.
type attendance struct {
	StartID string `json:"start_id"`         // the last process that has answered
	In      bool   `json:"in,omitempty"`     // whether that process was in its group then
	Former  string `json:"former,omitempty"` // the process before it, if that one was in its group to its end
}

// with returns the attendance after a status check.
func (t attendance) with(a *answers) attendance {
	switch id := a.Own.startID(); {
	case !a.Own.isGroup():
		return attendance{}
	case a.inOwnGroup():
		return attendance{StartID: id, In: true}
	default:
		return attendance{StartID: id, Former: t.formerMember(id)}
	}
}

// formerMember returns the start ID of the process before the given one, or "" if that process was outside its group at its end.
func (t attendance) formerMember(startID string) string {
	switch {
	case t.StartID == startID:
		return t.Former
	case t.In:
		return t.StartID
	}
	return ""
}

// inOwnGroup is false for a member that has not joined, that somebody has taken out of its group, or that has founded another.
func (a *answers) inOwnGroup() bool { return a.Own.self().State != offline && a.rivalGroup() == nil }

// stoppedMember returns the start ID before the agent's stop, or "" if the agent should not let the server join its group.
func (m *mysql) stoppedMember(own *server, notes driver.Notes) string {
	if notes.Get(driver.NoteUnprepared) == "" {
		return notes.Get(noteMember)
	}
	return cmp.Or(notes.Get(noteMember), m.attendance.Load().formerMember(own.startID()))
}
