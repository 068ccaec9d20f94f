package opensearch

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheLeaseAndNotesAreRead(t *testing.T) {
	stored.Values(t, map[string]any{
		"lease": &lease{}, noteOwner: "",
	})
}
