package postgresql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheMemoryAndNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		"memory": &memory{}, noteMembers: "", noteStandbys: "",
		noteStopping: "", noteBack: "", noteAsked: "", notePause: &ownPause{},
	})
}
