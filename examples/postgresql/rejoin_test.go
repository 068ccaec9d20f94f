//go:build outside

package postgresql_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// The test wraps pg_rewind so that it rejects --config-file, as in PostgreSQL 13 and 14.
func TestAnOldPrimaryJoinsAgainWithoutACopyOfAllData(t *testing.T) {
	installed, err := filepath.Glob("/usr/lib/postgresql/*/bin") // Debian's location of the server programs
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", strings.Join(append(installed, os.Getenv("PATH")), ":"))
	real := cmp.Or(os.Getenv("POSTGRESQL_BIN"), filepath.Dir(testenv.Program(t, "postgresql", "pg_rewind")))
	dir, err := os.MkdirTemp("", "rejoin-test-") // the user postgres cannot enter t.TempDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	programs := filepath.Join(dir, "bin")
	for _, directory := range []string{dir, programs} {
		if err := os.MkdirAll(directory, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(directory, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	script := func(name, text string) {
		t.Helper()
		path := filepath.Join(programs, name)
		_ = os.Remove(path)
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"initdb", "postgres", "pg_ctl", "pg_controldata", "pg_basebackup"} {
		script(name, "exec "+filepath.Join(real, name)+` "$@"`)
	}
	script("pg_rewind", `case "$*" in *--config-file*) echo "pg_rewind: unrecognized option '--config-file'" >&2; exit 1 ;; esac
exec `+filepath.Join(real, "pg_rewind")+` "$@"`)
	script("repliagent", "exit 0") // this test runs the scripts directly, without agents

	ports := strings.Fields(example.Ports(t, 3))
	run := func(env, name string, args ...string) {
		t.Helper()
		log, err := os.Create(filepath.Join(dir, "log")) // not a pipe, which the started servers would keep open
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		command := exec.Command(name, args...)
		command.Env = append(os.Environ(), "DIR="+filepath.Join(dir, "nodes"), "BIN="+programs, "POSTGRESQL_BIN="+programs, "PORTS="+strings.Join(ports, " "), env)
		command.Stdout, command.Stderr = log, log
		if err := command.Run(); err != nil {
			output, _ := os.ReadFile(log.Name())
			t.Fatalf("%s %v: %v\n%s", name, args, err, output)
		}
	}
	sql := func(port, statement string) {
		t.Helper()
		run("", "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", statement, "host=127.0.0.1 user=postgres dbname=postgres port="+port)
	}
	run("", "./setup.sh")
	t.Cleanup(func() { run("", "./stop.sh") })
	run("", "./start.sh")

	old := filepath.Join(dir, "nodes", "pg-1")
	sql(ports[0], "CREATE TABLE written (value int)")
	run("", "sh", "-c", `. ./lib.sh; as_postgres pg_ctl stop --mode immediate --pgdata "$data"`, "sh", old) // as in a crash
	sql(ports[1], "SELECT pg_promote(true, 60)")
	sql(ports[1], "CHECKPOINT")

	script("pg_basebackup", "echo all data would be copied >&2; exit 1")
	run("REPLICANTE_ARG_PRIMARY=127.0.0.1:"+ports[1], "./rejoin", old)
}
