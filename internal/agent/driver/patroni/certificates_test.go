//go:build outside

package patroni

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestTheCertificatesOfTheAPIAndOfPostgreSQLAreReported(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 3, "", "")
	only := l.members[0]
	only.Datastore += ", sql: {" + l.Secured() + "}"
	l.Attach().AwaitNode(only.Server, "reports both ports", func(n record.Node) bool { return n.Upkeep != nil && len(n.Upkeep.Certificates) == 2 })
}
