//go:build integration

package failover

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The store keeps finished runs for only one second. An agent is killed while its command runs, and the run ends. The run and its
// node must be kept until an operator decides on the unsettled action.
func TestAnUnsettledActionKeepsItsRun(t *testing.T) {
	t.Parallel()
	storeURL, database, pid := testenv.Mongo(t), "unsettled-"+uuid.NewString(), filepath.Join(t.TempDir(), "pid")
	s, err := mongo.Open(mongo.Config{Config: store.Config{URL: storeURL, Database: database, FinishedTTL: time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Init(t.Context()), s.Close()); err != nil {
		t.Fatal(err)
	}
	in := testenv.Start(t, cluster.Config{Store: storeURL, Database: database, Agents: 2, AgentYAML: func(string) string {
		return fmt.Sprintf("actions: {hold: {command: [/bin/sh, -c, 'echo $$ >%s; exec sleep 300'], timeout: 10m}}", pid)
	}})
	held := in.Nodes[0]
	in.Apply(oneStep("hold", held, "external.agent.replicante.io/hold"))
	in.Apply(oneStep("quick", in.Nodes[1], "agent.replicante.io/test.success"))
	in.Apply(oneStep("again", held, "agent.replicante.io/test.success"))
	awaitExpired := func(id string) {
		t.Helper()
		wait.Until(t, "run "+id+" expires", func() bool {
			_, err := in.Client.Run(t.Context(), id)
			var refused *client.Error
			return errors.As(err, &refused) && refused.Status == http.StatusNotFound
		})
	}

	waiting := in.ReplictlCommand(t.Context(), in.Cluster, "run", "start", "hold", "--yes", "--wait")
	in.Must(waiting.Start())
	var command int
	wait.For(t, "the command runs", func() (err error) {
		text, _ := os.ReadFile(pid)
		command, err = strconv.Atoi(strings.TrimSpace(string(text)))
		return err
	})
	t.Cleanup(func() { _ = syscall.Kill(command, syscall.SIGKILL) })
	in.Agents[0].Kill()
	if err := waiting.Wait(); waiting.ProcessState.ExitCode() != 3 {
		t.Fatalf("run start --wait: %v", err)
	}
	var run record.Run
	in.Read(&run, "run", "get", "last")
	if run.State != record.RunFailed || run.EndTS == nil || run.FinishTS != nil || run.Waiting == nil || run.Waiting.Node != held {
		t.Fatalf("it is %s, ended at %v, finished at %v, waiting %+v", run.State, run.EndTS, run.FinishTS, run.Waiting)
	}
	if syscall.Kill(command, 0) != nil {
		t.Error("the command does not run any longer: nothing was unsettled")
	}

	// A later run expires, but the unsettled run does not, even after a change of leader.
	in.Replicas[0].Kill()
	in.Must(in.Replicas[0].Start(t.Context()))
	awaitExpired(in.StartRun(record.RunRequest{Playbook: "quick", Cluster: in.Cluster}).ID)
	if kept, nodes := in.Run(run.ID), in.RunNodes(run.ID); kept.FinishTS != nil || kept.Unsettled != 1 || len(nodes) != 2 {
		t.Fatalf("%d unsettled, finished at %v, with %d node records", kept.Unsettled, kept.FinishTS, len(nodes))
	}
	if out := in.Do("run", "get", run.ID); !strings.Contains(out, "may still be running on node "+held) || !strings.Contains(out, "run resolve "+run.ID+" "+held) {
		t.Errorf("run get:\n%s", out)
	}
	again := in.StartRun(record.RunRequest{Playbook: "again", Cluster: in.Cluster}).ID
	in.AwaitRun(again, "the node is kept from another run", func(run record.Run) bool { return run.Waiting != nil && run.Waiting.Node == held })
	in.Do("run", "cancel", again)

	in.Do("run", "resolve", run.ID, held, "FAILED", "--reason", "its machine is gone")
	awaitExpired(run.ID)
}

// oneStep is a playbook of one step on one node.
func oneStep(name, node, action string) string {
	return fmt.Sprintf(`
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: %s}
spec:
  membership: {removed: ignore, grace: 1s}
  stages: [{name: one, targets: 'node.id == "%s"', health: none, steps: [{name: act, action: %s, timeout: 5m, lost_after: 2s}]}]
`, name, node, action)
}
