//go:build integration

package failover

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// kills_outside_test.go repeats this test on a large installation.
func TestEachAcknowledgedRunExistsOnceThoughItsLeaderIsKilled(t *testing.T) {
	t.Parallel()
	start(t, cluster.Config{Replicas: 3, Agents: 4}).killDuringStarts()
}

// TestARunEndsThoughItsLeaderIsKilledAtEveryFailpoint starts two runs. The client repeats each request under one idempotency key.
func TestARunEndsThoughItsLeaderIsKilledAtEveryFailpoint(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 2, Agents: 12})
	var started []string
	for _, point := range []string{
		failpoint.Creating, failpoint.Created, failpoint.Decided, failpoint.Committed, failpoint.Sending, failpoint.Sent, failpoint.Answered, failpoint.Stamping,
	} {
		leader := in.leader()
		in.Must(leader.Arm(t.Context(), point, 1, "kill"))
		if len(started) < 2 {
			started = append(started, in.startRun("slow", 50*time.Millisecond).ID)
		}
		wait.Until(t, leader.Name+" passes "+point, func() bool { return !leader.Running() })
		in.Must(leader.Start(t.Context()))
	}
	for _, id := range started {
		in.awaitDone(id)
	}
	if runs, err := in.Client.Runs(t.Context(), client.RunFilter{}); err != nil || len(runs) != 2 {
		t.Errorf("there are %d runs (%v), want 2", len(runs), err)
	}
}

// TestEachActionStartsOnceThoughTheOnlyReplicaIsKilled kills a replica on SQLite at different moments of an action.
func TestEachActionStartsOnceThoughTheOnlyReplicaIsKilled(t *testing.T) {
	t.Parallel()
	const nodes, steps, kills = 3, 8, 5 // enough steps for the run to outlast all kills
	in := start(t, cluster.Config{Store: testenv.SQLite, Agents: nodes})
	id := in.startSteps(2, steps, "0.2").ID
	var term int64 // may skip a number, because a stalled replica loses its lease
	for i := range kills {
		term = in.AwaitRun(id, "the next leader has claimed the run", func(run record.Run) bool { return run.Term > term }).Term
		seen := len(in.StartedOnce(in.file))
		wait.Until(t, "another action starts", func() bool { return len(in.StartedOnce(in.file)) > seen })
		time.Sleep(time.Duration(i) * 60 * time.Millisecond) // vary the moment of the kill, from the action's start until after its end
		in.Replicas[0].Kill()
		in.Must(in.Replicas[0].Launch())
	}
	if run := in.AwaitState(id, record.RunDone); run.Term <= term {
		t.Errorf("the run ended in term %d, before the last kill", run.Term)
	}
	in.checkSteps(id, steps)
}

// startSteps starts a run with many steps per node. Each step takes the given number of seconds.
func (in *installation) startSteps(batch, steps int, seconds string) record.Run {
	in.T.Helper()
	text := fmt.Sprintf(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: steps}
spec:
  stages:
    - name: work
      batch: %d
      health: {settle: 0s}
      steps:
`, batch)
	for i := range steps {
		text += fmt.Sprintf("        - {name: s%d, action: external.agent.replicante.io/act, args: {seconds: %q}}\n", i, seconds)
	}
	in.Apply(text)
	return in.StartRun(record.RunRequest{Playbook: "steps", Cluster: in.Cluster})
}

// checkSteps checks that each step of startSteps was saved, and started once.
func (in *installation) checkSteps(id string, steps int) {
	in.T.Helper()
	started, saved := in.StartedOnce(in.file), map[string]bool{}
	for _, node := range in.RunNodes(id) {
		for _, action := range node.Actions {
			saved[action.ID] = true
		}
	}
	if want := len(in.Nodes) * steps; !maps.Equal(started, saved) || len(started) != want {
		in.T.Errorf("want the same %d actions started and saved\nstarted: %v\nsaved: %v", want, started, saved)
	}
}

func (in *installation) killLeader() {
	in.T.Helper()
	leader := in.leader()
	leader.Kill()
	if len(in.Replicas) > 1 {
		in.leader(leader)
	}
	in.Must(leader.Start(in.T.Context()))
}

// killDuringStarts kills the leader while a client starts runs. The first server in the client's list is a follower.
func (in *installation) killDuringStarts() {
	leader := in.leader()
	api := in.ClientOf(append(in.others(leader), leader)...)
	acknowledged := make(chan []string)
	var count atomic.Int32
	stop := make(chan struct{})
	go func() {
		var ids []string
		defer func() { acknowledged <- ids }()
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			run, err := api.Start(in.T.Context(), record.RunRequest{Playbook: "wide", Cluster: in.Cluster, Reason: fmt.Sprintf("start %d", i),
				Params: map[string]any{"seconds": "0.01"}})
			if err != nil {
				in.T.Errorf("start %d: %v", i, err)
				continue
			}
			ids = append(ids, run.ID)
			count.Add(1)
		}
	}()
	for range 5 {
		before := count.Load()
		wait.Within(progressTimeout).Until(in.T, "runs are started", func() bool { return count.Load() >= before+3 })
		in.killLeader()
	}
	close(stop)
	ids := <-acknowledged
	runs, err := in.Client.Runs(in.T.Context(), client.RunFilter{Playbook: "wide"})
	in.Must(err)
	reasons, known := map[string]int{}, map[string]bool{}
	for _, run := range runs {
		reasons[run.Reason]++
		known[run.ID] = true
	}
	for _, id := range ids {
		if !known[id] {
			in.T.Errorf("run %s was acknowledged and does not exist", id)
		}
	}
	for reason, n := range reasons {
		if n != 1 {
			in.T.Errorf("%q exists %d times", reason, n)
		}
	}
	in.T.Logf("%d runs were acknowledged, %d exist", len(ids), len(runs))
	for _, run := range slices.Backward(runs) { // in the order of their queue, including those that were not acknowledged
		in.awaitDone(run.ID)
	}
}
