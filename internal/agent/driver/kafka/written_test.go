package kafka

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		noteBy: "",
	})
}
