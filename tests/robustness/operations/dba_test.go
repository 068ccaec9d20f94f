//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestADBANeedsNoWrapperScripts(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Store: testenv.SQLite})
	var all sync.WaitGroup // the scenarios mostly wait, so run them all at once
	for name, operation := range map[string]func(*database){
		"pause": pauseEndsMaintenance, "death": deathEndsMaintenance, "already-on": maintenanceOfOthersStays, "output": failedNodeIsAccepted,
		"wait": stepWaits, "always": stepAlwaysRuns, "lost": agentIsLost, "relapse": relapseIsReported, "hold": holdKeepsFailoverOn,
	} {
		all.Go(func() { t.Run(name, func(t *testing.T) { operation(&database{newDatastore(t, in, name)}) }) })
	}
	all.Wait()
}

// database is a datastore whose failover can be paused. Its agents are separate processes, and its actions write their names to a
// shared log.
type database struct{ *datastore }

const databaseProbe = `test -e "dead-$node" && exit 1
status=HEALTHY paused=false
test -e "sick-$node" && status=UNHEALTHY
test -e paused-failover && paused=true
echo "{\"status\": \"$status\", \"attributes\": {\"paused\": $paused}}"`

var databaseActions = map[string]string{
	"pause":      `touch paused-failover`,
	"resume":     `rm -f paused-failover`,
	"work":       `while test -e "held-$node" && kill -0 "$PPID"; do sleep 0.05; done; test ! -e "broken-$node"`,
	"switchover": `if test -e "broken-$node"; then echo Failed; fi; echo warning >&2`,
	"sync":       `true`,
}

const withoutFailover = `
  maintenance:
    enter: {steps: [{name: pause, action: pause, wait_for: 'nodes.all(n, n.attributes.paused)'}], pick: 1}
    exit: {steps: [{name: resume, action: resume}], pick: 1}
  stages: [{name: change, health: none, steps: [{name: work, action: work}]}]`

// startAgents starts count agents, and waits until their nodes are healthy.
func (d *database) startAgents(count int) (agents []*cluster.Member) {
	d.T.Helper()
	for _, id := range nodeIDs(count) {
		command := func(script string) string {
			return fmt.Sprintf("command: [/bin/sh, -c, %q]", fmt.Sprintf("cd '%s' || exit; node=%s\n%s", d.dir, id, script))
		}
		yaml := fmt.Sprintf("probe: {%s, interval: 1s, timeout: 1m}\nactions:\n", command(databaseProbe))
		for name, script := range databaseActions {
			yaml += fmt.Sprintf("  %s: {%s}\n", name, command("echo "+name+" >>log; "+script))
		}
		m, err := d.in.StartAgent(d.T.Context(), d.cluster, id, "a", yaml)
		if m != nil && m.Process != nil {
			d.T.Cleanup(m.Kill)
		}
		d.Must(err)
		agents = append(agents, m)
	}
	d.awaitNodes(count)
	return agents
}

// startSpec applies a playbook with this spec, and starts a run of it.
func (d *database) startSpec(spec string) (id string) {
	d.T.Helper()
	d.apply("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: NAME}\nspec:\n  " + spec)
	return d.startRun(d.cluster)
}

// tell sends a command to a run, and fails the test if the command is refused.
func (d *database) tell(args ...string) {
	d.T.Helper()
	if _, exit := d.replictl(append([]string{"run"}, args...)...); exit != 0 {
		d.T.Fatal("the command was refused")
	}
}

// log returns the names of the actions that have begun, in their order.
func (d *database) log() string {
	text, _ := os.ReadFile(filepath.Join(d.dir, "log")) // absent before the first action
	return strings.Join(strings.Fields(string(text)), " ")
}

func (d *database) awaitWork() {
	d.T.Helper()
	wait.For(d.T, "the work to begin", func() error { return d.errUnless(strings.Contains(d.log(), "work"), "the log is %q", d.log()) })
}

func (d *database) checkLog(want string) {
	d.T.Helper()
	if got := d.log(); got != want {
		d.T.Errorf("the actions were %q, not %q", got, want)
	}
}

// maintained matches a log in which all work happened during maintenance. It allows several periods of maintenance, because on a
// slow machine an agent may seem lost, which ends maintenance.
var maintained = regexp.MustCompile(`^((pause )+(work )*(resume )+)+$`)

// checkMaintained checks that the action "work" started the given number of times, always during maintenance, and that maintenance
// has ended.
func (d *database) checkMaintained(works int) {
	d.T.Helper()
	if log := d.log(); !maintained.MatchString(log+" ") || strings.Count(log, "work") != works {
		d.T.Errorf("the actions were %q, not work %d times between pause and resume", log, works)
	}
}

func (d *database) checkFailure(id, node, code string) {
	d.T.Helper()
	if n := d.records(id)[node]; n.Error == nil || n.Error.Code != code {
		d.T.Errorf("%s is %s with %+v, not with %s", node, n.State, n.Error, code)
	}
}

func (d *database) awaitEvent(id string, kind record.EventType) {
	d.T.Helper()
	wait.For(d.T, "the event "+string(kind), func() error {
		events, err := d.Client.Events(d.T.Context(), id, 0)
		d.Must(err)
		return d.errUnless(slices.ContainsFunc(events, func(e record.Event) bool { return e.Type == kind }), "there are %d others", len(events))
	})
}

// awaitWait waits until a value appears in the JSON of the run's Waiting field. If the argument "has" is false, it waits until the
// value disappears.
func (d *database) awaitWait(id, value string, has bool) {
	d.T.Helper()
	wait.For(d.T, "a change of the wait", func() error {
		waiting, err := json.Marshal(d.Run(id).Waiting)
		d.Must(err)
		return d.errUnless(strings.Contains(string(waiting), `"`+value+`"`) == has, "it is %s", waiting)
	})
}

// pauseEndsMaintenance pauses and resumes a run, which then fails and is retried.
func pauseEndsMaintenance(d *database) {
	d.startAgents(2)
	d.mark("held", "node-1")
	d.mark("broken", "node-2")
	id := d.startSpec(withoutFailover)
	d.awaitWork()
	d.tell("pause", id)
	d.clear("held", "node-1")
	d.ended(id, record.RunPaused)
	d.checkMaintained(1)
	d.tell("resume", id)
	d.ended(id, record.RunFailed)
	d.checkMaintained(2)
	d.clear("broken", "node-2")
	d.tell("retry", id)
	d.ended(id, record.RunDone)
	d.checkMaintained(3)
}

// deathEndsMaintenance kills a node while an action is still running on another node.
func deathEndsMaintenance(d *database) {
	d.startAgents(3)
	d.mark("held", "node-1")
	id := d.startSpec(withoutFailover)
	d.awaitWork()
	d.mark("dead", "node-2")
	wait.For(d.T, "failover to be on", func() error { return d.errUnless(!d.is("paused", "failover"), "the log is %q", d.log()) })
	d.clear("held", "node-1")
	d.awaitEvent(id, record.EventBatchFinished)
	d.clear("dead", "node-2")
	d.ended(id, record.RunDone)
	d.checkMaintained(3)
}

// holdKeepsFailoverOn lets a finished node fail while another node is held, so that the run rolls back beside the hold.
func holdKeepsFailoverOn(d *database) {
	d.startAgents(2)
	d.mark("held", "node-1")
	id := d.startSpec(strings.Replace(withoutFailover, "health: none",
		"health: {settle: 0s, interval: 1s, timeout: 10s}, on_failure: rollback, rollback: [{name: undo, action: sync}]", 1))
	d.awaitWork()
	d.tell("pause", id)
	d.clear("held", "node-1")
	d.ended(id, record.RunPaused)
	d.Do("node", "hold", "node-2", "-c", d.cluster, "--reason", "new disk")
	before := d.log()
	d.mark("sick", "node-1")
	d.tell("resume", id)
	d.awaitEvent(id, record.EventMaintenanceSkipped)
	d.clear("sick", "node-1")
	d.ended(id, record.RunFailed)
	d.checkLog(before + " sync")
	if events := d.Do("run", "events", id); !strings.Contains(events, "node node-2 is held") {
		d.T.Errorf("want the events to name the held node; got:\n%s", events)
	}
	d.Do("node", "release", "node-2", "-c", d.cluster)
}

func maintenanceOfOthersStays(d *database) {
	d.mark("paused", "failover")
	d.startAgents(1)
	d.ended(d.startSpec(withoutFailover), record.RunDone)
	d.checkLog("work")
}

// failedNodeIsAccepted makes a node fail because of its command's output. After an operator resolves the failure, a retry does only
// the remaining work.
func failedNodeIsAccepted(d *database) {
	d.startAgents(2)
	d.mark("broken", "node-1")
	id := d.startSpec(`stages: [{name: change, health: none, steps: [
    {name: switch, action: switchover, expect: '!result.stdout.contains("Failed") && result.stderr.contains("warning")'},
    {name: sync, action: sync}]}]`)
	d.ended(id, record.RunFailed)
	d.checkLog("switchover")
	d.tell("resolve", id, "node-1", "DONE", "--reason", "it has switched over")
	d.tell("retry", id)
	d.ended(id, record.RunDone)
	d.checkLog("switchover sync switchover sync")
}

func stepWaits(d *database) {
	d.startAgents(1)
	id := d.startSpec(`stages: [{name: change, health: none, steps: [{name: paused, wait_for: node.attributes.paused}, {name: work, action: work}]}]`)
	d.awaitWait(id, string(record.WaitEffect), true)
	d.checkLog("")
	d.mark("paused", "failover")
	d.ended(id, record.RunDone)
	d.checkLog("work")
}

func stepAlwaysRuns(d *database) {
	d.startAgents(1)
	d.mark("broken", "node-1")
	id := d.startSpec(`stages: [{name: backup, health: none, steps: [
    {name: dump, action: work}, {name: switch, action: switchover}, {name: sync, action: sync, always: true}]}]`)
	d.ended(id, record.RunFailed)
	d.checkLog("work sync")
	d.checkFailure(id, "node-1", "exit")
}

func agentIsLost(d *database) {
	agents := d.startAgents(1)
	d.mark("held", "node-1")
	id := d.startSpec(`stages: [{name: backup, health: none, steps: [{name: dump, action: work, timeout: 1h, lost_after: 5s}]}]
  membership: {grace: 1h}`)
	d.awaitWork()
	agents[0].Kill()
	d.ended(id, record.RunFailed)
	d.checkFailure(id, "node-1", record.CodeAgentLost)
}

func relapseIsReported(d *database) {
	d.startAgents(1)
	d.mark("sick", "node-1")
	d.awaitStatus(record.StatusUnhealthy, "node-1")
	id := d.startSpec(`stages: [{name: change, health: {timeout: 1h, interval: 500ms, settle: 30m}, steps: [{name: work, action: work}]}]`)
	d.awaitWait(id, "named", true)
	d.clear("sick", "node-1")
	d.awaitWait(id, "named", false)
	d.mark("sick", "node-1")
	d.awaitEvent(id, record.EventBatchUnhealthy)
}
