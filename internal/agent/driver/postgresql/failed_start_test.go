//go:build outside

package postgresql

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestARetryStartsAPrimaryThatDiedAfterItsRestartUnlessAStandbyWasPromoted(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, true, "")
	l.withAgents(", primary: in_place")
	fleet := l.Attach()
	defer fleet.ShowIfFailed()
	fleet.AwaitHealthy()
	fleet.CopyRestart("settling", time.Minute)
	var run record.Run
	fleet.Read(&run, "run", "start", "settling", "--yes", "--node", primary.Name)
	wantFailure := func(texts ...string) {
		t.Helper()
		message := fleet.AwaitState(run.ID, record.RunFailed).Error.Message
		for _, text := range texts {
			if !strings.Contains(message, text) {
				t.Fatalf("want %q in the error; got %s", text, message)
			}
		}
	}
	for try := range 2 { // the retry has to start the server to get here again
		fleet.AwaitRun(run.ID, "the primary settles", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.OnlySettles() })
		primary.stop()
		wantFailure("did not stay up after step restart", "the server on "+primary.Name+" is down")
		if try == 1 {
			standby.sql("SELECT pg_promote()")
		}
		fleet.Do("run", "retry", run.ID)
	}
	wantFailure(standby.Name+" has been promoted", "pg_basebackup")
	if primary.Running() {
		t.Error("want no second primary")
	}
}

func TestACrashedPrimaryIsStartedOnlyIfItsDiskHasEveryAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	l.standby(primary.address, true, "")
	l.withAgents(", primary: in_place")
	fleet := l.Attach()
	defer fleet.ShowIfFailed()
	crashAndRun := func(wantSafe bool) (run record.Run) {
		fleet.AwaitHealthy()
		changed := time.Now()
		fleet.AwaitNode(primary.Server, "has saved the new setting", func(n record.Node) bool {
			fleet.Do("plan", "builtin.restart") // the agent makes a status check
			return time.Since(changed) > 2*time.Second
		})
		primary.stop()
		fleet.StartAgentOf(primary.Server) // the next agent has to know it too
		fleet.AwaitNode(primary.Server, "says whether its start is safe", func(n record.Node) bool {
			safe, known := n.CrashSafe()
			return known && safe == wantSafe
		})
		fleet.Read(&run, "run", "start", drivertest.Quick, "--yes")
		return run
	}
	primary.sql("ALTER SYSTEM SET fsync = on") // the lab turns it off
	primary.sql("SELECT pg_reload_conf()")
	fleet.AwaitDone(crashAndRun(true).ID)

	primary.sql("ALTER SYSTEM SET synchronous_commit = off")
	primary.sql("SELECT pg_reload_conf()")
	run := crashAndRun(false)
	fleet.AwaitRun(run.ID, "waits for a failover", func(r record.Run) bool { return r.Waiting.Cause() == record.CauseFailover })
	fleet.Do("run", "resume", run.ID, "--override", "failover", "--reason", "the last writes may go")
	fleet.AwaitDone(run.ID)
}
