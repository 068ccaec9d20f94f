//go:build outside

package mysql

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

// runSuite tests semi-synchronous and asynchronous replication. Every server has read_only in its config file,
// and one replica does not start its replication automatically.
// The topology whose name begins with the argument "full" gets all trials.
func runSuite(t *testing.T, f flavor, full string) {
	readOnly, byHand := f.choose("read_only=ON\n", "super_read_only=ON\n"), f.choose("skip_slave_start\n", "skip_replica_start\n")
	primary, replica := f.semiSync(24 * time.Hour)
	for _, topology := range []drivertest.Topology{
		{Name: "semi-synchronous with GTIDs", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, f, true, readOnly+primary, readOnly+replica, readOnly+replica+byHand).startedByHand(2)
		}},
		{Name: "asynchronous without GTIDs", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, f, false, readOnly, readOnly+byHand, readOnly).startedByHand(1)
		}},
	} {
		t.Run(topology.Name, func(t *testing.T) {
			t.Parallel()
			if !strings.HasPrefix(topology.Name, full) {
				topology.Only = drivertest.Basics()
			}
			topology.Name, topology.Measured = f.name+" "+topology.Name, true
			drivertest.Run(t, topology)
		})
	}
}

// startedByHand names the replica whose replication a person has to start after a crash.
func (l *lab) startedByHand(replica int) *lab {
	n := l.nodes[replica]
	n.Revive = func() {
		n.await()
		n.do("%s", l.choose("START ALL SLAVES", "START REPLICA"))
	}
	return l
}

func TestMariaDBIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, mariaDB(t), "asynchronous")
}

func TestMySQLIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	runSuite(t, mySQL(t, "8.4"), "semi-synchronous")
}

func TestGaleraIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	drivertest.Run(t, drivertest.Topology{Name: "Galera", FailsOver: true, Measured: true,
		Start: func(l *drivertest.Lab) drivertest.Cluster { return clustered(l, 3, "") }})
}
