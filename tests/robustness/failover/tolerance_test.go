//go:build integration

package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// startProbed starts an installation with HEALTHY nodes. Call setStatus to change the status that their probes report.
func startProbed(t *testing.T, config cluster.Config) (in *installation, setStatus func(string)) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "probe")
	setStatus = func(status string) {
		next := file + ".next"
		if err := os.WriteFile(next, fmt.Appendf(nil, `{"status": %q}`, status), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(next, file); err != nil { // rename, so that no probe reads a partly written file
			t.Fatal(err)
		}
	}
	setStatus("HEALTHY")
	config.AgentYAML = func(string) string {
		return fmt.Sprintf("probe: {command: [cat, %q], interval: 1s, timeout: 5s}", file)
	}
	return start(t, config), setStatus
}

// awaitGate waits until the run has reached its health check.
func (in *installation) awaitGate(id string) {
	in.T.Helper()
	wait.Within(progressTimeout).Until(in.T, "the run waits for the health of its nodes", func() bool {
		run := in.Run(id)
		return run.Waiting != nil && run.Waiting.For == record.WaitGate
	})
}

// Each agent is stopped for eight seconds, shortly before the run reaches its node.
func TestAgentsThatAreRestartedDuringARunFailNothing(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 2, Agents: 4})
	const stopped = 8 * time.Second
	var run record.Run
	for i, agent := range in.Agents {
		if i < len(in.Agents)-1 { // the run postpones an unregistered node, and takes the other nodes first
			agent.Kill()
		} else {
			in.Must(agent.Terminate(10 * time.Second))
		}
		since := time.Now()
		if i == 0 {
			run = in.startRun("slow", 500*time.Millisecond)
		}
		wait.Within(stopped).For(in.T, "the run waits for node "+in.Nodes[i], func() error {
			if now := in.Run(run.ID); now.Waiting == nil || now.Waiting.Node != in.Nodes[i] {
				return fmt.Errorf("it was last stored at %s, with the nodes %v and the wait %+v", now.UpdateTS, now.Counts, now.Waiting)
			}
			return nil
		})
		time.Sleep(time.Until(since.Add(stopped)))
		in.Must(agent.Launch())
		in.awaitStarts(run.ID, i+1)
	}
	in.awaitDone(run.ID)
}

// TestALeaderWithoutFreeFileDescriptorsFailsNoNode lets the leader open fewer connections than there are agents.
func TestALeaderWithoutFreeFileDescriptorsFailsNoNode(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 1, Agents: 12})
	leader := in.leader()
	// The limit counts from the descriptors that are open now. These include idle connections to agents, which the leader need not
	// keep.
	in.Must(leader.LimitFiles(2))
	run := in.startRun("wide", 2*time.Second)
	wait.Within(progressTimeout).Until(in.T, "it says that it has no free file descriptors", func() bool {
		_, body := get(leader, "/readyz")
		return strings.Contains(body, "file descriptors: ")
	})
	in.Must(leader.LimitFiles(-1))
	in.awaitDone(run.ID)
	in.awaitReady(leader)
}

// away is the length of an outage of etcd or of a webhook receiver. It exceeds the health timeout, the step timeout, the leases and
// the grace period.
const away = 20 * time.Second

func TestEtcdThatIsAwayDuringAGateFailsNothing(t *testing.T) { etcdIsAway(t, away) }

// etcdIsAway lets the nodes become healthy again during an etcd outage, when there is no leader.
func etcdIsAway(t *testing.T, away time.Duration) {
	t.Parallel()
	in, setStatus := startProbed(t, cluster.Config{Replicas: 2, Agents: 3})
	etcd := in.Etcds[0]
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		t.Run(signal.String(), func(t *testing.T) {
			in := in.with(t)
			run := in.startRun("gated", time.Second)
			in.awaitStarts(run.ID, len(in.Nodes))
			setStatus("UNHEALTHY")
			in.awaitGate(run.ID)
			if signal == syscall.SIGKILL {
				etcd.Kill()
			} else {
				etcd.Freeze()
			}
			time.Sleep(time.Second)
			setStatus("HEALTHY")
			time.Sleep(away)
			if run := in.Run(run.ID); run.State != record.RunRunning {
				t.Fatalf("without etcd the run is %s: %+v", run.State, run.Error)
			}
			if signal == syscall.SIGKILL {
				in.Must(etcd.Start(t.Context()))
			} else {
				etcd.Thaw()
			}
			in.awaitDone(run.ID)
			in.awaitReady(in.Replicas...)
		})
	}
}

// The clocks of all programs jump by more than the longest timeout.
func TestAStepOfTheClockDecidesNothing(t *testing.T) {
	t.Parallel()
	in, setStatus := startProbed(t, cluster.Config{Replicas: 2, Agents: 3})
	step := func(by time.Duration) {
		t.Helper()
		for _, members := range [][]*cluster.Member{in.Replicas, in.Agents} {
			for _, m := range members {
				in.Must(m.StepClock(t.Context(), by))
			}
		}
	}
	for _, by := range []time.Duration{10 * time.Minute, -10 * time.Minute} {
		t.Run(by.String(), func(t *testing.T) {
			in := in.with(t)
			run := in.startRun("gated", 3*time.Second)
			in.awaitStarts(run.ID, len(in.Nodes))
			step(by) // while actions run
			setStatus("UNHEALTHY")
			in.awaitGate(run.ID)
			step(0) // during the health check
			time.Sleep(3 * time.Second)
			if run := in.Run(run.ID); run.State != record.RunRunning {
				t.Errorf("after a step of the clock its gate is over: it is %s, %+v", run.State, run.Error)
			}
			step(by)
			leader := in.leader() // the next leader has the shifted clock from the start of its term
			leader.Kill()
			setStatus("HEALTHY")
			in.leader(leader)
			in.Must(leader.Start(t.Context()))
			in.awaitDone(run.ID)
			in.timesInOrder(run.ID)
			step(0)
		})
	}
}

// timesInOrder checks that a run's timestamps never decrease.
func (in *installation) timesInOrder(id string) {
	in.T.Helper()
	events, err := in.Client.Events(in.T.Context(), id, 0)
	in.Must(err)
	for i := 1; i < len(events); i++ {
		if events[i].TS.Before(events[i-1].TS) {
			in.T.Errorf("event %d (%s) is of %s, and the one before of %s", events[i].Seq, events[i].Type, events[i].TS, events[i-1].TS)
		}
	}
	run := in.Run(id)
	for _, n := range in.RunNodes(id) {
		for _, a := range n.Actions {
			if a.FinishTS == nil || a.FinishTS.Before(a.StartTS) || a.StartTS.Before(run.CreatedTS) || a.FinishTS.After(*run.FinishTS) {
				in.T.Errorf("action %s lasts from %s to %v; the run from %s to %s", a.ID, a.StartTS, a.FinishTS, run.CreatedTS, run.FinishTS)
			}
		}
	}
}
