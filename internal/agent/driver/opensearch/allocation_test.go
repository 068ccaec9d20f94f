package opensearch

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
)

func TestANodeThatCannotJoinMayBeRestartedAgain(t *testing.T) {
	if err := new(opensearch).Finish(t.Context(), statustest.Notes{noteOwner: "id"}); !driver.IsHarmless(err) {
		t.Errorf("want the limit on allocation pending, and harmless to a stop; got %v", err)
	}
}
