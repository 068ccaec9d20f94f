//go:build outside

package postgresql

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const writePause = 20 * time.Millisecond

// screen returns all that replictl prints, on one line.
func screen(f *drivertest.Fleet, args ...string) string {
	printed := f.Try("", nil, args...)
	return strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " ")
}

func awaitScreen(f *drivertest.Fleet, text string, args ...string) {
	f.T.Helper()
	wait.ForText(f.T, text, func() string { return screen(f, args...) })
}

// awaitRefusal repeats a plan, because a plan does not wait for the prediction of a slow agent.
func awaitRefusal(f *drivertest.Fleet, text string, args ...string) {
	f.T.Helper()
	wait.For(f.T, "the plan is refused with "+text, func() error {
		printed := f.Try("", nil, append([]string{"plan"}, args...)...)
		if printed.Exit == 0 || !strings.Contains(strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " "), text) {
			return fmt.Errorf("got %+v", printed)
		}
		return nil
	})
}

func TestRepmgrsDaemonsArePausedWhileThePrimaryIsAway(t *testing.T) {
	t.Parallel()
	l := newRepmgrLab(t, 2)
	first, second, third := l.members[0], l.members[1], l.members[2]
	f := l.withAgents(", primary: in_place").Attach()
	defer f.ShowIfFailed()
	w := drivertest.StartWriter(l, writePause)
	defer w.Stop()
	f.AwaitHealthy()
	awaitScreen(f, "repmgr's daemons are paused meanwhile", "plan", "builtin.restart")

	t.Log("a rolling restart, beside a person's pause")
	_, err := l.inRepmgr(third, "SELECT repmgr.repmgrd_pause(true)")
	l.Must(err)
	down, up := l.slowStop()
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes")
	down()
	up()
	f.AwaitDone(run.ID)
	l.awaitPaused(third)
	l.repmgr(first, "service", "unpause")

	t.Log("a cancel while the primary is down")
	down, up = l.slowStop()
	id := f.RestartOnly(first.Server)
	down()
	f.Do("run", "cancel", id, "--kill")
	f.AwaitState(id, record.RunCancelled)
	up()
	first.awaitUp()
	l.awaitPaused()
	f.AwaitHealthy()

	t.Log("the primary's agent dies after the pause")
	down, up = l.slowStop()
	id = f.RestartOnly(first.Server)
	down()
	f.Agents[first.Name].Kill()
	up()
	first.awaitUp()
	l.awaitPaused(l.members...)
	l.Must(f.Agents[first.Name].Start(t.Context()))
	f.AwaitDone(id)
	l.awaitPaused()

	t.Log("a hold with two stops, a standby's restart, and an agent that misses the release")
	f.Do("node", "hold", first.Name, "--timeout", "5m")
	l.Must(l.arePaused(l.members...))
	l.Restart(third.Server)
	l.awaitPaused(l.members...)
	for range 2 {
		f.AwaitNode(second.Server, "is healthy", func(n record.Node) bool { return n.Status == record.StatusHealthy })
		l.awaitMonitoring(second)
		before := l.givenUp()
		first.stop()
		wait.Until(t, "a paused daemon gives the primary up", func() bool { return l.givenUp() > before })
		first.startAgain()
	}
	l.awaitPaused(l.members...)
	f.Agents[third.Name].Kill()
	f.Try("", nil, "node", "release", first.Name, "--timeout", "1s")
	l.awaitPaused(third)
	l.Must(f.Agents[third.Name].Start(t.Context()))
	l.awaitPaused()
	f.AwaitHealthy()
	l.judge(f, w)
}

func TestARepmgrDaemonThatIsLeftPausedIsAnError(t *testing.T) {
	t.Parallel()
	l := newRepmgrLab(t, 1)
	first, second := l.members[0], l.members[1]
	f := l.withAgents(", primary: in_place").Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()

	t.Log("the primary does not start, and a retry starts it")
	fail := func() (id string) {
		command := first.Command
		first.OnStop(func() { first.Command = []string{filepath.Join(l.Dir, "missing")} })
		id = f.RestartOnly(first.Server)
		f.AwaitState(id, record.RunFailed)
		l.Must(first.Stop())
		first.Command = command
		return id
	}
	id := fail()
	awaitScreen(f, "service unpause", "doctor")
	t.Log(f.Try("", nil, "doctor").Stdout)
	if found := screen(f, "doctor", "-o", "json"); !strings.Contains(found, string(record.FindingLeftPaused)) {
		t.Errorf("want the finding %s; got %s", record.FindingLeftPaused, found)
	}
	f.StartAgentOf(first.Server) // it knows repmgr only from its memory
	f.AwaitNode(first.Server, "is down", func(n record.Node) bool { return n.Status == record.StatusUnavailable && n.Upkeep.Forwarding })
	f.Do("run", "retry", id)
	f.AwaitDone(id)
	l.awaitPaused()

	t.Log("the primary stays down, and a person follows the advice")
	f.AwaitHealthy()
	before := l.givenUp()
	id = fail()
	wait.Until(t, "a paused daemon gives the primary up", func() bool { return l.givenUp() > before })
	f.Follow(drivertest.Advice{Pattern: `run repmgr (-f \S+ service unpause) as`, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		l.tryRepmgr(strings.Fields(parts[0])...)
	}}, l, "doctor")
	l.awaitPaused()
	wait.Until(t, "the finding ends", func() bool { return !strings.Contains(screen(f, "doctor"), "service unpause") })

	t.Log("with a daemon that is not paused, nothing starts the primary")
	f.Do("run", "retry", id)
	awaitScreen(f, "repmgrd is not paused on "+second.Name, "run", "get", id)
	if first.Running() {
		t.Error("want the primary to stay down")
	}
}

func TestAStopThatCannotPauseRepmgrIsRefused(t *testing.T) {
	t.Parallel()
	l := newRepmgrLab(t, 2)
	first, third := l.members[0], l.members[2]
	l.withAgents(", primary: in_place")
	third.Datastore = ""
	f := l.Attach()
	for _, m := range l.members[:2] {
		m.Actions = fmt.Sprintf(", own: {command: ['%s'], effect: restart}", strings.Join(f.RestartCommand(m.Server), "', '"))
		f.StartAgentOf(m.Server)
	}
	defer f.ShowIfFailed()
	w := drivertest.StartWriter(l, writePause)
	defer w.Stop()
	f.AwaitHealthy()
	f.Apply(`apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: own}
spec: {stages: [{name: restart, steps: [{name: restart, action: own}], health: {settle: 1s}}]}
`)

	awaitRefusal(f, "repmgrd on "+third.Name, "builtin.restart")
	t.Log(f.Try("", nil, "plan", "builtin.restart").Stdout)
	f.Follow(drivertest.Advice{Pattern: `in the database (\w+): (CREATE VIEW .*? TO "\w+")`, Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		_, err := l.inRepmgr(first, parts[1])
		if l.Must(err); parts[0] != repmgrDatabase {
			t.Errorf("want the database %s; got %s", repmgrDatabase, parts[0])
		}
	}}, l, "plan", "builtin.restart")
	awaitRefusal(f, "repmgrd on "+third.Name, "builtin.restart")

	t.Log("an override of the plan does not lift the check before the stop")
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes", "--node", first.Name, "--override", string(record.RuleBadStart), "--reason", "a test")
	awaitScreen(f, "nothing was stopped: no agent can pause repmgrd on "+third.Name, "run", "get", run.ID)
	f.Try("", nil, "run", "cancel", run.ID)
	l.awaitPaused()

	t.Log("a command of the user's own needs a person's pause on all standbys")
	_, err := l.inRepmgr(third, "SELECT repmgr.repmgrd_pause(true)")
	l.Must(err)
	awaitRefusal(f, "repmgrd on pg-2 could promote", "own", "--node", first.Name)
	l.repmgr(first, "service", "pause")
	down, up := l.slowStop()
	f.Read(&run, "run", "start", "own", "--yes", "--node", first.Name)
	down()
	up()
	f.AwaitDone(run.ID)
	l.awaitPaused(l.members...)
	l.judge(f, w)
}

func TestUnderRepmgrOnlyItsOwnSwitchoverMovesTheRole(t *testing.T) {
	t.Parallel()
	curl := testenv.Program(t, "repmgr", "curl")
	l := newRepmgrLab(t, 1)
	first, second := l.members[0], l.members[1]

	invitation := l.Invite()
	for _, m := range l.members {
		if printed, ok := invitation.Join(m.Server, "postgresql", m.address, "--option", "peers="+first.address+" "+second.address); !ok {
			t.Errorf("want %s to join; got:\n%s", m.Name, printed)
		}
		if printed, code := l.Inspect("", "--driver", "postgresql", "--address", m.address, "--user", "replicante", "--password-file", l.PasswordFile,
			"--tls-ca-file", l.TLS.CAFile); code != 0 {
			t.Errorf("want inspect to accept %s; got %d:\n%s", m.Name, code, printed)
		}
	}

	(&plainLab{lab: l.lab}).handingOver(findPrimary)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	awaitRefusal(f, "repmgr assigns the roles", "builtin.restart")

	// repmgr reaches the old primary by SSH, and starts it as its supervisor would.
	l.Must(os.Chmod(l.WriteFile("bin/ssh", "#!/bin/sh\nwhile [ \"$1\" != 127.0.0.1 ]; do shift; done\nshift\nexec sh -c \"$*\"\n"), 0o755))
	l.configure(first, fmt.Sprintf("service_start_command='%s -sf -X POST %s'", curl, f.RestartCommand(first.Server)[2]))
	switchover := l.Unprivileged("env", "HOME="+l.Dir, "PATH="+filepath.Join(l.Dir, "bin")+":/usr/bin:/bin",
		filepath.Join(l.programs, "repmgr"), "-f", l.file(second), "standby", "switchover", "--repmgrd-no-pause")
	l.withAgents("")
	first.Actions, first.Replace = fmt.Sprintf(", switchover: {command: ['%s']}", strings.Join(switchover, "', '")), ", hand_over: switchover"
	for _, m := range l.members {
		l.Must(l.daemons[m].Stop()) // so that only the agents could pause anything
		f.StartAgentOf(m.Server)
	}
	f.AwaitHealthy()
	w := drivertest.StartWriter(l, writePause)
	defer w.Stop()
	f.AwaitWrites(w)
	f.AwaitDone(f.RestartOnly(first.Server))
	w.Stop()
	stored, err := l.WrittenOn(t.Context(), second.Server)
	l.Must(err)
	if primaries, lost := l.Primaries(t.Context()), w.Lost(stored, func(time.Time) bool { return false }); len(primaries) != 1 || primaries[0] != second.Server || len(lost) > 0 {
		t.Errorf("want %s as the only primary, with all writes; got %v, without %v", second.Name, primaries, lost)
	}
	for _, m := range l.members {
		if _, err := os.Stat(filepath.Join(m.data, "pg_stat/repmgrd_state.txt")); err == nil {
			t.Errorf("want no pause on %s; got its file", m.Name)
		}
	}
}
