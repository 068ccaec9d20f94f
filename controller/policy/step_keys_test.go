package policy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

const donor = `  stages:
    - name: s
      health: none
      steps: [{name: desync, action: x/a}, {name: dump, action: x/b}, {name: upload, action: x/c}, {name: resync, action: x/d, always: true}]
`

func TestAStepWithAlwaysRunsAfterAFailureAndARetryBeginsAgain(t *testing.T) {
	w := maintained(t, 1, donor)
	w.fails("desync dump")
	w.crash()
	w.fails("resync")
	if w.ended(record.RunFailed); w.nodes["node-1"].Error.Data["step"] != "dump" {
		t.Errorf("the error is %+v", w.nodes["node-1"].Error)
	}
	w.retry()
	w.admit()
	w.does("desync dump upload resync -")
	w.ended(record.RunDone)
}

func TestAStepWithAlwaysRunsAfterACancelButNotAfterAKill(t *testing.T) {
	for kill, rest := range map[bool]string{false: "resync -", true: "-"} {
		w := maintained(t, 2, donor)
		node, cancel := w.does("desync dump"), command(record.VerbCancel)
		cancel.Kill = kill
		w.apply(cancel)
		w.end(node, record.ActionDone, "")
		w.does(rest)
		w.want(node, record.NodeCancelled)
		w.wantAlwaysLeft(node, map[bool]string{false: "<nil>", true: "[resync]"}[kill])
	}
}

func (w *world) resolveAs(node string, state record.NodeState) {
	w.resolved = true
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbResolve, Node: node, State: state}})
}

// wantAlwaysLeft checks the always_left list in the cause of a node's state.
func (w *world) wantAlwaysLeft(node, steps string) {
	w.t.Helper()
	history := w.nodes[node].History
	if got := fmt.Sprint(history[len(history)-1].Cause.Data["always_left"]); got != steps {
		w.t.Fatalf("%s are outstanding, want %s\n%s", got, steps, w.story())
	}
}

func TestAResolvedNodeIsNotDoneWhileStepsAreLeft(t *testing.T) {
	const (
		later   = "    - {name: t, health: none, steps: [{name: t, action: x/t}]}\n"
		cleanup = "    - {name: z, always: true, health: none, steps: [{name: z, action: x/z}]}\n"
	)
	for _, c := range []struct {
		spec, lostAt, left string
		as, state          record.NodeState
		rest               string
	}{
		{donor, "desync dump upload", "[resync]", record.NodeDone, record.NodeIncomplete, "resync -"},
		{donor, "desync dump", "[resync]", record.NodeDone, record.NodeIncomplete, "upload resync -"},
		{donor, "desync dump upload", "[resync]", record.NodeFailed, record.NodeFailed, "upload resync -"},
		{donor + cleanup, "desync dump upload", "[resync]", record.NodeDone, record.NodeIncomplete, "resync z -"},
		{donor + later, "desync dump upload resync", "<nil>", record.NodeDone, record.NodeIncomplete, "t -"},
	} {
		w := maintained(t, 1, c.spec)
		id := w.orders[w.does(c.lostAt)].Action.ID
		delete(w.orders, "node-1")
		w.apply(policy.Ended{Node: "node-1", ActionID: id, State: record.ActionUnknown, Unsettled: true, Error: &record.Error{Code: record.CodeForgotten}})
		w.does("-")
		w.ended(record.RunFailed)
		w.wantAlwaysLeft("node-1", c.left)
		w.resolveAs("node-1", c.as)
		if w.want("node-1", c.state); c.as == record.NodeDone {
			w.wantAlwaysLeft("node-1", c.left)
		}
		w.retry()
		w.admit()
		w.does(c.rest)
		w.ended(record.RunDone)
	}
}

func TestAnAcceptedNodeIsDoneOnlyIfItsStepWithAlwaysHasSucceeded(t *testing.T) {
	w := maintained(t, 1, donor)
	w.fails("desync dump upload")
	w.does("resync -")
	w.resolveAs("node-1", record.NodeDone)
	w.want("node-1", record.NodeDone)

	w = maintained(t, 1, donor)
	w.fails("desync dump upload")
	w.fails("resync")
	w.resolveAs("node-1", record.NodeDone)
	w.want("node-1", record.NodeIncomplete)
	w.retry()
	w.admit()
	w.does("resync -")
	w.ended(record.RunDone)
}

func TestAPausedRunNamesTheStepsWithAlwaysThatItHoldsBack(t *testing.T) {
	for verb, rest := range map[record.Verb]string{record.VerbResume: "upload resync desync", record.VerbCancel: "resync -"} {
		w := maintained(t, 2, donor)
		w.does("desync dump")
		w.apply(command(record.VerbPause))
		w.does("dump -")
		if w.crash(); fmt.Sprint(w.run.Waiting.Data) != "map[named:[map[always_left:[resync] node:node-1]] nodes:1]" {
			t.Errorf("it waits for %+v", w.run.Waiting)
		}
		w.apply(command(verb))
		w.does(rest)
	}
}

func TestAStepWithoutAnActionWaits(t *testing.T) {
	w := maintained(t, 1, "  stages: [{name: s, steps: [{name: a, action: x/a}, {name: w, wait_for: node.attributes.paused}, {name: b, action: x/b}]}]\n")
	if w.does("a -"); w.run.Waiting.For != record.WaitEffect {
		t.Errorf("it waits for %+v", w.run.Waiting)
	}
	w.setPaused(true)
	w.does("b -")
	w.ended(record.RunDone)
}

func TestExpectSeesTheOutput(t *testing.T) {
	for output, state := range map[[2]string]record.RunState{{"OK", ""}: record.RunDone, {"Failed", ""}: record.RunFailed, {"OK", "oh"}: record.RunFailed} {
		w := maintained(t, 1, `  stages: [{name: s, health: none, steps: [{name: a, action: x/a, expect: 'result.stdout == "OK" && result.stderr == ""'}]}]`)
		id := w.orders["node-1"].Action.ID
		delete(w.orders, "node-1")
		w.apply(policy.Ended{Node: "node-1", ActionID: id, State: record.ActionDone, StdoutTail: output[0], StderrTail: output[1]})
		w.ended(state)
	}
}

func TestASilentAgentIsAwaitedForLostAfter(t *testing.T) {
	for keys, timeout := range map[string]time.Duration{
		"timeout: 1h":                     5 * time.Minute,
		"timeout: 1h, lost_after: 10s":    10 * time.Second,
		"timeout: 1h, on_unknown: retry":  5 * time.Minute,
		"timeout: 4m, on_unknown: retry":  5 * time.Minute,
		"timeout: 1h, on_unknown: health": time.Hour + ledger.StopTimeout,
	} {
		w := maintained(t, 1, "  stages: [{name: s, steps: [{name: a, action: x/a, "+keys+"}]}]\n")
		w.observe()
		w.checks = basicChecks // a new leader would not know yet that the agent is silent
		w.apply(policy.AgentSilent{Node: "node-1"})
		for until := w.now.Add(timeout); w.now.Before(until); w.pass(10 * time.Second) {
			if wait := w.run.Waiting; wait.For != record.WaitAgent || !wait.Until.Equal(until) {
				t.Fatalf("%s: at %s it waits for %+v", keys, w.now, wait)
			}
		}
		if n := w.nodes["node-1"]; !n.Unsettled() || n.State != record.NodeUnknown && n.Stages[0].State != record.NodeStageVerifying {
			t.Errorf("%s: %+v", keys, n)
		}
	}
}

func TestAFailedNodeThatIsAcceptedDoesOnlyWhatIsLeft(t *testing.T) {
	const later = "    - {name: t, steps: [{name: c, action: x/c}]}\n"
	for _, c := range []struct {
		stages, failsAt string
		state           record.NodeState
		rest            string
	}{
		{twoSteps(""), "a b", record.NodeDone, "a b -"},
		{twoSteps(""), "a", record.NodeIncomplete, "b a b -"},
		{twoSteps("") + later, "a b", record.NodeIncomplete, "a b c c -"},
		{twoSteps("on_failure: pause"), "a b", record.NodeDone, "a b -"},
		{twoSteps("on_failure: pause"), "a", record.NodeWaiting, "b a b -"},
		{twoSteps("on_failure: pause") + later, "a b", record.NodeWaiting, "a b c c -"},
	} {
		w := maintained(t, 2, c.stages)
		w.fails(c.failsAt)
		w.resolved = true
		w.apply(policy.Command{Command: record.Command{Verb: record.VerbResolve, Node: "node-1", State: record.NodeDone}})
		if w.want("node-1", c.state); w.run.State == record.RunPaused {
			w.apply(command(record.VerbResume))
		} else {
			w.retry()
			w.admit()
		}
		w.does(c.rest)
		w.ended(record.RunDone)
	}
}

func TestAHealthCheckThatTurnsFalseAgainIsAnEvent(t *testing.T) {
	w := maintained(t, 1, twoSteps("health: {settle: 1m}"))
	w.finish(w.does("a b"), record.StatusUnavailable)
	for _, status := range []record.Status{record.StatusHealthy, record.StatusUnavailable} {
		if w.watch(5 * time.Second); w.had(record.EventBatchUnhealthy) {
			t.Fatal(w.story())
		}
		w.tellStatus("node-1", status)
	}
	if w.observe(); !w.had(record.EventBatchUnhealthy) {
		t.Fatal(w.story())
	}
}
