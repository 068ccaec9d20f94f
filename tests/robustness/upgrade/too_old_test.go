//go:build outside

package upgrade

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheProgramThatIsTooOldForACommandIsNamed(t *testing.T) {
	in := start(t, "bfc36b1")
	fails := func(line, want string) {
		t.Helper()
		printed, exit, err := in.Replictl(t.Context(), in.Cluster, "", strings.Fields(line)...)
		printed = strings.Join(strings.Fields(printed), " ")
		if err != nil || exit != 1 || !strings.Contains(printed, want) || strings.Contains(strings.ToLower(printed), "apply") {
			t.Errorf("replictl %s: want exit code 1 and %q; got %d, %q (%v)", line, want, exit, printed, err)
		}
	}
	for _, line := range []string{"node hold node-01", "node invite", "playbook list --builtin"} {
		fails(line, "is too old for this command; upgrade all replicore processes")
	}
	for _, line := range []string{"plan builtin.restart", "run start builtin.restart"} {
		fails(line, "replicore is too old for built-in playbooks")
	}
	if _, err := in.Client.CheckJoin(t.Context(), record.JoinRequest{}); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("want a join told that replicore is too old; got %v", err)
	}

	in.upgradeReplicas()
	fails("run start builtin.restart", "(bfc36b1) are too old for built-in actions")
	fails("run start builtin.restrat", "did you mean")
	for _, agent := range in.Agents {
		in.replace(agent, in.this)
	}
	fails("run start builtin.restart", "do not allow restart")
}

func TestAHoldWorksWhileAReplicaIsTooOldForTheLatestRevision(t *testing.T) {
	in := start(t, "0630310")
	replicas := in.leaderLast()
	for _, m := range replicas[1:] {
		in.replace(m, in.this)
	}
	in.replace(replicas[0], in.previous) // a restart makes sure that the old replica does not lead
	hold := func(revision int64, warned bool) {
		t.Helper()
		printed := in.Try("", nil, "node", "hold", "node-01", "--reason", "test")
		in.Do("node", "release", "node-01")
		var runs []record.Run
		in.Read(&runs, "run", "list", "--playbook", record.HoldPlaybook)
		if printed.Exit != 0 || runs[0].Playbook.Revision != revision || strings.Contains(printed.Stderr, "too old for revision 2") != warned {
			t.Errorf("want revision %d, warned: %t; got revision %d and %+v", revision, warned, runs[0].Playbook.Revision, printed)
		}
		in.AwaitState(runs[0].ID, record.RunDone)
	}
	in.Timeout.Until(t, "the leader knows the old replica", func() bool { return strings.Contains(in.Do("replica", "list"), "0630310") })
	hold(1, true)
	in.replace(replicas[0], in.this)
	hold(2, false)
}
