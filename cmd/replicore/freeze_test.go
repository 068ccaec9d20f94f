//go:build integration

package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// TestARunWaitsForTheEndOfAFreeze uses replictl alone: the cluster is frozen in the middle of a run, until the freeze is deleted.
func TestARunWaitsForTheEndOfAFreeze(t *testing.T) {
	dir, listen := t.TempDir(), freeAddress(t)
	testenv.Build(t, dir, "replicore", "replictl")
	t.Setenv("RCTL_CONFIG", filepath.Join(dir, "contexts.yaml")) // where replictl finds the certificates and the token
	dev := exec.Command(filepath.Join(dir, "replicore"), "dev", "--agents", "3", "--listen", listen)
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dev.Process.Kill()
		_ = dev.Wait()
	})
	ctl := tool{t, filepath.Join(dir, "replictl"), "https://" + listen}
	await(t, "the control plane knows the nodes", func() bool {
		var nodes []record.Node
		ctl.read(&nodes, "node", "list", "--cluster", "demo")
		return len(nodes) == 3
	})
	ctl.applyText(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: slow}
spec:
  stages: [{name: restart, health: none, steps: [{name: loop, action: agent.replicante.io/test.loop, args: {count: 2, delay: 1s}}]}]
`)
	if _, err := ctl.do("run", "start", "slow", "--cluster", "demo", "--yes"); err != nil {
		t.Fatal(err)
	}
	await(t, "the first batch is open", func() bool { return ctl.run("last").Counts[record.NodeRunning] == 1 })
	ctl.applyText(`
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: sales}
spec: {clusters: ["de*"], from: 2020-01-01T00:00:00Z, reason: peak sales}
`)
	await(t, "the run waits for the freeze", func() bool {
		w := ctl.run("last").Waiting
		return w != nil && w.For == record.WaitFreeze
	})
	if run := ctl.run("last"); run.Counts[record.NodeDone] != 1 || run.Counts[record.NodePending] != 2 {
		t.Errorf("what was in flight has not ended, or more has begun: %v", run.Counts)
	}
	out, _ := ctl.do("run", "get", "last")
	for _, want := range []string{"freeze sales blocks the next batch: peak sales", "replictl freeze get sales"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	if _, err := ctl.do("freeze", "delete", "sales"); err != nil {
		t.Fatal(err)
	}
	await(t, "the run goes on by itself to its end", func() bool { return ctl.run("last").State == record.RunDone })
}
