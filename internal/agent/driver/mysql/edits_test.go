//go:build outside

package mysql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestOnlyAnEditOfAnOptionFileNeedsARestart(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only\nmax_connections=50")
		replica, fleet := l.nodes[1], l.Attach()
		defer fleet.ShowIfFailed()
		fleet.JudgePendingEdit(replica.Server, func() {
			replica.do("SET GLOBAL max_connections = 77, GLOBAL slow_query_log = ON")
			replica.editFile(func(old string) string { return old })
		}, func() { replica.addOptions("max_user_connections=40") })
		fleet.JudgePendingEdit(replica.Server, func() { replica.addOptions("# a comment") }, func() { replica.addOptions("binlog_ignore_db=scratch") })
	})
}
