//go:build outside

package patroni

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestRepeatedFailedStartsEndTheStepAndARetryGoesOn(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 3, "", "", "")
	f, replica := l.Attach(), l.members[1]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	ends := func(command string, state record.RunState, text string) {
		t.Helper()
		if out := f.Try("", nil, strings.Fields(command)...); out.Exit != 0 {
			t.Fatalf("want replictl %s to succeed; got %+v", command, out)
		}
		var run record.Run
		f.Read(&run, "run", "get", "last")
		f.AwaitState(run.ID, state)
		if got := f.Try("", nil, "run", "get", "last").Stdout; !strings.Contains(got, text) {
			t.Fatalf("want %q; got %s", text, got)
		}
	}
	l.members[0].configure(`{"postgresql": {"parameters": {"shared_preload_libraries": "no_such_library"}}}`)
	f.AwaitNode(replica.Server, "needs a restart", func(n record.Node) bool { return n.Attributes["pending_restart"] == true })
	ends("run start "+drivertest.Quick+" --yes --override bad_start --reason test --node "+replica.Name, record.RunFailed, "restart failed")
	ends("run retry last", record.RunFailed, "exits each time it is started")
	f.JudgeLogEntry(replica.Server, "no_such_library")
	l.members[0].configure(`{"postgresql": {"parameters": {"shared_preload_libraries": null}}}`)
	ends("run retry last", record.RunDone, "1 DONE")
}

func TestALeadersFailedRestartNamesItsCauseAndTheFailover(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "")
	f, leader := l.Attach(), l.members[0]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	leader.configure(`{"postgresql": {"parameters": {"max_connections": 80}}}`)
	f.AwaitNode(leader.Server, "needs a restart", func(n record.Node) bool { return n.Attributes["pending_restart"] == true })
	leader.sql("ALTER SYSTEM SET shared_preload_libraries = no_such_library")
	if out := f.Try("", nil, strings.Fields("run start "+drivertest.Quick+" --yes -p primary_first=true --override bad_start --reason test")...); out.Exit != 0 {
		t.Fatalf("want a run; got %+v", out)
	}
	var run record.Run
	f.Read(&run, "run", "get", "last")
	f.AwaitState(run.ID, record.RunFailed)
	got := strings.Join(strings.Fields(f.Try("", nil, "run", "get", "last").Stdout), " ")
	if !strings.Contains(got, "failed over to "+l.members[1].Name) || !strings.Contains(got, "log reports a missing file") {
		t.Errorf("want the failover and the cause; got %s", got)
	}
}
