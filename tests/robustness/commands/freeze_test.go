//go:build integration

package commands

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// TestARunWaitsForTheEndOfAFreeze freezes the cluster in the middle of a run, until the freeze is deleted.
func TestARunWaitsForTheEndOfAFreeze(t *testing.T) {
	t.Parallel()
	d := testenv.StartDev(t, "--agents", "3")
	d.AwaitNodes("demo", 3)
	d.Apply(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: slow}
spec:
  stages: [{name: restart, health: none, steps: [{name: loop, action: agent.replicante.io/test.loop, args: {count: 2, delay: 1s}}]}]
`)
	var run record.Run
	d.Read(&run, "run", "start", "slow", "--yes")
	d.AwaitRun(run.ID, "the first batch is open", func(run record.Run) bool { return run.Counts[record.NodeRunning] == 1 })
	d.Apply(`
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: sales}
spec: {clusters: ["de*"], from: 2020-01-01T00:00:00Z, reason: peak sales}
`)
	run = d.AwaitRun(run.ID, "the run waits for the freeze", func(run record.Run) bool { return run.Waiting != nil && run.Waiting.For == record.WaitFreeze })
	if run.Counts[record.NodeDone] != 1 || run.Counts[record.NodePending] != 2 {
		t.Errorf("what was in flight has not ended, or more has begun: %v", run.Counts)
	}
	out := d.Do("run", "get", "last")
	for _, want := range []string{"freeze sales blocks the next batch", "Reason: peak sales", "replictl freeze get sales"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	d.Do("freeze", "delete", "sales")
	d.AwaitState(run.ID, record.RunDone)
}
