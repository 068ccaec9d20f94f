//go:build integration && outside

package robustness_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// installation is a small installation with one run at a time, which works on one node at a time.
type installation struct {
	testenv.Installation
	leader   *cluster.Member
	follower *cluster.Member
	run      record.Run
	requests []validate.Request
}

// start starts an installation and a run. The argument "broken" lists the guarantees that the programs violate on purpose.
func start(t *testing.T, broken string) *installation {
	t.Helper()
	config := cluster.Config{Dir: t.TempDir(), Programs: testenv.Programs(t, "failpoints"), Replicas: 2, Agents: 8, Env: []string{"REPLICANTE_BREAK=" + broken}}
	datastores, err := traffic.AddWork(&config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(datastores.Close)
	in := &installation{Installation: testenv.Start(t, config)}
	in.AwaitLeader()
	_, err = in.Client.Apply(t.Context(), traffic.Playbooks())
	in.Must(err)
	in.startRun()
	// Find the leader only now, because on a busy machine the first leader may already have lost its lease.
	in.leader, in.follower = in.AwaitLeader(), in.Replicas[0]
	if in.follower == in.leader {
		in.follower = in.Replicas[1]
	}
	return in
}

func (in *installation) startRun() {
	reason := fmt.Sprint("run ", len(in.requests)+1)
	in.run = in.StartRun(record.RunRequest{Playbook: "rolling", Cluster: in.Cluster, Reason: reason})
	in.requests = append(in.requests, validate.Request{Reason: reason, RunID: in.run.ID})
}

// duringRun waits for something that can happen only during a run. On a busy machine the run may end first, so it starts another.
func (in *installation) duringRun(what string, happened func() bool) {
	in.T.Helper()
	wait.Until(in.T, what, func() bool {
		if happened() {
			return true
		}
		ctx, cancel := context.WithTimeout(in.T.Context(), time.Second)
		defer cancel()
		if run, err := in.ClientOf(in.follower).Run(ctx, in.run.ID); err == nil && run.State.Final() {
			in.startRun()
		}
		return false
	})
}

func (in *installation) executions() []validate.Execution {
	in.T.Helper()
	executions, err := traffic.Executions(in.Dir)
	in.Must(err)
	return executions
}

// awaitEnd waits until the former follower reports that the run has ended or paused. A run pauses if an agent has run actions that
// are not in the store.
func (in *installation) awaitEnd() {
	in.T.Helper()
	wait.Until(in.T, "the run ends", func() bool {
		run, err := in.ClientOf(in.follower).Run(in.T.Context(), in.run.ID)
		return err == nil && (run.State.Final() || run.State == record.RunPaused)
	})
}

// validate waits up to 10 s for all runs to end, and returns the violations.
func (in *installation) validate() []validate.Violation {
	in.T.Helper()
	var evidence validate.Evidence
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		var err error
		evidence, err = validate.ReadStore(in.T.Context(), in.Store, in.Database)
		in.Must(err)
		if evidence.Settled() {
			break
		}
	}
	evidence.Executions, evidence.Requests = in.executions(), in.requests
	return validate.Validate(evidence)
}

func TestABrokenPromiseIsReported(t *testing.T) {
	tests := []struct {
		broken string
		faults func(in *installation)
		rules  []string // one of these rules must report a violation; empty if none is expected
	}{
		{failpoint.Deadline, stopLeaderUntilTheRunEnds, nil},
		{failpoint.Deadline + "," + failpoint.Fence, stopLeaderUntilTheRunEnds, []string{"saved before sent", "events", "finished records", "ended"}},
		{"", killLeaderWithoutStore, nil},
		{failpoint.Save, killLeaderWithoutStore, []string{"saved before sent"}},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("without %q", test.broken), func(t *testing.T) {
			t.Parallel()
			in := start(t, test.broken)
			test.faults(in)
			violations := in.validate()
			if test.rules == nil {
				for _, v := range violations {
					t.Errorf("reported: %s", v)
				}
				return
			}
			if !slices.ContainsFunc(violations, func(v validate.Violation) bool { return slices.Contains(test.rules, v.Rule) }) {
				t.Errorf("no violation of %v was reported, but: %v", test.rules, violations)
			}
			for _, v := range violations {
				t.Log(v)
			}
		})
	}
}

// stopLeaderUntilTheRunEnds freezes the leader just before a commit, and thaws it after another leader has finished the run.
func stopLeaderUntilTheRunEnds(in *installation) {
	in.Must(in.leader.Arm(in.T.Context(), failpoint.Decided, 4, "stop"))
	in.duringRun("the leader is stopped", in.leader.Frozen)
	in.awaitEnd()
	in.leader.Thaw()
	wait.Until(in.T, "the leader notices that it leads no longer", func() bool {
		log, err := os.ReadFile(filepath.Join(in.Dir, in.leader.Name+".log"))
		return err == nil && strings.Contains(string(log), `"leadership":"lost"`)
	})
}

// killLeaderWithoutStore disconnects the leader from the store during the run, and kills the leader once it has sent an
// action that is not in the store.
// If the disconnect interrupts a commit, no such action starts, so the function tries again.
func killLeaderWithoutStore(in *installation) {
	for try := 0; ; try++ {
		before := len(in.executions())
		in.duringRun("another action starts that is saved", func() bool { return len(in.executions()) > before && !in.unsaved() })
		in.Must(in.leader.Disconnect(in.T.Context(), failpoint.Store))
		// Sleep, because polling cannot show that an action stays unsaved. A command takes at most 300 ms, so the next command
		// starts within this time.
		time.Sleep(1500 * time.Millisecond)
		if in.unsaved() || try == 3 {
			break
		}
		in.Must(in.leader.Reconnect(in.T.Context(), failpoint.Store))
	}
	in.leader.Kill()
	in.awaitEnd()
}

// unsaved reports whether any started action is missing from the store.
func (in *installation) unsaved() bool {
	in.T.Helper()
	executions := in.executions()
	evidence, err := validate.ReadStore(in.T.Context(), in.Store, in.Database)
	in.Must(err)
	saved := map[string]bool{}
	for _, n := range evidence.Nodes {
		for _, a := range n.Actions {
			saved[a.ID] = true
		}
	}
	return slices.ContainsFunc(executions, func(x validate.Execution) bool { return !saved[x.Action] })
}
