//go:build outside

package postgresql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestAnEditWithoutAReloadNeedsARestart(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, true, "")
		fleet := l.withAgents("").Attach()
		defer fleet.ShowIfFailed()
		fleet.JudgePendingEdit(standby.Server, func() {
			standby.sql("ALTER SYSTEM SET work_mem = '5MB'")
			fleet.Do("plan", drivertest.Quick)
			standby.reload()
		}, func() { standby.sql("ALTER SYSTEM SET shared_buffers = '9MB'") })
	})
}
