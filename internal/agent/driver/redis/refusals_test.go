//go:build integration

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// once returns a playbook that runs a built-in action once, without retries or health checks.
func once(action string) string {
	return `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: once},
  spec: {stages: [{name: s, health: none, steps: [{name: s, action: agent.replicante.io/` + action + `}]}]}}`
}

func (l *lab) runID(i int) string {
	return parseFields(l.clients[i].Info(l.Context()).Val(), "\n", ":")["run_id"]
}

func (l *lab) attach() *drivertest.Fleet {
	fleet := l.Attach()
	fleet.AwaitHealthy()
	return fleet
}

func (l *lab) appendToFile(i int, line string) {
	text, err := os.ReadFile(l.servers[i].Command[1])
	l.Must(err)
	l.Must(os.WriteFile(l.servers[i].Command[1], append(text, line+"\n"...), 0o644))
}

// says runs replictl, and checks its exit code and parts of its output.
func says(f *drivertest.Fleet, exit int, command string, texts ...string) {
	f.T.Helper()
	printed := f.Try("", nil, strings.Fields(command)...)
	all := strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " ")
	for _, text := range append(texts, "") {
		if printed.Exit != exit || !strings.Contains(all, text) {
			f.T.Fatalf("replictl %s: want exit code %d and %q; got %d:\n%s%s", command, exit, text, printed.Exit, printed.Stdout, printed.Stderr)
		}
	}
}

const quickly = "run start " + drivertest.Quick + " --yes --wait"

func TestAPrimaryWithoutAHandOverIsLeftOutUnlessTheFileNamesOne(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	f := l.attach()
	primary, replica := l.runID(0), l.runID(1)
	says(f, 0, "plan builtin.restart", "node redis-1 is left out", "primary: in_place")
	says(f, 7, quickly, "node redis-1 is left out")
	says(f, 0, quickly+" --node redis-2")
	says(f, 1, "node hold redis-1", "cannot be held", "primary: in_place")
	f.Apply(once("restart"))
	says(f, 3, "run start once --node redis-1 --yes --wait", "cannot hand its role over")
	if l.runID(0) != primary || l.runID(1) == replica {
		t.Fatal("want only the replica restarted")
	}
	l.WriteFile("password", "a-wrong-one")
	f.AwaitNode(l.servers[0], "cannot be queried", func(n record.Node) bool { return strings.Contains(n.StatusReason, "datastore.password") })
	says(f, 7, quickly+" --node redis-1 -p even_unknown=true", "node redis-1 is left out")
	l.WriteFile("password", drivertest.Password)
	f.AwaitHealthy()
	says(f, 1, "run start builtin.upgrade --yes", "do not allow upgrade", "datastore.allow")

	s := l.servers[0]
	s.Replace = ", hand_over: fail-over"
	s.Actions = fmt.Sprintf(", fail-over: {command: [redis-cli, --tls, --cacert, %s, --cert, %s, --key, %s, -p, '%d', -a, %s, FAILOVER]}",
		l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, l.ports[0], adminPassword)
	f.StartAgentOf(s)
	f.AwaitNode(s, "has no caveat", func(n record.Node) bool { return n.Status == record.StatusHealthy && len(n.Upkeep.AllCaveats()) == 0 })
	says(f, 0, quickly+" --node redis-1")
	if now := l.Primaries(t.Context()); l.runID(0) == primary || len(now) != 1 || now[0] != l.servers[1] {
		t.Fatalf("want redis-1 restarted, and a replica again although its file does not say so; got the primaries %v", now)
	}
}

func TestALossOfDataRefusesTheStartUntilItIsOverridden(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", `save ""`, "")
	f := l.attach()
	f.Refuses("node redis-1 would lose data", "without persistence", "--override data_loss")
	says(f, 1, "run start builtin.restart --yes --override-limit --override unsafe_to_stop --reason test", "would lose data")
	says(f, 1, "node hold redis-1", "would lose data", "--override data_loss")
	says(f, 0, quickly+" --node redis-2")

	l.Must(l.clients[0].ConfigSet(t.Context(), "save", "3600 1").Err())
	f.AwaitNode(l.servers[0], "would lose nothing", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 1 })
	says(f, 0, "plan builtin.restart", "clients will notice the stop of node redis-1")
	l.appendToFile(0, "appendonly yes")
	f.AwaitNode(l.servers[0], "would lose data", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 2 })
	f.Refuses("CONFIG SET appendonly yes")
	l.appendToFile(0, "appendonly no\ninclude "+l.WriteFile("more.conf", "replicaof 127.0.0.1 "+strconv.Itoa(l.ports[1])))
	f.Follow(removeReplicaOf, l, "plan", "builtin.restart")
	f.AwaitNode(l.servers[0], "would lose nothing", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 1 })

	// If a risk of data loss appears after the run has started, the step must wait.
	before := l.runID(0)
	f.Apply(strings.Replace(strings.Replace(once("restart"), "health: none", "approval: required", 1), "once", "later", 1))
	run := f.StartRun(record.RunRequest{Playbook: "later", Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.AwaitRun(run.ID, "waits for its approval", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.For == record.WaitApproval })
	l.Must(l.clients[0].ConfigSet(t.Context(), "save", "").Err())
	f.AwaitNode(l.servers[0], "would lose data", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 2 })
	says(f, 0, "run approve last --stage s --yes")
	f.AwaitRun(run.ID, "is held", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.Data["code"] == record.CodeDataLoss })
	says(f, 0, "run get last", "would lose data", "--override data_loss")
	if l.runID(0) != before {
		t.Fatal("want no restart before the override")
	}
	says(f, 0, "run resume last --override data_loss --reason cache")
	f.AwaitDone(run.ID)
}

func TestAPrimaryThatReturnsBesideAnotherFailsTheRun(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "", "")
	f := l.attach()
	l.servers[0].OnStop(func() { _ = l.clients[1].Do(t.Context(), "REPLICAOF", "NO", "ONE").Err() }) // simulate a failover manager that the agent does not know about
	f.Apply(strings.Replace(once("restart"), "name: s, action", "name: s, timeout: 5s, action", 1))
	says(f, 3, "run start once --node redis-1 --yes --wait")
	namesTheOther := func(n record.Node) bool {
		return n.Status == record.StatusUnhealthy && strings.Contains(n.StatusReason, "has become a primary too")
	}
	f.AwaitNode(l.servers[0], "names the other primary", namesTheOther)
	const silence = 12 * time.Second // longer than a status check
	l.Must(l.clients[1].ClientPause(t.Context(), silence).Err())
	time.Sleep(silence)
	f.AwaitNode(l.servers[0], "still names the other primary after its silence", namesTheOther)
	l.Must(l.clients[0].Do(t.Context(), "REPLICAOF", "127.0.0.1", l.ports[1]).Err())
	f.AwaitHealthy()
}

func TestAServerThatWouldIgnoreItsStopIsWaitedFor(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	f := l.attach()
	l.Must(l.Write(t.Context(), 0))
	l.Must(l.clients[0].Wait(t.Context(), 1, 0).Err())
	l.Must(l.clients[1].ConfigSet(t.Context(), "rdb-key-save-delay", "8000000").Err())
	l.Must(l.clients[1].ConfigSet(t.Context(), "appendonly", "yes").Err())
	f.Apply(once("restart"))
	says(f, 0, "run start once --node redis-2 --yes --wait")
	if log := l.servers[1].Log(); strings.Contains(log, "can't exit") {
		t.Fatalf("want no stop during its first append-only file; got\n%s", log)
	}
}

func TestAReplicaThatIsPromotedDuringItsUpgradeIsNotRestarted(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	s := l.servers[1]
	s.Allow, s.Replace = ", upgrade", ", upgrade: install"
	s.Actions = fmt.Sprintf(", install: {command: [redis-cli, --tls, --cacert, %s, --cert, %s, --key, %s, -p, '%d', -a, %s, REPLICAOF, 'NO', ONE]}",
		l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, l.ports[1], adminPassword)
	l.servers[0].Datastore = ""
	f := l.attach()
	before := l.runID(1)
	f.Apply(once("upgrade"))
	says(f, 3, "run start once --yes --wait --override shared_machine --reason test", "cannot hand its role over")
	if l.runID(1) != before {
		t.Fatal("want no restart of a node that has become a primary")
	}
}

func TestAfterStartIsOwedUntilItHasSucceeded(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	s, log, broken := l.servers[1], filepath.Join(l.Dir, "balancer"), l.WriteFile("broken", "")
	s.Datastore += ", before_stop: out, after_start: in"
	s.Actions = fmt.Sprintf(", out: {command: [sh, -c, 'echo out >>%s; ! test -e %s.out']}, in: {command: [sh, -c, '! test -e %[2]s && echo in >>%[1]s']}", log, broken)
	f := l.attach()
	l.Must(f.Agents[s.Name].Arm(t.Context(), failpoint.Restarted, 1, "kill"))
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID})
	f.Timeout.Until(t, "the agent dies between the restart and the end of its action", func() bool { return !f.Agents[s.Name].Running() })
	f.StartAgentOf(s) // the log is checked later, to prove that the next attempt did not stop the server again
	f.AwaitNode(s, "owes after_start", func(n record.Node) bool {
		return strings.Contains(n.StatusReason, "the after_start action has failed, and will be retried") && n.Status == record.StatusUnhealthy
	})
	f.Timeout.Until(t, "doctor names the action, although the run still has the node", func() bool {
		return strings.Contains(f.Try("", nil, "doctor").Stdout, "action has failed on node "+s.Name)
	})
	f.Agents[s.Name].Kill()
	l.Must(os.Rename(broken, broken+".out"))
	f.StartAgentOf(s)
	f.AwaitDone(run.ID)

	before := l.runID(1)
	says(f, 3, quickly, "before_stop has failed, and nothing was stopped")
	f.Timeout.Until(t, "it is back in the balancer", func() bool {
		text, _ := os.ReadFile(log)
		return string(text) == "out\nin\nout\nin\n"
	})
	if l.runID(1) != before {
		t.Fatal("want no restart after before_stop has failed")
	}
}

func TestSentinelHasToBeNamedAndMustAllowTheFailover(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "replica-priority 0", "")
	unnamed := l.servers[0].Datastore
	l.watch()
	primary, named := l.runID(0), l.servers[0].Datastore
	l.Must(l.sentinels[0].Do(t.Context(), "ACL", "SETUSER", "watcher", "-sentinel|failover").Err())
	f := l.attach()
	f.Apply(once("restart"))
	says(f, 1, "run start once --node redis-1 --yes --wait", "SENTINEL FAILOVER", "NOPERM")
	says(f, 0, "plan once --node redis-2")
	if err := l.Paused(t.Context()); err != nil || l.runID(0) != primary || l.Write(t.Context(), 0) != nil {
		t.Fatalf("want the same primary, which takes writes; got %v", err)
	}

	l.servers[0].Datastore = unnamed
	f.StartAgentOf(l.servers[0])
	f.AwaitNode(l.servers[0], "is refused", func(n record.Node) bool { return strings.Contains(n.StatusReason, "datastore.sentinel") })
	f.Refuses("Sentinel watches this server", "datastore.sentinel")

	l.servers[0].Datastore = named
	f.StartAgentOf(l.servers[0])
	f.AwaitNode(l.servers[0], "is well", func(n record.Node) bool { return n.Status == record.StatusHealthy })
	l.Must(l.sentinels[0].Do(t.Context(), "ACL", "SETUSER", "watcher", "+sentinel|failover").Err())
	f.AwaitNode(l.servers[0], "has no caveat", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) == 0 })
	says(f, 0, "run start once --node redis-1 --yes --wait")
	if now := l.Primaries(t.Context()); len(now) != 1 || now[0] != l.servers[2] {
		t.Fatalf("want the replica promoted whose priority is not 0; got %v", now)
	}

	f.AwaitHealthy()
	says(f, 0, "run start once --node redis-3 --yes --wait") // the run waits until Sentinel could fail over again
}

func TestAClusterKeepsPrioritiesAndKnowsOfServersWithoutAnAgent(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "replica-priority 0", "replica-priority 0", "", "replica-priority 50")
	third, itsReplica, spare := l.servers[2], l.servers[5], l.servers[3]
	third.Datastore, itsReplica.Datastore, spare.Datastore = "", "", ""
	f := l.attach()
	says(f, 0, "plan builtin.restart", "node redis-2 is left out")
	f.Apply(once("hand_over"))
	says(f, 0, "run start once --node redis-1 --yes --wait")
	if role := parseFields(l.clients[6].Info(t.Context()).Val(), "\n", ":")["role"]; role != "master" {
		t.Fatalf("want redis-7 promoted, because redis-4 has priority 0; it is a %s", role)
	}

	spare.Kill()
	f.AwaitNode(l.servers[0], "is its primary's last replica", func(n record.Node) bool { return strings.Contains(n.UnsafeToStop, "the primary needs this replica") })
	itsReplica.Kill()
	third.Kill()
	f.AwaitNode(l.servers[6], "knows that clients get CLUSTERDOWN", func(n record.Node) bool {
		return n.Status == record.StatusUnhealthy && strings.Contains(n.StatusReason, "CLUSTERDOWN") && n.UnsafeToStop != ""
	})
}

func TestBuiltInPlaybooksAreListedAndWorkInSchedulesAndCampaigns(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "", "")
	f := l.attach()
	before := l.runID(1)
	says(f, 0, "playbook list --builtin", "builtin.patch", "builtin.reboot", "builtin.restart", "builtin.upgrade")
	says(f, 0, "playbook get builtin.patch", "name: builtin.patch", "# all nodes stay in service")
	says(f, 0, "playbook revisions builtin.restart", "built in")
	says(f, 1, "run start builtin.restore --yes", "did you mean builtin.restart")
	f.Apply(`{apiVersion: replicante.io/v1, kind: Campaign, metadata: {name: all},
  spec: {stages: [{name: all, run: {playbook: builtin.restart, params: {only_needed: true}}}]}}
---
{apiVersion: replicante.io/v1, kind: Schedule, metadata: {name: often},
  spec: {playbook: builtin.restart, cluster: test, params: {only_needed: true}, cron: "* * * * *"}}`)
	f.AwaitDone(f.StartRun(record.RunRequest{Playbook: "all", Cluster: "*"}).ID)
	f.Timeout.Until(t, "the schedule has started its run", func() bool {
		return strings.Count(f.Do("run", "list", "--playbook", "builtin.restart", "--state", "DONE"), "builtin.restart") >= 2
	})
	if l.runID(1) != before {
		t.Fatal("want no restart of a node that needs none")
	}
}
