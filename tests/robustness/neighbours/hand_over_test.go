//go:build outside

package neighbours

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// Flags of join and of hand-over set-up.
const (
	findPrimary = " --clients find_primary --replication-user replicator --replication-password-file /root/pw"
	handOver    = " --primary hand_over" + findPrimary
	mysqlAt     = allowAll + "--driver mysql --user replicante --password-file /root/pw --address 127.0.0.1:3306"
)

// writingAnywhere runs the work under a client that tries the next server after an error. The source has a verb for the address.
func writingAnywhere(driver, source string, all []machine, work func()) {
	t := all[0].t
	t.Helper()
	var servers []*sql.DB
	for _, m := range all {
		db, err := sql.Open(driver, fmt.Sprintf(source, m.Address))
		must(t, err)
		defer func() { _ = db.Close() }()
		db.SetMaxIdleConns(0) // a machine that reboots does not close them
		servers = append(servers, db)
	}
	var at atomic.Int64
	write := func(ctx context.Context, n int) error {
		tried := at.Load()
		_, err := servers[int(tried)%len(servers)].ExecContext(ctx, fmt.Sprintf("insert into numbers values (%d)", n))
		if err != nil {
			at.CompareAndSwap(tried, tried+1)
		}
		return err
	}
	whileWriting(t, write, func() (first []int, err error) {
		for i, db := range servers {
			var numbers []int
			rows, err := db.QueryContext(t.Context(), "select n from numbers order by n")
			if err != nil {
				return nil, err
			}
			for n := 0; rows.Next() && rows.Scan(&n) == nil; {
				numbers = append(numbers, n)
			}
			if i == 0 {
				first = numbers
			}
			if err := errors.Join(rows.Err(), rows.Close()); err != nil || !slices.Equal(numbers, first) {
				return nil, errors.Join(err, fmt.Errorf("%s has other rows than %s", all[i].Name, all[0].Name))
			}
		}
		return first, nil
	}, work)
}

// maintain reboots and upgrades a whole cluster, and gives the role back to its first machine.
func maintain(core machine, cluster, packages string, all []machine) {
	core.t.Helper()
	pkg, _, _ := strings.Cut(packages, " ")
	core.do("within 60 replictl plan builtin.switchover -c " + cluster)
	rebootsOnce(func() { core.says(start("builtin.reboot", cluster), done, "handed over") }, all...)
	old := all[0].do("installed " + pkg)
	for _, m := range all {
		m.do("rebuild " + packages)
	}
	core.says(start("builtin.upgrade", cluster), done, "handed over")
	for _, m := range []machine{all[len(all)-1], all[0]} {
		m.want("installed "+pkg, old+".1")
		core.says("replictl run start builtin.switchover --yes --wait -p settle=1s -c "+cluster+" -p to="+m.Name, done, "the primary is "+m.Name)
	}
}

const postgresSource = "postgres://postgres@%%s:%d?sslmode=disable&connect_timeout=2"

func TestPlainPostgreSQLIsSetUpRebootedAndUpgradedWhole(t *testing.T) {
	t.Parallel()
	core := controlPlane(t)
	all := []machine{boot(t, "plain-a"), boot(t, "plain-b"), boot(t, "plain-c")}
	all[0].do("start_postgres main 5432")
	for _, m := range all[1:] {
		m.do("start_postgres main 5432 " + all[0].Address)
	}
	core.join("plain", postgresAt+"5432", all...)
	core.says("replictl plan builtin.reboot -c plain", done, "repliagent hand-over set-up")
	for _, m := range all {
		m.says("repliagent hand-over set-up"+findPrimary, done, "restarting repliagent")
	}
	writingAnywhere("pgx", fmt.Sprintf(postgresSource, 5432), all, func() { maintain(core, "plain", "postgresql-15", all) })
}

func TestPlainMariaDBIsRebootedAndUpgradedWhole(t *testing.T) {
	t.Parallel()
	maintainMySQL(t, "mariadb", "mariadb-server mariadb-server-core mariadb-client mariadb-client-core mariadb-common", "", " --option-file /etc/mysql/mariadb.conf.d/99-primary.cnf")
}

// This test is not parallel, because it changes what new machines mount.
func TestPlainMySQLIsRebootedAndUpgradedWhole(t *testing.T) {
	home := filepath.Dir(filepath.Dir(testenv.Program(t, "mysql", "/usr/local/lib/datastores/mysql-server-8.4/bin/mysqld")))
	controlPlane(t)
	site.network.Programs = []string{home}
	maintainMySQL(t, "mysql", "mysql-server", "package_mysql "+home+"; ", "")
}

func maintainMySQL(t *testing.T, flavor, packages, first, flags string) {
	core := controlPlane(t)
	all := []machine{boot(t, flavor+"-a"), boot(t, flavor+"-b"), boot(t, flavor+"-c")}
	all[0].do(first + "start_" + flavor)
	for _, m := range all[1:] {
		m.do(first + "start_" + flavor + " " + all[0].Address)
	}
	core.join(flavor, mysqlAt+handOver+flags, all...)
	writingAnywhere("mysql", "shop:pw@tcp(%s)/shop?timeout=2s", all, func() { maintain(core, flavor, packages, all) })
}

func TestAPlainPrimaryHandsOverForItsNeighboursReboot(t *testing.T) {
	t.Parallel()
	core := controlPlane(t)
	all := []machine{boot(t, "pair-a"), boot(t, "pair-b")}
	all[0].do("start_postgres carts 5432; start_postgres rates 5433")
	all[1].do(fmt.Sprintf("start_postgres carts 5432 %s; start_postgres rates 5433 %[1]s", all[0].Address))
	core.join("carts", postgresAt+"5432"+handOver, all...)
	core.join("rates", postgresAt+"5433"+handOver, all...)
	for _, cluster := range []string{"carts", "rates"} {
		core.await(cluster, "paired nodes", paired)
	}
	for _, m := range all { // the primary has joined first, and finds its replica by the connection
		m.want("grep -c hand_over /etc/replicante/repliagent.yaml", "2")
	}
	core.do("within 60 replictl plan builtin.reboot -c carts")
	writingAnywhere("pgx", fmt.Sprintf(postgresSource, 5432), all, func() {
		writingAnywhere("pgx", fmt.Sprintf(postgresSource, 5433), all, func() {
			rebootsOnce(func() { core.says(start("builtin.reboot", "carts"), done) }, all...)
		})
	})
	core.wantHeld("rates", all...)
	for _, port := range []string{"5432", "5433"} {
		all[1].want("psql -h $ADDRESS -U postgres -Atc 'select pg_is_in_recovery()' -p "+port, "f")
	}
}

func TestAPlainPrimaryInAContainerIsToldToStopInPlace(t *testing.T) {
	t.Parallel()
	core, m := controlPlane(t), boot(t, "docker-c")
	m.do(`systemctl -q enable --now docker.socket docker; postgres 15-novolume; start; sql "select pg_create_physical_replication_slot('standby', true)"; echo secret >/root/pw`)
	core.join("boxed", "--allow restart --driver postgresql --user postgres --password-file /root/pw --address 127.0.0.1:5432", m)
	m.says("repliagent hand-over set-up --members 127.0.0.1:5432"+findPrimary, refused, "outside containers")
	m.do(`sed -i '/^datastore:/a\  primary: hand_over\n  hand_over: {members: ["127.0.0.1:5432"], clients: find_primary, replication: {user: postgres}}' /etc/replicante/repliagent.yaml
		systemctl restart repliagent`)
	core.await("boxed", "a refused hand-over", func(n record.Node) bool { return n.Upkeep.NextStart != nil && len(n.Upkeep.NextStart.Harms) > 0 })
	core.says("replictl plan builtin.restart -c boxed", refused, "it runs in a container", "primary: in_place")
}
