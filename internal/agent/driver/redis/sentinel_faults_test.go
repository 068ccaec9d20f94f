//go:build integration

package redis

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// tellSentinels runs SENTINEL SET on all Sentinels.
func (l *lab) tellSentinels(settings string) *lab {
	for _, s := range l.sentinels {
		l.Must(s.Do(l.Context(), arguments("SENTINEL SET orders "+settings)...).Err())
	}
	return l
}

// patient keeps the Sentinels from failing over by themselves, and from giving up.
const patient = "down-after-milliseconds 60000 failover-timeout 60000"

// underSentinel starts three servers, of which the second will take over.
func underSentinel(settings string) func(*drivertest.Lab) drivertest.Direct {
	return func(l *drivertest.Lab) drivertest.Direct {
		return replicated(l, testenv.Redis(l), "", "", "replica-priority 1", "").watch().tellSentinels(settings)
	}
}

var agentFrozenInPause = drivertest.Fault{Name: "agent frozen before the request", Start: underSentinel(patient), Phase: 1, FreezeAgent: true,
	Names: []string{"Writes are paused"}}

// sentinel_outside_test.go has more faults.
func TestAPauseRaisesAnAlarmEvenIfItsAgentIsFrozen(t *testing.T) {
	t.Parallel()
	drivertest.RunFaults(t, agentFrozenInPause)
}
