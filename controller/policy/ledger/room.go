package ledger

import (
	"encoding/json"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A node's record is bounded. Printed output gives way when the record is full, and the steps that undo a run's work have room of their own.

// Sizes of a node's record, in bytes.
const (
	// This many bytes must stay free when an action starts and when it ends, to leave room for later updates.
	startReserve = 64 << 10
	endReserve   = 48 << 10

	roughPart   = 512 // upper bound for an entry, action or history line, without its documents and texts
	roughSecret = 64  // upper bound for a secret reference, without its name and path
	escaped     = 6   // JSON escaping turns one byte into at most six
)

// room returns how large a node's record may be when an action starts, and with the action's payload. Ordinary steps cannot use up the
// room of a rollback, and a rollback cannot use up that of a cleanup. In those two, a payload leaves room for the next steps to start.
func (r *Records) room(a *record.Action) (atStart, withPayload int) {
	most := 2 * record.MaxRecord
	switch {
	case a.Pass == record.PassCleanup, a.Pass == record.PassMaintenance && a.Stage == record.StageExit:
		most += record.MaxRecord
	case a.Pass != record.PassRollback && !r.isAlways(a):
		return record.MaxRecord - startReserve, record.MaxRecord - endReserve
	}
	return most - startReserve, most - record.MaxRecord/2
}

func (r *Records) isAlways(a *record.Action) bool {
	for stage, step := range r.Spec.AllSteps {
		if stage == a.Stage && step.Name == a.Step {
			return step.Always
		}
	}
	return false
}

// fits reports whether a record has at most the given size, apart from its printed output.
func fits(rec record.RunNode, most int) bool {
	rec.Actions = slices.Clone(rec.Actions)
	for i := range rec.Actions {
		rec.Actions[i].StdoutTail, rec.Actions[i].StderrTail = "", ""
	}
	return excess(&rec, most) == 0
}

// dropOldOutput removes printed output while the record is full, the oldest first. The latest action keeps its output, and the output of
// failed actions goes last.
func dropOldOutput(rec *record.RunNode) {
	over := excess(rec, record.MaxRecord-startReserve)
	for _, failedToo := range []bool{false, true} {
		for i := 0; i < len(rec.Actions)-1 && over > 0; i++ {
			if a := &rec.Actions[i]; failedToo || a.State == record.ActionDone {
				over -= len(a.StdoutTail) + len(a.StderrTail)
				a.StdoutTail, a.StderrTail = "", ""
			}
		}
	}
}

// Size returns roughly how many bytes the node's record takes.
func (n *Node) Size() int {
	size := roughPart
	for i := range n.Actions {
		size += contentSize(&n.Actions[i])
	}
	return size
}

func contentSize(a *record.Action) int {
	return record.Size(a.Args) + record.Size(a.Facts) + record.Size(a.Payload) + len(a.StdoutTail) + len(a.StderrTail)
}

// excess returns by how many bytes a record exceeds the given size as JSON. It estimates the size first, to avoid encoding small records.
func excess(rec *record.RunNode, most int) int {
	rough := roughPart * (1 + len(rec.Stages) + len(rec.Actions) + len(rec.History))
	for i := range rec.Actions {
		a := &rec.Actions[i]
		rough += len(a.Digest.Action) + len(a.Digest.Program) + len(a.Digest.Shape) + len(a.Digest.Files)
		rough += len(a.AgentURL) + contentSize(a) + errorSize(a.Error)
		for _, s := range a.Secrets {
			rough += roughSecret + len(s.Name) + len(s.Path)
		}
	}
	for i := range rec.History {
		rough += errorSize(rec.History[i].Cause)
	}
	for i := range rec.Stages {
		rough += errorSize(rec.Stages[i].Cause)
	}
	if escaped*rough <= most {
		return 0
	}
	raw, err := json.Marshal(rec)
	if err != nil {
		return most
	}
	return max(len(raw)-most, 0)
}

func errorSize(err *record.Error) int {
	if err == nil {
		return 0
	}
	return len(err.Message) + record.Size(err.Data)
}

func tooLarge(what, step string, most int) *record.Error {
	return &record.Error{Code: record.CodeRecordTooLarge, Data: record.Document{"what": what, "step": step, "most": int64(most)}}
}
