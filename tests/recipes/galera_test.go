//go:build outside

package recipes_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func testGalera(t *testing.T) {
	for _, program := range []string{"/usr/sbin/mariadbd", "mariadb", "wsrep_sst_rsync", "rsync", "ps"} {
		testenv.Program(t, "galera", program)
	}
	x := install(t, "../../examples/galera", "galera", 12)
	x.query(mariadb(x.ports[0], "-e", "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.written (value int PRIMARY KEY)")...)
	connections := 0
	table := &table{
		client: func() []string { connections++; return mariadb(x.ports[connections%3]) },
		insert: "INSERT INTO shop.written VALUES (%d); SELECT 'OK';",
		list:   func(port string) []string { return mariadb(port, "-e", "SELECT value FROM shop.written") },
	}

	before := x.awaitGaleraProbe("db-1")
	x.whileWriting(table, func() { x.run("builtin.restart", nil, record.RunDone) })
	x.checkDone("restart", 3)
	if after := x.awaitGaleraProbe("db-1"); after.StartID == before.StartID {
		t.Errorf("want the probe to report a new start_id after the restart; got %q again", after.StartID)
	}

	x.whileWriting(table, func() {
		x.run("backup", record.Document{"database": "missing"}, record.RunFailed)
		x.checkDone("resync", 2)
		x.run("backup", record.Document{"database": "shop"}, record.RunDone)
	})
	dumps, _ := filepath.Glob(filepath.Join(x.Dir, "backups/*"))
	if len(dumps) != 1 || !strings.Contains(x.query("zcat", dumps[0]), "INSERT INTO `written`") {
		t.Errorf("want one dump with rows, got %v", dumps)
	}
	for _, port := range x.ports[:3] {
		if x.query(mariadb(port, "-e", "SELECT @@wsrep_desync")...) != "0" {
			t.Errorf("the node on port %s is still desynced", port)
		}
	}

	x.run("bootstrap", nil, record.RunFailed) // the run fails, because the cluster is already running
	x.checkDone("position", 0)

	// Only db-2 gets the last rows. Then db-2 crashes, so its grastate.dat has no position.
	w := x.write(table)
	x.Service("stop", "db-1", "mariadb")
	w.awaitRows()
	x.Service("stop", "db-3", "mariadb")
	rows := w.stop()
	x.Service("kill", "db-2", "mariadb")
	if info := x.galeraProbe("db-2"); info.Status != "UNAVAILABLE" {
		t.Errorf("want the probe to report a dead server as UNAVAILABLE; got %+v", info)
	}
	x.run("bootstrap", nil, record.RunDone)
	if first := x.checkDone("bootstrap", 1)[0]; first != "db-2" {
		t.Fatalf("the cluster was started from %s", first)
	}
	x.checkRows(table, rows)
	for _, node := range []string{"db-1", "db-2", "db-3"} {
		x.Service("kill", node, "mariadb") // faster than stop.sh
	}
}

// galeraProbe runs the packaged probe against a node. The example's agents use the driver instead.
func (x installation) galeraProbe(node string) agent.Info {
	x.T.Helper()
	command := []string{"../../examples/probes/galera-probe", "--defaults-file=" + filepath.Join(x.Dir, node, "my.cnf")}
	info, err := agent.CommandProbe(command, time.Minute, nil)(x.T.Context())
	x.Must(err)
	return info
}

// awaitGaleraProbe waits until the packaged probe reports a healthy, caught-up node in a cluster of three.
func (x installation) awaitGaleraProbe(node string) (info agent.Info) {
	x.T.Helper()
	wait.For(x.T, "the probe to report a healthy node", func() error {
		info = x.galeraProbe(node)
		if info.Status != "HEALTHY" || len(info.Shards) != 1 || fmt.Sprint(info.Attributes["cluster_size"]) != "3" || info.Attributes["clients"] == nil {
			return fmt.Errorf("the facts are %+v", info)
		}
		if s := info.Shards[0]; s.ID != "shop" || s.MinHealthyCopies != 2 || s.Lag == nil || s.Lag.Value != 0 {
			return fmt.Errorf("the shard is %+v", s)
		}
		return nil
	})
	return info
}

func mariadb(port string, args ...string) []string {
	return append([]string{"mariadb", "--no-defaults", "-BNn", "--skip-reconnect", "-uroot", "-h127.0.0.1", "-P" + port}, args...)
}
