//go:build outside

package postgresql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestPostgreSQLIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	programs := debian(t)
	paused := &drivertest.Cause{Names: []string{"paused", "pg_wal_replay_resume()"}}
	for _, topology := range []drivertest.Topology{
		{Name: "cascade", Only: drivertest.Basics("idle", "replica hangs and lags", "findings"), LagCause: paused, Start: func(in *drivertest.Lab) drivertest.Cluster {
			l := newLab(in, programs, "")
			l.standby(l.standby(l.members[0].address, true, "").address, true, "")
			return l.withAgents(", primary: in_place")
		}},
		{Name: "synchronous", Start: func(in *drivertest.Lab) drivertest.Cluster {
			l := newLab(in, programs, `synchronous_standby_names = 'ANY 1 ("pg-2", "pg-3")'`)
			l.standby(l.members[0].address, true, "")
			l.standby(l.members[0].address, true, "")
			return l.withAgents(", primary: in_place")
		}},
	} {
		t.Run(topology.Name, func(t *testing.T) {
			t.Parallel()
			topology.Name, topology.Measured = "PostgreSQL "+topology.Name, true
			drivertest.Run(t, topology)
		})
	}
}

func TestTheNewestPostgreSQLIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	drivertest.Run(t, drivertest.Topology{Name: "PostgreSQL 18", Start: func(in *drivertest.Lab) drivertest.Cluster {
		l := newLab(in, conda(t, "18"), "")
		l.standby(l.members[0].address, true, "")
		l.standby(l.members[0].address, true, "")
		return l.withAgents(", primary: in_place")
	}})
}
