//go:build outside

package postgresql_test

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheReplicaThatHasReceivedMostReplacesALostPrimary(t *testing.T) {
	x := start(t)
	// server runs a function of lib.sh for a server.
	server := func(name, function string) {
		t.Helper()
		if out, err := exec.Command("sh", "-c", ". ./lib.sh; "+function, "sh", filepath.Join(x.Dir, name)).CombinedOutput(); err != nil {
			t.Fatalf("%s of %s: %v\n%s", function, name, err, out)
		}
	}
	server("pg-2", "stop_server") // pg-2 sorts first by name, but misses the next write
	if _, err := x.sql(t.Context(), "", "INSERT INTO written VALUES (1), (2)"); err != nil {
		t.Fatal(err)
	}
	server("pg-3", `until_true 60 is "count(*) = 2 FROM written"`)
	server("pg-1", `as_postgres pg_ctl stop --mode immediate --pgdata "$data"`)
	server("pg-2", "start_server")
	server("pg-3", "stop_server")

	x.Start("failover.yaml", "postgresql-failover", nil)
	x.Await("the run waits for pg-3", func() error {
		for _, n := range x.Nodes() {
			if n.Node == "pg-2" && n.State == record.NodeRunning {
				return nil
			}
		}
		return errors.New("it has not begun")
	})
	server("pg-3", "start_server")
	x.Done(1)
	x.Start("rejoin.yaml", "postgresql-rejoin", record.Document{"server": "pg-1"})
	x.Done(1)
	if primary := x.primary(); primary != "pg-3" {
		t.Errorf("pg-3 had received most, and %s is the primary", primary)
	}
	x.check([]int{1, 2})
}
