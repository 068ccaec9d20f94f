package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheMemoryAndNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		"memory":  &past{},
		noteGroup: &pause{}, noteElection: &election{}, noteFile: &savedFile{}, noteCopy: &fileCopy{}, noteDemotion: &demotion{},
		notePaused: "", noteAsked: "", noteRunID: "", noteDemoted: "", noteFollows: "", noteReplicas: "",
	})
}
