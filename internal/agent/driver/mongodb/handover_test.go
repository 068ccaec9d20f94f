package mongodb

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
)

func TestOnlyAMemberThatCannotBeElectedMayStopBeforeItsReturn(t *testing.T) {
	for replicaSet, want := range map[*set]bool{nil: true, {}: false} {
		err := new(mongodb).awaitReturn(t.Context(), new(hello), replicaSet, statustest.Notes{})
		if err == nil || driver.IsHarmless(err) != want {
			t.Errorf("want the election pending, and harmless to a stop: %t; got %v", want, err)
		}
	}
}
