package policy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// rebooting returns a world whose only node has been stopped on purpose, and has been sent its reboot. The given YAML keys are added
// to the reboot step.
func rebooting(t *testing.T, keys string) *world {
	w := newWorld(t, 1, `  stages:
    - name: a
      steps:
        - {name: stop, action: x/stop}
        - {name: reboot, action: x/reboot, wait_for: reboot, timeout: 20m`+keys+`}
        - {name: start, action: x/start}
`)
	w.boots("first", record.StatusHealthy)
	w.admit()
	w.watchFor(4 * time.Second)
	w.boots("first", record.StatusUnavailable)
	w.end("node-1", record.ActionDone, "")
	w.watchFor(4 * time.Second)
	w.wantSent("stop", "reboot")
	return w
}

func (w *world) boots(id string, status record.Status) {
	n := w.known["node-1"]
	n.BootID, n.Status, n.Present = id, status, true
	w.known["node-1"] = n
	w.members(true)
}

// watchFor lets time pass in which agents answer, and no action ends.
func (w *world) watchFor(d time.Duration) {
	for range 4 {
		w.observe()
		w.pass(d / 4)
	}
	w.observe()
}

func (w *world) wantSent(steps ...string) {
	w.t.Helper()
	var sent []string
	for _, a := range w.nodes["node-1"].Actions {
		sent = append(sent, a.Step)
	}
	if !slices.Equal(sent, steps) {
		w.t.Fatalf("want the actions %v; got %v, waiting %+v\n%s", steps, sent, w.run.Waiting, w.story())
	}
}

func (w *world) cutOff(end policy.Ended) {
	end.Node, end.ActionID = "node-1", w.orders["node-1"].Action.ID
	delete(w.orders, "node-1")
	w.apply(end)
}

var lostWithItsAgent = policy.Ended{State: record.ActionUnknown, Error: &record.Error{Code: record.CodeLost}}

func TestANewBootIDSettlesARebootWhileTheDatastoreIsStopped(t *testing.T) {
	for name, end := range map[string]policy.Ended{
		"lost":      lostWithItsAgent,
		"forgotten": {State: record.ActionUnknown, Unsettled: true, Error: &record.Error{Code: record.CodeForgotten}},
		"killed":    {State: record.ActionFailed, ExitCode: new(143), Error: &record.Error{Code: record.CodeExit}},
	} {
		for _, keys := range []string{"", ", on_unknown: retry, retry: {attempts: 3}"} {
			t.Run(name+keys, func(t *testing.T) {
				w := rebooting(t, keys)
				w.cutOff(end)
				w.watchFor(5 * time.Minute)
				w.crash()
				w.apply(command(record.VerbPause))
				w.apply(command(record.VerbResume))
				w.watchFor(5 * time.Minute)
				w.wantSent("stop", "reboot")
				w.boots("second", record.StatusUnavailable)
				w.watchFor(4 * time.Second)
				w.wantSent("stop", "reboot", "start")
				w.boots("second", record.StatusHealthy)
				w.work()
				w.ended(record.RunDone)
				if a := w.nodes["node-1"].Actions[1]; a.State != record.ActionDone || a.Unsettled || strings.Contains(w.story(), "action.unknown") {
					t.Errorf("want the reboot DONE, and no alarm; got %+v\n%s", a, w.story())
				}
			})
		}
	}
}

func TestAMachineHasTheWholeTimeoutOfItsStepToBoot(t *testing.T) {
	w := rebooting(t, "")
	w.checks = basicChecks // a new leader would not know that the agent is silent
	n := w.known["node-1"]
	n.Present, n.Status = false, record.StatusUnreachable
	w.known["node-1"] = n
	w.members(true)
	w.apply(policy.AgentSilent{Node: "node-1", Reason: "connection refused"})
	w.watchFor(19 * time.Minute)
	if a := w.nodes["node-1"].Actions[1]; !a.State.InFlight() {
		t.Fatalf("want the run to wait for the agent; got %+v", a)
	}
}

func TestTheSameBootIDSettlesNothing(t *testing.T) {
	for _, c := range []struct {
		name, boot, next string
		resolved         bool
	}{
		{"it reboots later", "second", "start", false},
		{"it never reboots", "first", "reboot", false},
		{"an operator says that the step has failed", "second", "reboot", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := rebooting(t, "")
			w.cutOff(lostWithItsAgent)
			w.boots("first", record.StatusHealthy)
			w.watchFor(21 * time.Minute)
			w.want("node-1", record.NodeUnknown)
			w.ended(record.RunFailed)
			w.boots(c.boot, record.StatusUnavailable)
			if w.resolved = c.resolved; c.resolved {
				w.apply(policy.Command{Command: record.Command{Verb: record.VerbResolve, Node: "node-1", State: record.NodeFailed}})
			}
			w.retry()
			w.admit()
			w.watchFor(8 * time.Second)
			w.wantSent("stop", "reboot", c.next)
		})
	}
}

func TestEachAttemptOfARebootWaitsForABootOfItsOwn(t *testing.T) {
	w := rebooting(t, ", retry: {attempts: 2}")
	w.cutOff(policy.Ended{State: record.ActionFailed, ExitCode: new(1), Error: &record.Error{Code: record.CodeExit}})
	w.boots("second", record.StatusUnavailable) // the machine reboots for an unrelated reason
	w.watchFor(12 * time.Second)
	w.end("node-1", record.ActionDone, "")
	w.watchFor(time.Minute)
	w.wantSent("stop", "reboot", "reboot")
}

// checkRebootedOnce checks that a reboot with an unknown result is not resent in the same pass once the boot ID has changed.
func (w *world) checkRebootedOnce(n record.RunNode) {
	old := w.nodes[n.Node]
	if len(old.Actions) == 0 || len(n.Actions) == len(old.Actions) || old.LastEntry() == nil {
		return
	}
	last, next := n.Actions[len(old.Actions)-1], n.Actions[len(old.Actions)]
	again := last.Stage == next.Stage && last.Step == next.Step && last.Pass == next.Pass && last.PassNumber == next.PassNumber
	before, now := old.LastEntry().Before["boot_id"], n.LastEntry().Before["boot_id"]
	if again && last.State == record.ActionUnknown && last.Error.Data["later"] == nil && before != nil && before != "" && now != "" && before != now {
		w.t.Fatalf("%s is rebooted again, although boot %v has become %v\n%s", n.Node, before, now, w.story())
	}
}
