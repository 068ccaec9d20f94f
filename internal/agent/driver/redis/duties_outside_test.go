//go:build outside

package redis

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestSentinelMayChooseOnlyAReplicaThatGuardsWritesToo(t *testing.T) {
	t.Parallel()
	const guard = "min-replicas-to-write 1"
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", guard, guard, "").watch()
	seen := l.driver(0)
	want := func(when string, refused bool) {
		t.Helper()
		p, err := seen.Driver.(driver.Predictor).Predict(t.Context(), driver.Restart{Facts: seen.Await("may stop", statustest.Free), HandsOver: true})
		if err != nil || slices.ContainsFunc(p.Harms, func(h record.Harm) bool { return h.Kind == record.HarmDropsDuty }) != refused {
			t.Errorf("%s: want refused to be %t; got %+v, %v", when, refused, p.Harms, err)
		}
	}
	want("Sentinel could choose the other replica", true)
	l.do(1, "CONFIG SET replica-priority 1")
	want("Sentinel prefers the replica with the setting", false)
}
