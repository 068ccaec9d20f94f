package mysql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheMemoryAndNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		"memory": &memory{}, noteBefore: &savedState{}, noteOwnStop: "",
	})
}
