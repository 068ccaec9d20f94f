package text

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// ForOutput returns a copy of an output stream message, with the texts of its note and its error filled in.
func ForOutput(m record.Output) record.Output {
	if m.Attempt != nil && m.Attempt.Error != nil {
		attempt := *m.Attempt
		attempt.Error = &record.Error{Code: attempt.Error.Code, Message: attemptLine(attempt.Error), Data: attempt.Error.Data}
		m.Attempt = &attempt
	}
	if m.Type == record.OutputGap {
		m.Note = &record.Error{Code: record.OutputMissing, Message: byteSize(m.Missing) + " of output left out"}
	} else if m.Note != nil {
		m.Note = &record.Error{Code: m.Note.Code, Message: outputCause(&m) + "; " + outputRemedy(&m), Data: m.Note.Data}
	}
	return m
}

func outputCause(m *record.Output) string {
	switch m.Note.Code {
	case record.OutputUnsupported:
		return "the agent of " + m.Node + " has no live output: it is of a third party"
	case record.OutputNotKept:
		return "the agent of " + m.Node + " does not have all of this output: it has expired, or there was no room for it"
	}
	return "the agent of " + m.Node + " cannot be reached" + optional(": ", values(m.Note.Data).text("error"))
}

func outputRemedy(m *record.Output) string {
	switch {
	case m.Type == record.OutputWait && m.Note.Code == record.OutputUnreachable:
		return "the output continues when it answers"
	case m.Type == record.OutputWait:
		return "the last 4 KiB of each stream follow when the attempt has ended"
	case m.Attempt.StdoutTail+m.Attempt.StderrTail == "":
		return "the run has stored no output of this attempt"
	}
	return "this is what the run has stored: the last 4 KiB of each stream"
}

func byteSize(bytes int64) string {
	switch {
	case bytes >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	case bytes >= 1<<10:
		return fmt.Sprintf("%.1f KiB", float64(bytes)/(1<<10))
	}
	return fmt.Sprintf("%d B", bytes)
}
