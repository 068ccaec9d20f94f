//go:build outside

package mysql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/figures"
)

func TestFiguresOfAHandOver(t *testing.T) {
	figures.Wanted(t)
	for product, server := range map[string]func(*testing.T) flavor{"MariaDB 10.11": mariaDB, "MySQL 8.4": func(t *testing.T) flavor { return mySQL(t, "8.4") }} {
		for kind, semiSync := range map[string]bool{"asynchronous": false, "semi-synchronous": true} {
			t.Run(product+" "+kind, func(t *testing.T) {
				l := movable(drivertest.NewLab(t), server(t), semiSync, true).handingOver()
				for _, n := range l.nodes {
					n.do("SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1")
				}
				l.AttachAsInstalled().WithWriters(l).Measure(product+", "+kind, nil)
			})
		}
	}
}
