//go:build integration && outside

package redis

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// stopLab is a single server, which each way to stop a node tries to restart.
type stopLab struct {
	*lab
	f *drivertest.Fleet
}

const (
	builtinRestart = "agent.replicante.io/restart"
	ownRestart     = "restart"
)

// restartWith returns a playbook whose only step is an action.
func restartWith(action string) string {
	return fmt.Sprintf(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: restart, action: %s}]}]}}`, action)
}

func newStopLab(t *testing.T, settings string) *stopLab {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", settings)
	l.servers[0].Actions = fmt.Sprintf(", repair: {effect: none, command: [sed, -i, /polcy/d, '%s']}", l.servers[0].Command[1])
	s := &stopLab{l, l.attach()}
	l.Must(l.clients[0].Set(l.Context(), "kept", strings.Repeat("x", 4<<20), 0).Err())
	s.f.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	return s
}

func (s *stopLab) replictl(command string) (printed string, exit int) {
	p := s.f.Try("", nil, strings.Fields(command)...)
	return p.Stdout + p.Stderr, p.Exit
}

// run applies a playbook and runs it. It cancels a run that waits for a person.
func (s *stopLab) run(playbook string) (printed string, exit int) {
	s.f.Apply(playbook)
	if printed, exit = s.replictl("run start own --yes"); exit != 0 {
		return printed, exit
	}
	return s.awaitLast()
}

// awaitLast returns what the last run and its nodes show in the end. The exit code is 0 if the run is DONE.
func (s *stopLab) awaitLast() (printed string, exit int) {
	var run record.Run
	wait.Until(s, "the run ends, or waits for an override", func() bool {
		printed, _ = s.replictl("run get last -o json")
		s.Must(json.Unmarshal([]byte(printed), &run))
		rule, _ := run.HeldBy()
		return run.State.Final() || rule == record.RuleDataLoss
	})
	nodes, _ := s.replictl("run nodes last -o json")
	if !run.State.Final() {
		says(s.f, 0, "run cancel "+run.ID)
		s.f.AwaitState(run.ID, record.RunCancelled)
	}
	if run.State != record.RunDone {
		exit = 1
	}
	return printed + nodes, exit
}

// ownHold runs a command under the node's own hold, and waits until the hold has ended.
func (s *stopLab) ownHold(args ...string) (printed string, exit int) {
	cmd := exec.CommandContext(s.Context(), filepath.Join(s.f.Programs, "repliagent"),
		slices.Concat([]string{"hold", "--config", filepath.Join(s.f.Dir, s.f.Agents["redis-1"].Name+".yaml")}, args)...)
	cmd.Env = append(os.Environ(), "REPLIAGENT_REPLICAS="+s.f.Servers()[0])
	out, _ := cmd.CombinedOutput() // the exit code says more
	if cmd.ProcessState.ExitCode() == 0 {
		s.f.AwaitNode(s.servers[0], "is no longer held", func(n record.Node) bool { return n.Hold == nil })
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (s *stopLab) restartUnderHold(flags ...string) (printed string, exit int) {
	return s.ownHold(slices.Concat(flags, []string{"--"}, s.f.RestartCommand(s.servers[0]))...)
}

// wayToStop restarts the server. A lenient way may be a cure, so that only a loss of data refuses it.
type wayToStop struct {
	name    string
	lenient bool
	stop    func(*stopLab) (printed string, exit int)
}

func byPlaybook(name string, lenient bool, playbook string) wayToStop {
	return wayToStop{name, lenient, func(s *stopLab) (string, int) { return s.run(playbook) }}
}

var waysToStop = []wayToStop{
	{"builtin.restart", false, func(s *stopLab) (string, int) {
		return s.replictl("run start builtin.restart -p first_settle=0s --yes --wait")
	}},
	byPlaybook("a user's playbook", false, restartWith(builtinRestart)),
	byPlaybook("after another step", false, `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: idle, action: agent.replicante.io/test.success}, {name: restart, action: agent.replicante.io/restart}]}]}}`),
	byPlaybook("a user's command", false, restartWith(ownRestart)),
	byPlaybook("a user's command after another step", false, `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: none, steps: [{name: idle, action: agent.replicante.io/test.success}, {name: restart, action: restart}]}]}}`),
	byPlaybook("start_check: false", true, `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {start_check: false, stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: idle, action: agent.replicante.io/test.success}, {name: restart, action: restart}]}]}}`),
	byPlaybook("a cleanup", true, `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: work, health: none, steps: [{name: idle, action: agent.replicante.io/test.success}]},
  {name: s, always: true, health: {settle: 0s, interval: 100ms}, steps: [{name: restart, action: agent.replicante.io/restart}]}]}}`),
	{"a rollback", true, func(s *stopLab) (string, int) {
		before := s.runID(0)
		printed, _ := s.run(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, on_failure: rollback, rollback: [{name: restart, action: restart}], health: {settle: 0s, interval: 100ms},
   steps: [{name: fail, action: agent.replicante.io/test.fail}]}]}}`)
		if s.runID(0) == before {
			return printed, 1
		}
		return printed, 0
	}},
	{"a campaign", false, func(s *stopLab) (string, int) {
		s.f.Apply(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: restart, action: restart}]}]}}
---
{apiVersion: replicante.io/v1, kind: Campaign, metadata: {name: all}, spec: {stages: [{name: s, run: {playbook: own}}]}}`)
		return s.replictl("run start all --yes --wait")
	}},
	{"a person's hold", false, func(s *stopLab) (printed string, exit int) {
		if printed, exit = s.replictl("node hold redis-1"); exit == 0 {
			s.Restart(s.servers[0])
			return s.replictl("node release redis-1")
		}
		return printed, exit
	}},
	{"the node's hold", false, func(s *stopLab) (string, int) { return s.restartUnderHold() }},
	{"the node's override", true, func(s *stopLab) (string, int) {
		return s.restartUnderHold("--override", "bad_start", "--reason", "a repair")
	}},
	{"a schedule", false, func(s *stopLab) (printed string, exit int) {
		before := s.runID(0)
		s.f.Apply(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: restart, action: restart}]}]}}
---
{apiVersion: replicante.io/v1, kind: Schedule, metadata: {name: each}, spec: {playbook: own, cluster: test, cron: '* * * * *'}}`)
		wait.Until(s, "the schedule is refused, or restarts the server", func() bool {
			if printed, _ = s.replictl("schedule get each -o json"); strings.Contains(printed, "bad_start") || strings.Contains(printed, "data_loss") {
				exit = 1
			}
			now := s.runID(0)
			return exit == 1 || now != "" && now != before
		})
		s.replictl("schedule suspend each")
		return printed, exit
	}},
}

func TestNoWayToStopANodeLetsAHarmThrough(t *testing.T) {
	t.Parallel()
	const saves = "save 3600 1"
	for name, c := range map[string]struct {
		settings, edit string
		losesData      bool
		want           string
	}{
		"file_error":     {settings: saves, edit: "maxmemory-polcy noeviction", want: "would not start again"},
		"stops_writes":   {settings: saves, edit: "maxmemory 2mb", want: "would refuse writes"},
		"foreign_source": {settings: saves, edit: "replicaof 127.0.0.1 1", losesData: true, want: "outside its cluster|would drop its data"},
		"loses_data":     {settings: saves, edit: "dbfilename other.rdb", losesData: true, want: "would lose data"},
		"data_loss":      {settings: `save ""`, losesData: true, want: "would lose data"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStopLab(t, c.settings)
			defer s.f.ShowIfFailed()
			s.appendToFile(0, c.edit)
			before := s.runID(0)
			for _, way := range waysToStop {
				if way.lenient && !c.losesData {
					continue
				}
				printed, exit := way.stop(s)
				if exit == 0 || s.runID(0) != before || !regexp.MustCompile(c.want).MatchString(strings.Join(strings.Fields(printed), " ")) {
					t.Fatalf("%s: want the stop refused with %q; got exit code %d:\n%s", way.name, c.want, exit, printed)
				}
			}
		})
	}
}

func TestEachWayToStopANodeRestartsASoundServer(t *testing.T) {
	s := newStopLab(t, "save 3600 1")
	defer s.f.ShowIfFailed()
	for _, way := range waysToStop {
		s.f.AwaitHealthy()
		before := s.runID(0)
		if printed, exit := way.stop(s); exit != 0 || s.runID(0) == before {
			t.Fatalf("%s: want the server restarted; got exit code %d:\n%s", way.name, exit, printed)
		}
	}
}

func TestTheCureOfAServerThatWouldNotStartStaysPossible(t *testing.T) {
	s := newStopLab(t, "save 3600 1")
	defer s.f.ShowIfFailed()
	typo := func() { s.appendToFile(0, "maxmemory-polcy noeviction") }
	wantDone := func(printed string, exit int) {
		t.Helper()
		if exit != 0 {
			t.Fatalf("want exit code 0; got %d:\n%s", exit, printed)
		}
	}
	typo()
	wantDone(s.run(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, health: {settle: 0s, interval: 100ms}, steps: [{name: repair, action: repair}, {name: restart, action: restart}]}]}}`))

	typo()
	if printed, exit := s.restartUnderHold("--holder", "nightly"); exit != 125 {
		t.Fatalf("want the hold refused; got %d:\n%s", exit, printed)
	}
	wait.ForText(s, "did not get a hold for nightly", func() string {
		printed, _ := s.replictl("doctor -c test")
		return printed
	})
	repair := "sed -i /polcy/d " + s.servers[0].Command[1] + " && " + strings.Join(s.f.RestartCommand(s.servers[0]), " ")
	wantDone(s.ownHold("--override", "bad_start", "--reason", "a repair", "--", "sh", "-c", repair))
	s.f.AwaitNode(s.servers[0], "reports no refused hold", func(n record.Node) bool { return n.Upkeep.RefusedHold == nil })

	s.f.Do("node", "hold", s.servers[0].Name, "-c", "test", "--holder", "first")
	if printed, exit := s.ownHold("--holder", "second", "--timeout", "5s", "--", "true"); exit != 124 {
		t.Fatalf("want a timeout behind the first hold; got %d:\n%s", exit, printed)
	}
	s.f.AwaitNode(s.servers[0], "reports the timeout, without the advice to end another's hold", func(n record.Node) bool {
		h := n.Upkeep.RefusedHold
		return h != nil && strings.Contains(h.Why, "is held by first") && !strings.Contains(h.Why, "--force")
	})
	s.f.Do("node", "release", s.servers[0].Name, "-c", "test", "--force", "--reason", "test")

	info := parseFields(s.clients[0].Info(s.Context()).Val(), "\n", ":")
	stops := fmt.Sprintf("kill %[1]s; while [ -e /proc/%[1]s/cwd ]; do sleep 0.1; done", info["process_id"])
	otherPort := s.Port()
	other := goredis.NewClient(&goredis.Options{Addr: fmt.Sprint("127.0.0.1:", otherPort)})
	defer other.Close()
	defer other.ShutdownNoSave(s.Context())
	startsOther := fmt.Sprintf("%s --bind 127.0.0.1 --port %d --dir %s --daemonize yes --pidfile other.pid", testenv.Redis(t), otherPort, t.TempDir())
	if printed, exit := s.ownHold("--", "sh", "-c", stops+"; "+startsOther); exit != 70 || !strings.Contains(printed, "nothing is starting it") {
		t.Fatalf("want the exit code of a server that is left down, although another one has started; got %d:\n%s", exit, printed)
	}
	s.Must(other.Ping(s.Context()).Err())
	s.Must(s.servers[0].Stop())
	wantDone(s.restartUnderHold())
}

func TestNoWayStartsACrashedPrimaryThatLacksItsReplicasWrites(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "save 3600 1", "save 3600 1")
	s := &stopLab{l, l.attach()}
	defer s.f.ShowIfFailed()
	l.Must(l.clients[0].Set(l.Context(), "unsaved", "x", 0).Err())
	wait.Until(l, "the replica has the key", func() bool { return l.clients[1].Exists(l.Context(), "unsaved").Val() == 1 })
	l.servers[0].Kill()
	s.f.AwaitNode(l.servers[0], "is down", func(n record.Node) bool { return n.Status == record.StatusUnavailable })
	wait.ForText(s, "Do not start redis-1 yet", func() string {
		printed, _ := s.replictl("doctor -c test")
		return printed
	})
	for _, action := range []string{builtinRestart, ownRestart} {
		s.f.Apply(restartWith(action))
		var run record.Run
		s.f.Read(&run, "run", "start", "own", "--yes")
		s.f.AwaitRun(run.ID, "waits for a failover", func(r record.Run) bool { return r.Waiting.Cause() == record.CauseFailover })
		says(s.f, 0, "run cancel "+run.ID)
		s.f.AwaitState(run.ID, record.RunCancelled)
		cleanup := fmt.Sprintf(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: work, health: none, steps: [{name: idle, action: agent.replicante.io/test.success}]},
  {name: s, always: true, health: none, targets: 'node.id == "redis-1"', steps: [{name: restart, action: %s}]}]}}`, action)
		if printed, exit := s.run(cleanup); exit == 0 || !strings.Contains(printed, "has not failed over") {
			t.Fatalf("want the cleanup refused; got:\n%s", printed)
		}
	}
	if l.servers[0].Running() || l.clients[1].Exists(l.Context(), "unsaved").Val() != 1 {
		t.Error("want the primary down, and the key on the replica")
	}
}

func TestDoctorWarnsOfTheStartOfAPrimaryThatHasDiedWithItsAgent(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "save 3600 1", "save 3600 1")
	s := &stopLab{l, l.attach()}
	defer s.f.ShowIfFailed()
	s.f.Agents["redis-1"].Kill()
	l.servers[0].Kill()
	wait.ForText(s, "Do not start redis-1 yet", func() string {
		printed, _ := s.replictl("doctor -c test")
		return printed
	})
}

func TestAUsersCommandDoesNotRestartAPrimaryThatNeedsItsHandOver(t *testing.T) {
	t.Parallel()
	const cache = `save ""`
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", cache, cache, cache).watch()
	s := &stopLab{l, l.attach()}
	defer s.f.ShowIfFailed()
	l.Must(l.clients[0].Set(l.Context(), "unsaved", "x", 0).Err())
	before := l.runID(0)
	s.f.Apply(restartWith(ownRestart))
	if printed, exit := s.replictl("plan own"); exit != 1 || !strings.Contains(printed, "Hand the role over first") {
		t.Fatalf("want the run refused before it restarts a replica; got exit code %d:\n%s", exit, printed)
	}
	printed, exit := s.run(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: work, health: none, steps: [{name: idle, action: agent.replicante.io/test.success}]},
  {name: s, targets: 'node.id == "redis-1"', always: true, health: none, steps: [{name: restart, action: restart}]}]}}`)
	if exit == 0 || l.runID(0) != before || !strings.Contains(printed, "would lose data") {
		t.Fatalf("want the cleanup refused; got:\n%s", printed)
	}
	printed, exit = s.run(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: own}, spec: {stages: [
  {name: s, targets: 'node.id == "redis-1"', health: {settle: 0s, interval: 100ms},
   steps: [{name: hand, action: agent.replicante.io/hand_over}, {name: restart, action: restart}]}]}}`)
	if exit != 0 {
		t.Fatalf("want the restart after a hand-over; got:\n%s", printed)
	}
}
