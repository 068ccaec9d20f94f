package driver

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheSharedNotesAndModesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		NoteLeft: "", NoteWarning: "", NoteAdvice: "", NoteMembers: "",
		"hand-over modes": []HandOverMode{NoHandOverNeeded, CanHandOver, CannotHandOver, Alone},
	})
}
