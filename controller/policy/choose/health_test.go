package choose_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

func (f *fixture) health() *choose.HealthVerdict {
	return choose.Health(f.view, f.Groups[0], f.nodes("ab"), f.facts())
}

// polled simulates an earlier poll of the health check.
func polled(f *fixture) {
	for _, n := range f.nodes("ab") {
		f.NoteHealth(n, f.health().Healthy(n))
	}
}

func TestAHealthCheckEndsWhenAllNodesHaveSettledOrAtItsTimeout(t *testing.T) {
	const keys = "health: {timeout: 5m, settle: 5s}"
	restarted, sick := reports("ab", func(n *record.Node) { n.StartID = "2" }), status("b", record.StatusUnhealthy)
	table(t, []row{
		{"not settled", keys, given(restarted, polled, after(4*time.Second)), "wait"},
		{"settled", keys, given(restarted, polled, after(5*time.Second)), "a b"},
		{"one is sick", keys, given(restarted, sick, polled, after(time.Minute)), "wait"},
		{"sick at the timeout", keys, given(restarted, sick, polled, after(5*time.Minute)), words("a b", record.CodeHealthTimeout)},
		{"healthy too late", keys, given(restarted, after(5*time.Minute)), words("a", record.CodeHealthTimeout, "b", record.CodeHealthTimeout)},
		{"no restart yet", keys, given(polled, after(59*time.Second)), "wait"},
		{"no restart after all", keys, given(polled, after(time.Minute)), "a b"},
		{"a node died late before", keys, given(restarted, polled, func(f *fixture) { f.RaiseDelay(20 * time.Second) }, after(29*time.Second)), "wait"},
		{"the playbook's own check", `health: {check: 'node.status != "UNAVAILABLE"', settle: 0s}`, given(restarted, sick), "a b"},
	}, func(f *fixture) string {
		verdict := f.health()
		if verdict.Wait != nil {
			return "wait"
		}
		var said []any
		for n, err := range verdict.Failures(f.view, f.nodes("ab")) {
			said = append(said, n.ID(), err)
		}
		return words(said...)
	}, opened, inBatch("ab"), actionsDone, func(f *fixture) { f.OpenGate(f.Groups[0], nil) })
}

func TestAResyncOfTheSameProcessIsNoLateEffectOfItsRestart(t *testing.T) {
	const keys = "health: {settle: 2s}"
	becomes := func(status record.Status, startID string) change {
		return func(f *fixture) { f.nodes("a")[0].Fact.Status, f.nodes("a")[0].Fact.StartID = status, startID }
	}
	table(t, []row{
		{"it resyncs", keys, given(becomes(record.StatusJoining, "2")), "not late"},
		{"it has restarted, and loads its data", keys, given(becomes(record.StatusJoining, "3")), "59s"},
		{"it is down", keys, given(becomes(record.StatusUnavailable, "2")), "59s"},
	}, func(f *fixture) string {
		if delay, late := choose.LateEffect(&f.Records, f.nodes("a")[0]); late {
			return delay.String()
		}
		return "not late"
	}, opened, done("a"), func(f *fixture) { f.nodes("a")[0].LastEntry().StartID = "2" }, after(59*time.Second))
}

func TestAFaultOfTheWholeClusterPassesOnlyWithItsOverride(t *testing.T) {
	const keys = "health: {settle: 0s}"
	fault := reports("ab", func(n *record.Node) {
		n.StartID, n.Status, n.Upkeep = "2", record.StatusUnhealthy, &record.Upkeep{ClusterFault: true}
	})
	ownProblem := reports("b", func(n *record.Node) { n.Upkeep = nil })
	overridden := func(f *fixture) { f.Override([]record.Rule{record.RuleClusterFault}) }
	older := func(f *fixture) {
		for _, n := range f.nodes("ab") {
			n.LastEntry().WasHealthy = new(false)
		}
	}
	table(t, []row{
		{"the override is offered", keys, given(fault, older), "wait cluster_fault"},
		{"the steps may have caused the fault", keys, given(fault), "wait "},
		{"a node has its own problem", keys, given(fault, older, ownProblem), "wait "},
		{"overridden", keys, given(fault, older, overridden), "pass"},
		{"overridden, but a node has its own problem", keys, given(fault, older, overridden, ownProblem), "wait "},
		{"overridden, but the facts are stale", keys, given(fault, older, overridden, status("b", record.StatusUnreachable)), "wait "},
		{"another override", keys, given(fault, older, func(f *fixture) { f.OverrideLimit() }), "wait cluster_fault"},
	}, func(f *fixture) string {
		if wait := f.health().Wait; wait != nil {
			rule, _ := (&record.Run{Waiting: wait}).HeldBy()
			return "wait " + string(rule)
		}
		return "pass"
	}, opened, inBatch("ab"), actionsDone, func(f *fixture) { f.OpenGate(f.Groups[0], nil) })
}

func TestANodeThatHasPassedMustStayHealthy(t *testing.T) {
	const keys = "health: {timeout: 1m}"
	sick, recovering := status("a", record.StatusUnavailable), func(f *fixture) { f.BeginRecovery(f.Node("a")) }
	table(t, []row{
		{"healthy", keys, nil, "open"},
		{"another node is sick", keys, given(status("b", record.StatusUnavailable)), "open"},
		{"it has time", keys, given(sick, recovering, after(59*time.Second)), "wait a"},
		{"it has recovered", keys, given(sick, recovering, status("a", record.StatusHealthy), after(time.Hour)), "open"},
		{"it was disabled", keys, given(sick, reports("a", func(n *record.Node) { n.Disabled = true })), "open"},
		{"it is asked once more", keys, given(sick, recovering, after(time.Minute)), "wait a"},
		{"its time is over", keys, given(sick, recovering, after(time.Minute), func(f *fixture) { f.NoteAsked(f.Node("a")) }), words("fail", record.CodeHealthLost)},
	}, func(f *fixture) string {
		lasting := choose.Lasting(&f.Records)
		return words(lasting.Outcome, lasting.Recovering, lasting.Failure.Err)
	}, opened, done("a"))
}
