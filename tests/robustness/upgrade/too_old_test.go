//go:build outside

package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// TestProgramsThatAreTooOldAreToldTheWay follows "Upgrade from an older build" of docs/operations/upgrade.md, during a run and a hold.
func TestProgramsThatAreTooOldAreToldTheWay(t *testing.T) {
	in := start(t, "1f2129f")
	wantRefusal := func(who string, output []byte, err error, words string) {
		t.Helper()
		if printed := strings.Join(strings.Fields(string(output)), " "); err == nil || !strings.Contains(printed, words) {
			t.Errorf("%s: want a refusal with %q; got %q, %v", who, words, printed, err)
		}
	}
	replictl := func(programs, line string) ([]byte, error) {
		command := in.ReplictlCommand(t.Context(), in.Cluster, strings.Fields(line)...)
		command.Path = filepath.Join(programs, "replictl")
		return command.CombinedOutput()
	}
	refused := func(programs, line, words string) {
		t.Helper()
		output, err := replictl(programs, line)
		wantRefusal("replictl "+line, output, err, words)
	}
	succeeds := func(programs, line string) {
		t.Helper()
		if output, err := replictl(programs, line); err != nil {
			t.Fatalf("replictl %s: %v\n%s", line, err, output)
		}
	}
	in.Apply(strings.Replace(endless, "batch: 2", "batch: 1\n      max_unavailable: 2", 1))
	succeeds(in.previous, "node hold node-04 --reason disk")
	run := in.StartRun(record.RunRequest{Playbook: "endless", Cluster: in.Cluster, Nodes: []string{"node-01", "node-02"}})
	in.goesOn()

	const stopAll = "Stop all replicore processes, upgrade them, and start them"
	refused(in.this, "run list", stopAll)
	refused(in.this, "run cancel "+run.ID, stopAll)
	follower := in.leaderLast()[0]
	in.Must(follower.Terminate(stopTimeout))
	follower.Use(in.this)
	in.Must(follower.Launch())
	<-follower.Done()
	log, _ := follower.Output()
	wantRefusal(follower.Name, []byte(log), &exec.ExitError{}, stopAll)
	if follower.ExitCode() == 0 {
		t.Errorf("want %s to fail; got the exit code 0", follower.Name)
	}

	for _, m := range in.Replicas {
		if m.Running() {
			m.Kill() // its key in the election outlives it
		}
		m.Use(in.this)
	}
	for _, m := range in.Replicas {
		in.Must(m.Launch())
	}
	for _, m := range in.Replicas {
		in.Must(m.WaitServing(t.Context()))
	}
	in.AwaitLeader()
	refused(in.previous, "run list", "is too old for the control plane: upgrade it")

	// The old agents finish what they have begun, and get nothing new.
	const upgradeAgent = "Upgrade the package replicante-agent"
	succeeds(in.previous, "node release node-04 --no-wait")
	in.Must(os.WriteFile(in.ended, nil, 0o600))
	if paused := in.AwaitState(run.ID, record.RunPaused); paused.Error.Code != record.CodeAgentTooOld || paused.Counts[record.NodeDone] != 1 {
		t.Errorf("want a pause after the first node; got %+v with %v", paused.Error, paused.Counts)
	}
	for _, line := range []string{"plan endless", "run start endless --yes --override limit --reason try", "node hold node-03 --reason disk", "doctor"} {
		refused(in.this, line, upgradeAgent)
	}

	// Agents of the previous release work.
	previous := build(t, "df978fb5")
	for _, agent := range in.Agents {
		in.replace(agent, previous)
	}
	in.Timeout.Until(t, "no agent is too old", func() bool { return !strings.Contains(in.Do("node", "list", "-o", "json"), "agent_too_old") })
	succeeds(previous, "run resume "+run.ID)
	in.AwaitState(run.ID, record.RunDone)
}
