//go:build outside

package recipes_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func testPatroni(t *testing.T) {
	x := installPatroni(t, "../../examples/patroni")
	x.whileWriting(x.table, func() { x.run("builtin.restart", nil, record.RunDone) })
	x.checkDone("restart", 3)

	x.whileWriting(x.table, func() {
		x.run("change-parameter", record.Document{"name": "shared_buffers", "value": "24MB"}, record.RunDone)
	})
	for _, port := range x.ports[:3] {
		if got := x.query(x.psql(port, "SHOW shared_buffers")...); got != "24MB" {
			t.Errorf("shared_buffers is %s on port %s", got, port)
		}
	}
	x.run("change-parameter", record.Document{"name": "work_mem", "value": "64mb"}, record.RunFailed)
	x.run("change-parameter", record.Document{"name": "work_mem", "value": "8192kB"}, record.RunDone) // PostgreSQL shows 8MB
}

// testPausedUpgrade tests a playbook's maintenance mode and the packaged probe on a real Patroni cluster.
func testPausedUpgrade(t *testing.T) {
	x := installPatroni(t, "testdata/paused")
	// The probe reads the cluster's parameters from a file that Patroni writes only after the server has started.
	wait.ForText(t, "shared_buffers", func() string { return x.Do("node", "get", "pg-1", "--cluster", "patroni", "-o", "json") })
	x.whileWriting(x.table, func() { x.run("upgrade", x.upgrade, record.RunDone) })
	x.checkDone("install", 3)
	x.checkDone("restart", 3)
	if x.lastEvent("maintenance.entered").IsZero() || x.paused() {
		t.Error("the upgrade has not both entered and left maintenance mode")
	}
}

type patroni struct {
	installation
	bin     string // the directory of the PostgreSQL programs
	table   *table
	upgrade record.Document // the params that install the running version again
}

func installPatroni(t *testing.T, folder string) patroni {
	x := patroni{bin: "/usr/lib/postgresql/VERSION/bin"}
	if servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres"); len(servers) > 0 {
		x.bin = filepath.Dir(servers[len(servers)-1])
	}
	for _, program := range []string{"patroni", "etcd", "curl", "jq", "ps", x.bin + "/postgres"} {
		testenv.Program(t, "patroni", program)
	}
	x.installation = install(t, folder, "patroni", 8, "POSTGRESQL_BIN="+x.bin)
	primary := []string{x.bin + "/psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d",
		"user=postgres target_session_attrs=read-write host=127.0.0.1,127.0.0.1,127.0.0.1 port=" + strings.Join(x.ports[:3], ",")}
	x.query(append(primary, "-c", "CREATE TABLE IF NOT EXISTS written (value int PRIMARY KEY)")...)
	x.table = &table{
		client: func() []string { return primary },
		insert: "INSERT INTO written VALUES (%d) RETURNING 'OK';",
		list:   func(port string) []string { return x.psql(port, "SELECT value FROM written") },
	}
	version, _, _ := strings.Cut(x.query(x.psql(x.ports[0], "SHOW server_version")...), " ")
	x.upgrade = record.Document{"version": version, "reinstall": true}
	return x
}

func (x patroni) psql(port, statement string) []string {
	return []string{x.bin + "/psql", "-XAtq", "-h", "127.0.0.1", "-p", port, "-U", "postgres", "-c", statement}
}

// paused reports whether any member that answers is in maintenance mode.
func (x patroni) paused() bool {
	x.T.Helper()
	var answers string
	for _, port := range x.ports[3:6] {
		out, _ := x.output("curl", "-sS", "http://127.0.0.1:"+port+"/patroni")
		answers += out
	}
	if answers == "" {
		x.T.Fatal("no member answers")
	}
	return strings.Contains(answers, `"pause": true`)
}
