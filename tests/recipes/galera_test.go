//go:build outside

package recipes_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func testGalera(t *testing.T) {
	for _, program := range []string{"/usr/sbin/mariadbd", "mariadb", "wsrep_sst_rsync", "rsync", "ps"} {
		testenv.Program(t, "galera", program)
	}
	x := install(t, "galera", 12)
	x.query(mariadb(x.ports[0], "-e", "CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.written (value int PRIMARY KEY)")...)
	connections := 0
	table := &table{
		client: func() []string { connections++; return mariadb(x.ports[connections%3]) },
		insert: "INSERT INTO shop.written VALUES (%d); SELECT 'OK';",
		list:   func(port string) []string { return mariadb(port, "-e", "SELECT value FROM shop.written") },
	}

	x.whileWriting(table, func() { x.run("rolling-restart", nil, record.RunDone) })
	x.checkDone("restart", 3)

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

	x.run("bootstrap", nil, record.RunFailed) // the cluster is running
	x.checkDone("position", 0)

	// Only db-2 has the last rows. It crashes, so its grastate.dat does not say so.
	w := x.write(table)
	x.service("stop", "db-1", "mariadb")
	w.awaitRows()
	x.service("stop", "db-3", "mariadb")
	rows := w.stop()
	x.service("kill", "db-2", "mariadb")
	x.run("bootstrap", nil, record.RunDone)
	if first := x.checkDone("bootstrap", 1)[0]; first != "db-2" {
		t.Fatalf("the cluster was started from %s", first)
	}
	x.checkRows(table, rows)
	for _, node := range []string{"db-1", "db-2", "db-3"} {
		x.service("kill", node, "mariadb") // faster than stop.sh
	}
}

func mariadb(port string, args ...string) []string {
	return append([]string{"mariadb", "--no-defaults", "-BNn", "--skip-reconnect", "-uroot", "-h127.0.0.1", "-P" + port}, args...)
}
