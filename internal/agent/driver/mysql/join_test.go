//go:build outside

package mysql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestJoinAsksAReplicaAboutStoppingInPlace(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mariaDB(t), true, "", "")
	l.Invite().JoinInPlace(l.nodes[1].Server, Kind.Name, l.nodes[1].address())
}
