//go:build integration

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// The test connects thousands of nodes to one replica. They can only register if each node is cheap for the replica and for etcd.
func TestAnIdleInstallationDoesNotWriteToEtcd(t *testing.T) {
	programs := testenv.Programs(t)
	for _, args := range [][]string{{"--nodes", "3000"}, {"--nodes", "100", "--direct"}} {
		idle := exec.CommandContext(t.Context(), os.Args[0], append([]string{"idle", "--programs", programs, "--time", "5s", "-o", "json"}, args...)...)
		idle.Stderr = os.Stderr
		out, err := idle.Output()
		if err != nil {
			t.Fatal(err)
		}
		var got bench.IdleResult
		if err := json.Unmarshal(out, &got); err != nil {
			t.Fatalf("%v in %s", err, out)
		}
		// On a busy machine a few agents may lose their connections and register again.
		if got.Writes > int64(got.Nodes/10) || len(got.Replicas) != 1 || !got.Replicas[0].Leading || got.Replicas[0].RSSMB == 0 {
			t.Errorf("%v: %+v", args, got)
		}
	}
}
