//go:build outside

package mysql

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

// runSuite tests semi-synchronous and asynchronous replication. Every server has read_only in its config file,
// and one replica does not start its replication automatically.
func runSuite(t *testing.T, f flavor) {
	readOnly, byHand := f.choose("read_only=ON\n", "super_read_only=ON\n"), f.choose("skip_slave_start\n", "skip_replica_start\n")
	primary, replica := f.semiSync(24 * time.Hour)
	for _, topology := range []drivertest.Topology{
		{Name: "semi-synchronous with GTIDs", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, f, true, readOnly+primary, readOnly+replica, readOnly+replica+byHand)
		}},
		{Name: "asynchronous without GTIDs", Start: func(l *drivertest.Lab) drivertest.Cluster {
			return replicated(l, f, false, readOnly, readOnly+byHand, readOnly)
		}},
	} {
		t.Run(topology.Name, func(t *testing.T) {
			topology.Name = f.name + " " + topology.Name
			drivertest.Run(t, topology)
		})
	}
}

func TestMariaDBIsRestartedWithoutALoss(t *testing.T) { runSuite(t, mariaDB(t)) }

func TestMySQLIsRestartedWithoutALoss(t *testing.T) { runSuite(t, mySQL(t, "8.4")) }

func TestGaleraIsRestartedWithoutALoss(t *testing.T) {
	drivertest.Run(t, drivertest.Topology{Name: "Galera", FailsOver: true, Start: func(l *drivertest.Lab) drivertest.Cluster { return clustered(l, 3, "") }})
}
