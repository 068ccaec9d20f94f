package mongodb

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheMemoryAndNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		"memory":        &membership{},
		noteSteppedDown: "", noteStopping: "", noteReturnBy: "", noteHandedBack: "", noteNotReturned: "", noteKeptBy: "",
	})
}
