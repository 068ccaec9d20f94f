//go:build outside

package upgrade

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// endless is a playbook that repeats an action on two nodes every 3 s, for 5 minutes or until the test ends the loop. It then runs
// the action once on each other node.
const endless = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: endless}
spec:
  stages:
    - name: work
      batch: 2
      health: {settle: 0s}
      steps: [{name: work, action: external.agent.replicante.io/work, retry: {attempts: 100, backoff: 3s, max_backoff: 3s}}]
`

// newer is a playbook for testing what a mixed installation refuses. Give it a feature that the previous release lacks, if there is one.
const newer = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: newer}
spec:
  stages:
    - name: work
      health: {settle: 0s}
      steps: [{name: work, action: external.agent.replicante.io/work, when: 'run.cluster == "another"', args: {password: "${secret('admin')}"}}]
`

// TestAnInstallationIsUpgradedAndTakenBackDuringARun replaces one program after the other, in the order of docs/operations/upgrade.md.
func TestAnInstallationIsUpgradedAndTakenBackDuringARun(t *testing.T) {
	in := start(t, "")
	isNewer := in.isNewer(newer)
	in.Apply(endless)
	run, err := in.Client.Start(t.Context(), record.RunRequest{Playbook: "endless", Cluster: in.Cluster})
	in.Must(err)
	in.goesOn()
	before := in.version(in.Replicas[0])
	in.Apply(once)
	in.startMixed()
	in.runOnMixed()

	term, stopOperators := in.Run(run.ID).Term, in.operate(run.ID)
	for i, m := range in.leaderLast() {
		in.replace(m, in.this)
		in.goesOn()
		if isNewer && i < len(in.Replicas)-1 { // the leader still runs the previous version
			in.refusesNewer(apply(t, in.ClientOf(m), newer))
		}
	}
	stopOperators()
	if leader, err := in.Client.Leader(t.Context()); err != nil || leader.Term != term+1 {
		t.Errorf("the term went from %d to %d (%v), want one change of the leader", term, leader.Term, err)
	}
	if now := in.version(in.Replicas[0]); now == before {
		t.Errorf("the version is still %s", now)
	}
	in.Apply(newer)
	in.runOnMixed()
	in.replaceAgents(run.ID, in.this)
	wait.Until(in.T, "the agents' actions are known", func() bool { return in.startNewer() == nil })

	in.replaceAgents(run.ID, in.previous)
	for i, m := range in.leaderLast() {
		in.replace(m, in.previous)
		in.goesOn()
		if isNewer && i == 0 {
			in.refusesNewer(in.startNewer())
		}
	}
	if now := in.version(in.Replicas[0]); now != before {
		t.Errorf("the version is %s, and was %s", now, before)
	}
	in.runOnMixed()
	in.Must(os.WriteFile(in.ended, nil, 0o600))
	in.AwaitState(run.ID, record.RunDone)
	waiting := in.newerRuns()
	if isNewer && !slices.ContainsFunc(waiting, func(r record.Run) bool {
		return r.State == record.RunPending && r.Waiting != nil && r.Waiting.For == record.WaitLeader
	}) {
		t.Errorf("runs that the previous version does not know: %+v", waiting)
	}

	in.upgradeReplicas()
	for _, r := range waiting {
		in.AwaitState(r.ID, record.RunDone)
	}
	in.startedOnce(run.ID)
}

// operate keeps reading a run and applying a playbook until stop is called. No request may fail.
func (in *installation) operate(run string) (stop func()) {
	ctx, cancel := context.WithCancel(in.T.Context())
	var operators sync.WaitGroup
	for what, call := range map[string]func(*client.Client) error{
		"reading the run":     func(c *client.Client) error { _, err := c.Run(in.T.Context(), run); return err },
		"applying a playbook": func(c *client.Client) error { return apply(in.T, c, once) },
	} {
		own := in.ClientOf(in.Replicas...)
		operators.Go(func() {
			for ctx.Err() == nil {
				if err := call(own); err != nil && ctx.Err() == nil {
					in.T.Errorf("%s during the upgrade: %v", what, err)
				}
			}
		})
	}
	stop = func() {
		cancel()
		operators.Wait()
	}
	in.T.Cleanup(stop)
	return stop
}

// upgradeReplicas upgrades all replicas, the leader last.
func (in *installation) upgradeReplicas() {
	in.T.Helper()
	for _, m := range in.leaderLast() {
		in.replace(m, in.this)
	}
}

// isNewer reports whether the previous version rejects a playbook that the current version accepts.
func (in *installation) isNewer(text string) bool {
	in.T.Helper()
	file := filepath.Join(in.Dir, "newer.yaml")
	in.Must(os.WriteFile(file, []byte(text), 0o600))
	out, err := exec.CommandContext(in.T.Context(), filepath.Join(in.previous, "replictl"), "validate", "--offline", "-f", file).CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		in.T.Fatal(err)
	}
	if err == nil {
		in.T.Log("the previous version knows all of the newer playbook: what a mixed installation refuses is not tested")
	} else {
		in.T.Logf("the previous version: %s", out)
	}
	return err != nil
}

func (in *installation) startNewer() error {
	_, err := in.Client.Start(in.T.Context(), record.RunRequest{Playbook: "newer", Cluster: in.Cluster})
	return err
}

func (in *installation) newerRuns() []record.Run {
	in.T.Helper()
	runs, err := in.Client.Runs(in.T.Context(), client.RunFilter{Playbook: "newer"})
	in.Must(err)
	return runs
}

// refusesNewer checks that a request was refused because a program with the previous version lacks a feature.
func (in *installation) refusesNewer(err error) {
	in.T.Helper()
	var refused *client.Error
	if !errors.As(err, &refused) || refused.Code != record.CodeUnknownFeature || !strings.Contains(strings.ToLower(refused.Message), "upgrade") {
		in.T.Errorf("while not all programs know it, the newer playbook: %v", err)
	}
}

// startedOnce checks that no action started twice, and that the run has recorded every started action.
func (in *installation) startedOnce(id string) {
	in.T.Helper()
	seen, nodes := in.StartedOnce(in.starts), in.RunNodes(id)
	expected := map[string]bool{}
	for _, node := range nodes {
		last := 0
		for _, action := range node.Actions {
			last = max(last, action.Attempt)
		}
		for attempt := range last {
			expected[record.ActionID(id, node.Node, "work", record.PassMain, "work", attempt+1)] = true
		}
	}
	for action := range seen {
		if !expected[action] {
			in.T.Errorf("action %s was started and is not in the run", action)
		}
	}
	if len(seen) != len(expected) {
		in.T.Errorf("%d actions were started, and the run has %d", len(seen), len(expected))
	}
	in.T.Logf("%d actions were started, each once", len(seen))
}
