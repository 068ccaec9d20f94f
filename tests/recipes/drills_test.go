//go:build outside

package recipes_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// maxPaused is how long failover may stay off after a run has stopped working. It is three times the usual limit, for busy machines.
const maxPaused = 30 * time.Second

// Each drill breaks an upgrade of Patroni, repairs the damage, and lets the upgrade finish.
func TestFailoverIsSwitchedOnAgain(t *testing.T) {
	t.Setenv("LEASE_TTL", "5s") // a dead agent must be noticed within maxPaused
	for name, drill := range map[string]func(patroni){
		"machine": leadersMachineDies, "agent": agentDies, "plane": controlPlaneDies, "disk": diskIsFull,
	} {
		t.Run(name, func(t *testing.T) {
			x := installPatroni(t, "testdata/paused")
			x.whileWriting(x.table, func() {
				drill(x)
				x.awaitEnd(record.RunDone)
			})
			if x.paused() {
				t.Error("failover is off after the run")
			}
		})
	}
}

func leadersMachineDies(x patroni) {
	leader := x.awaitLeader()
	x.start("upgrade", x.upgrade)
	x.awaitAction("restart", record.ActionDone)
	postmaster := x.query("head", "-n1", filepath.Join(x.Dir, leader, "data/postmaster.pid"))
	pids := x.query("cat", filepath.Join(x.Dir, leader, "agent.pid"), filepath.Join(x.Dir, leader, "patroni.pid"))
	backends := x.query("ps", "-o", "pid=", "--ppid", postmaster)
	fault := time.Now()
	_, _ = x.output(slices.Concat([]string{"kill", "-KILL", postmaster}, strings.Fields(pids), strings.Fields(backends))...) // a backend may have ended
	x.checkFailoverOn(func() time.Time { return fault })
	x.T.Logf("%s has taken over from %s", x.awaitLeader(), leader)
	x.Script("start.sh")
}

func agentDies(x patroni) {
	x.start("upgrade", x.upgrade)
	node := x.awaitAction("restart", record.ActionRunning)
	fault := time.Now()
	x.Service("kill", node, "agent")
	x.checkFailoverOn(func() time.Time { return fault })
	x.Service("start", node, "agent")
}

// Usually the next leader continues the run, and the time counts from the end of the last batch. If a node has not registered
// again when the new leader takes over, the run leaves maintenance at once. The time then counts from the kill.
func controlPlaneDies(x patroni) {
	x.start("upgrade", x.upgrade)
	x.awaitAction("restart", record.ActionRunning)
	fault := time.Now()
	x.Kill()
	x.StartPlane()
	x.checkFailoverOn(func() time.Time {
		if finished := x.lastEvent("batch.finished"); finished.After(fault) {
			return finished
		}
		return fault
	})
}

func diskIsFull(x patroni) {
	file := filepath.Join(x.Dir, x.awaitLeader(), "package")
	if err := os.Symlink("/dev/full", file); err != nil {
		x.T.Fatal(err)
	}
	x.start("upgrade", x.upgrade)
	x.awaitAction("restart", record.ActionRunning)
	x.awaitAction("install", record.ActionFailed)
	x.checkFailoverOn(func() time.Time { return x.lastEvent("action.failed") })
	x.awaitEnd(record.RunFailed)
	if err := os.Remove(file); err != nil {
		x.T.Fatal(err)
	}
	retried := time.Now()
	if _, err := x.Client.Command(x.T.Context(), x.RunID(), record.Command{Verb: "retry"}); err != nil {
		x.T.Fatal(err)
	}
	x.awaitEnd(record.RunDone)
	if x.lastEvent("maintenance.entered").Before(retried) {
		x.T.Error("the retry has worked outside maintenance mode")
	}
}

// checkFailoverOn waits until no member is paused, and checks that at most maxPaused has passed since the run stopped working.
// After the wait, it calls stopped() to get the time at which the run stopped working.
func (x patroni) checkFailoverOn(stopped func() time.Time) {
	x.T.Helper()
	if x.lastEvent("maintenance.entered").IsZero() {
		x.T.Fatal("the run has not entered maintenance mode")
	}
	x.Await("failover to be on", func() error {
		if x.paused() {
			return errors.New("a member is paused")
		}
		return nil
	})
	took := time.Since(stopped()).Round(100 * time.Millisecond)
	x.T.Logf("failover was on again after %s", took)
	if took > maxPaused {
		x.T.Errorf("that is more than %s", maxPaused)
	}
}

func (x patroni) awaitLeader() (node string) {
	x.T.Helper()
	x.Await("a leader", func() (err error) {
		for i, port := range x.ports[3:6] {
			if _, err = x.output("curl", "-fsS", "http://127.0.0.1:"+port+"/primary"); err == nil {
				node = fmt.Sprintf("pg-%d", i+1)
				break
			}
		}
		return err
	})
	return node
}

// awaitAction waits until an action of a step is in a state, and returns its node.
func (x patroni) awaitAction(step string, state record.ActionState) (node string) {
	x.T.Helper()
	x.Await(fmt.Sprintf("an action of step %s to be %s", step, state), func() error {
		for _, n := range x.Nodes() {
			if slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Step == step && a.State == state }) {
				node = n.Node
				return nil
			}
		}
		return errors.New("none is")
	})
	return node
}

// lastEvent returns the time of the run's latest event with the given type, or zero if there is none.
func (x patroni) lastEvent(kind record.EventType) (last time.Time) {
	for _, e := range x.Events(x.RunID()) {
		if e.Type == kind {
			last = e.TS
		}
	}
	return last
}
