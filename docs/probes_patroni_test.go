//go:build outside

package docs_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestTheProbeOfPatroniShowsNoTextOfAParameter(t *testing.T) {
	testenv.Program(t, "patroni", "jq")
	const (
		curl = `#!/bin/sh
echo '{"state": "running", "role": "primary", "server_version": 150004, "patroni": {"scope": "orders"}}'`
		applied = `{"postgresql": {"parameters": {"max_connections": 100, "shared_buffers": "24MB", "hot_standby": true, "wal_level": "logical",
"pg_stat_statements.max": "5000", "archive_command": "PGPASSWORD=hunter2 push %p", "app.user": "swordfish", "app.password": 123456, "app.note": "1\nhunter2"}}}`
	)
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "curl"), []byte(curl), 0o700), os.WriteFile(filepath.Join(dir, "patroni.dynamic.json"), []byte(applied), 0o600)); err != nil {
		t.Fatal(err)
	}
	info := probe(t, 20*time.Second, "env", "PATH="+dir+":"+os.Getenv("PATH"), "PGDATA="+dir, "../examples/probes/patroni-probe")
	want := map[string]any{"max_connections": "100", "shared_buffers": "24MB", "hot_standby": "true", "wal_level": "logical", "pg_stat_statements.max": "5000",
		"archive_command": "***", "app.user": "***", "app.password": "***", "app.note": "***"}
	if got := info.Attributes["parameters"]; !reflect.DeepEqual(got, want) {
		t.Errorf("want %v; got %v (%s)", want, got, info.Reason)
	}
}
