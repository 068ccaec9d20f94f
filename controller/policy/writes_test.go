package policy_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

var (
	writesUp   = &record.WritesReport{State: record.WritesUp}
	writesDown = &record.WritesReport{State: record.WritesDown, Cause: "Writes are paused."}
)

// withDrivers returns a run that hands over and restarts node-1, the primary of three nodes with drivers.
func withDrivers(t *testing.T, change func(*record.Upkeep)) *world {
	w := queuedWithDrivers(t, change)
	w.admit()
	return w
}

func queuedWithDrivers(t *testing.T, change func(*record.Upkeep)) *world {
	w := newWorld(t, 3, `  stages:
    - name: s
      targets: node.id == "node-1"
      steps:
        - {name: hand_over, action: `+record.ActionHandOver+`, retry: {attempts: 2}}
        - {name: restart, action: `+record.ActionRestart+`}
`)
	w.checks = basicChecks // a new leader lacks the polled reports, and so would not decide the same at once
	for name := range w.known {
		n := healthy(w, name)
		n.Kinds, n.Upkeep = []string{record.ActionHandOver, record.ActionRestart, record.FeaturePostpone}, &record.Upkeep{Driver: "redis"}
		n.Effects = map[string]record.Effect{record.ActionHandOver: record.EffectNone, record.ActionRestart: record.EffectRestart}
		w.known[name] = n
	}
	w.reportsWrites("node-1", writesUp)
	if change != nil {
		w.upkeep("node-1", change)
	}
	w.members(true)
	return w
}

// trackWrites passes the facts of inputs to the leader's tracker, as the inventory does. It returns the input for the run, if there is one.
func (w *world) trackWrites(inputs ...policy.Input) []policy.Input {
	if w.writes == nil {
		if !slices.ContainsFunc(sorted(w.facts), func(id string) bool { return w.facts[id].Upkeep.KnowsDatastore() }) && len(w.run.Writes.Down()) == 0 {
			return nil
		}
		var stored []*record.Node
		for _, n := range w.facts {
			stored = append(stored, &n)
		}
		w.writes = outage.NewTracker(stored, w.now)
		w.writes.Adopt(w.run.Writes.Down(), w.now)
	}
	for _, input := range inputs {
		switch in := input.(type) {
		case policy.Members:
			for _, id := range slices.Concat(in.Gone, sorted(in.Disabled)) {
				w.writes.Key(new(w.facts[id]), w.now)
			}
			for _, n := range in.Present {
				w.writes.Key(&n, w.now)
			}
		case policy.Facts:
			for _, n := range in.Nodes {
				w.writes.Answer(&n, *cmp.Or(n.ObservedTS, &w.now))
			}
		}
	}
	w.writes.Judge(w.now)
	return []policy.Input{policy.Writes(w.writes.Shards())}
}

func (w *world) upkeep(node string, change func(*record.Upkeep)) {
	w.says(node, func(n *record.Node) {
		n.Upkeep = new(*n.Upkeep)
		change(n.Upkeep)
	})
}

func (w *world) reportsWrites(node string, report *record.WritesReport) {
	w.upkeep(node, func(u *record.Upkeep) { u.Writes = report })
}

func (w *world) wantWrites(state record.WriteState, alarms int) {
	w.t.Helper()
	raised := 0
	for _, e := range w.events {
		if e.Type == record.EventWritesDown {
			raised++
		}
	}
	if got := w.run.Writes; got == nil || len(got.Shards) != 1 || got.Shards[0].State != state || raised != alarms {
		w.t.Fatalf("want writes %s after %d alarms; got %+v after %d\n%s", state, alarms, got, raised, w.story())
	}
}

func TestAnOutageRaisesOneAlarmAcrossLeadersAndFailsNothing(t *testing.T) {
	w := withDrivers(t, nil)
	w.does("hand_over")
	w.wantWrites(record.WritesUp, 0)
	w.reportsWrites("node-1", writesDown)
	w.watch(14 * time.Second)
	w.wantWrites(record.WritesDown, 0)
	w.pass(2 * time.Second) // the alarm needs no further answer
	w.wantWrites(record.WritesDown, 1)
	w.crash()
	w.watch(24 * time.Second)
	w.wantWrites(record.WritesDown, 1)
	w.reportsWrites("node-2", writesUp) // the new primary's report overrules that of the old primary
	w.does("hand_over restart -")
	w.wantWrites(record.WritesUp, 1)
	if pause := w.run.Writes.LongestPause; pause.MS < 39_000 || pause.MS > 42_000 || !w.had(record.EventWritesUp) || w.run.Error != nil {
		t.Errorf("want a pause of 40 s, its end, and no error; got %+v\n%s", pause, w.story())
	}
}

func TestTheReportsOfAShardAreWeighedByTheirAge(t *testing.T) {
	silent := func(n *record.Node) { n.Status = record.StatusUnreachable }
	for name, c := range map[string]struct {
		happen func(*world)
		want   record.WriteState
		alarms int
	}{
		"a cut-off replica is wrong": {func(w *world) { w.reportsWrites("node-2", writesDown) }, record.WritesUp, 0},
		"the primary's report is stale": {func(w *world) {
			w.says("node-1", func(n *record.Node) { n.ObservedTS = new(w.now) })
			w.reportsWrites("node-2", writesDown)
		}, record.WritesDown, 1},
		"the only node that reports it dies": {func(w *world) {
			w.reportsWrites("node-1", writesDown)
			w.watch(2 * time.Second)
			w.says("node-1", silent)
		}, record.WritesDown, 1},
		"the agents restart": {func(w *world) {
			w.reportsWrites("node-1", writesDown)
			w.watch(2 * time.Second)
			for name := range w.known {
				w.says(name, func(n *record.Node) { n.Status, n.Upkeep = record.StatusUnknown, nil })
			}
			w.members(true)
		}, record.WritesDown, 1},
		"a silent agent is no outage": {func(w *world) { w.says("node-1", silent) }, record.WritesUnknown, 0},
		"the successor has an old agent": {func(w *world) {
			w.reportsWrites("node-1", writesDown)
			w.says("node-2", func(n *record.Node) { n.Role, n.Kinds = record.RolePrimary, nil })
			w.members(true)
		}, record.WritesUnknown, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := withDrivers(t, nil)
			w.does("hand_over")
			c.happen(w)
			w.watch(time.Minute)
			w.wantWrites(c.want, c.alarms)
		})
	}
}

func TestTheOldReportOfAThawedAgentEndsNoAlarm(t *testing.T) {
	w := withDrivers(t, nil)
	w.does("hand_over")
	lastKey := w.known["node-1"]
	w.says("node-1", func(n *record.Node) { n.Status = record.StatusUnreachable })
	w.reportsWrites("node-2", writesDown)
	w.watch(30 * time.Second)
	w.members(false, "node-1")
	w.wantWrites(record.WritesDown, 1)

	w.apply(policy.Members{Present: []record.Node{lastKey}})
	w.wantWrites(record.WritesDown, 1)

	w.known["node-1"] = lastKey // the same report counts as the answer to a poll
	w.watch(2 * time.Second)
	w.wantWrites(record.WritesUp, 1)
}

func TestAnnouncedDowntimeRaisesNoAlarm(t *testing.T) {
	w := withDrivers(t, func(u *record.Upkeep) { u.Caveats = []record.Caveat{{Code: record.CodeDowntime}} })
	w.does("hand_over restart")
	w.upkeep("node-1", func(u *record.Upkeep) { u.Caveats, u.Writes = nil, writesDown }) // a stopped server has no caveat
	w.watch(time.Minute)
	w.crash()
	w.watch(time.Minute)
	w.wantWrites(record.WritesDown, 0)
}

func TestAnnouncedDowntimeDoesNotCoverTheDeathOfAnotherServer(t *testing.T) {
	w := withDrivers(t, func(u *record.Upkeep) { u.Caveats = []record.Caveat{{Code: record.CodeDowntime}} })
	w.does("hand_over restart")
	w.reportsWrites("node-1", nil)
	w.reportsWrites("node-2", writesDown)
	w.watch(time.Minute)
	w.wantWrites(record.WritesDown, 0)
	w.says("node-2", func(n *record.Node) { n.Status = record.StatusUnavailable })
	w.members(true)
	w.watch(time.Minute)
	w.wantWrites(record.WritesDown, 1)
}

func TestTheEndOfARunTellsTheWritesAfterItsLastAction(t *testing.T) {
	for before, after := range map[*record.WritesReport]*record.WritesReport{writesUp: writesDown, writesDown: writesUp} {
		w := withDrivers(t, nil)
		w.does("hand_over")
		w.reportsWrites("node-1", before)
		w.watch(2 * time.Second)
		w.reportsWrites("node-1", after)
		w.end("node-1", record.ActionFailed, record.CodeHandOverFailed)
		w.does("-") // the step's second attempt does not apply
		w.ended(record.RunFailed)
		w.wantWrites(after.State, 0)
		if last := w.events[len(w.events)-1]; (last.Data["writes_down"] != nil) != (after == writesDown) {
			t.Errorf("writes are %s, but the last event is %+v", after.State, last)
		}
		w.retry()
		w.admit()
		if args := w.orders[w.does("hand_over")].Action.Args; args["run_retries"] != int64(1) {
			t.Errorf("want the agent told of the retry; got %v", args)
		}
	}
}

func backsUp(u *record.Upkeep) {
	u.OtherWork = []record.OtherWork{{Kind: record.WorkBackup, What: "a backup is running"}}
}

func TestOtherWorkBlocksWithoutADeadlineUntilItsOwnOverride(t *testing.T) {
	w := withDrivers(t, backsUp)
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
	w.apply(override(record.RuleLimit, record.RuleCopies))
	w.does("-")
	if rule, _ := w.run.HeldBy(); rule != record.RuleOtherWork || w.run.Waiting.OtherWorkOverdue() {
		t.Fatalf("want a young wait for other work; got %+v", w.run.Waiting)
	}
	w.pass(3 * time.Hour)
	w.does("-")
	if about, _ := w.events[len(w.events)-1].Data["about"].(map[string]any); about["overdue"] != true {
		t.Fatalf("want an event for the overdue wait\n%s", w.story())
	}
	w.apply(override(record.RuleOtherWork))
	if args := w.orders[w.does("hand_over")].Action.Args; args["ignore_other_work"] != true {
		t.Errorf("want the agent told of the override; got %v", args)
	}
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "its only replica lags" })
	w.does("hand_over -")
	w.heldBy(record.CauseUnsafeToStop)
	w.says("node-1", func(n *record.Node) { n.UnsafeToStop = "a backup is running" })
	w.does("restart")
}

func TestAPostponedHandOverWaitsOutsideAnyActionAndUsesNoAttempt(t *testing.T) {
	w := withDrivers(t, nil)
	for range 5 {
		w.does("hand_over")
		w.upkeep("node-1", func(u *record.Upkeep) { u.HandOverBlocked = "no replica has caught up" })
		w.end("node-1", record.ActionFailed, record.CodePostponed)
		w.crash()
		if w.does("-"); w.run.Waiting.Data["code"] != record.CauseHandOverBlocked || w.had(record.EventActionRetry) {
			t.Fatalf("want a wait, and no failure; got %+v\n%s", w.run.Waiting, w.story())
		}
		w.upkeep("node-1", func(u *record.Upkeep) { u.HandOverBlocked = "" })
	}
	for range 100 { // a refusal that no status check shows must not go on for ever
		if w.watch(2 * time.Second); len(acting(w)) > 0 {
			w.end("node-1", record.ActionFailed, record.CodePostponed)
		}
	}
	w.ended(record.RunFailed)
}

func TestARestartThatItsCommandPostponesPausesAndIsCheckedAgain(t *testing.T) {
	w := withDrivers(t, nil)
	w.does("hand_over restart")
	id := w.orders["node-1"].Action.ID
	delete(w.orders, "node-1")
	w.apply(policy.Ended{Node: "node-1", ActionID: id, State: record.ActionFailed, ExitCode: new(75), Error: &record.Error{Code: record.CodePostponed}})
	w.watch(8 * time.Second)
	if len(acting(w)) > 0 || w.run.Waiting.For != record.WaitRetry {
		t.Fatalf("want a pause before the next try; got %+v", w.run.Waiting)
	}
	w.upkeep("node-1", backsUp)
	w.watch(time.Minute)
	w.does("-")
	w.heldBy(record.CauseOtherWork)
	w.upkeep("node-1", func(u *record.Upkeep) { u.OtherWork = nil })
	w.does("restart")
}

func TestAPrimaryThatDiesAfterAPostponedRestartGetsItsFailover(t *testing.T) {
	w := withDrivers(t, nil)
	w.does("hand_over restart")
	w.upkeep("node-1", backsUp)
	w.end("node-1", record.ActionFailed, record.CodePostponed)
	w.does("-")
	w.upkeep("node-1", func(u *record.Upkeep) { u.OtherWork = nil })
	w.says("node-1", func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusUnavailable, "", record.RolePrimary })
	w.does("-")
	w.heldBy(record.CauseFailover)
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbCancel}})
	w.ended(record.RunCancelled)
}

func TestANodeThatStaysDownAfterAHandOverBecomesOverdue(t *testing.T) {
	w := withDrivers(t, nil)
	w.does("hand_over")
	w.says("node-2", func(n *record.Node) { n.Status = record.StatusUnhealthy })
	w.end("node-1", record.ActionDone, "")
	for _, overdue := range []any{nil, true} {
		w.watch(20 * time.Second)
		if about, _ := w.events[len(w.events)-1].Data["about"].(map[string]any); about["handed_over"] != true || about["overdue"] != overdue {
			t.Fatalf("want an event with overdue = %v; got %v", overdue, about)
		}
	}
}

// The leader sends the state of writes before the key that has changed it, and does not repeat that state.
func TestARunSeesAnOutageThatArrivesBeforeTheKeyOfItsNode(t *testing.T) {
	for _, name := range []string{"node-1", "newcomer"} {
		w := newWorld(t, 1, "  stages: [{name: s, health: none, steps: [{name: t, action: x/t}]}]\n")
		w.members(true)
		w.admit()
		w.observe()
		key := w.alive(name)
		key.Upkeep = &record.Upkeep{Driver: "redis", Writes: writesDown}
		w.engine.Apply(w.now, []policy.Input{policy.Writes{"": {ShardWrites: record.ShardWrites{State: record.WritesDown, Since: new(w.now)}}}})
		w.engine.Apply(w.now, []policy.Input{policy.Members{Present: []record.Node{key}}})
		if got := w.engine.Run().Writes; len(got.Down()) != 1 {
			t.Errorf("%s: want writes down; got %+v", name, got)
		}
	}
}

func TestAHandOverRecordsTheNewPrimaryAndThePauseOfWrites(t *testing.T) {
	for _, pause := range []time.Duration{0, 4 * time.Second} {
		w := withDrivers(t, nil)
		w.does("hand_over")
		if pause > 0 {
			w.reportsWrites("node-1", writesDown)
			w.watch(pause)
		}
		w.says("node-1", func(n *record.Node) { n.Role = "SECONDARY" })
		w.says("node-2", func(n *record.Node) { n.Role = record.RolePrimary })
		w.reportsWrites("node-2", writesUp)
		w.reportsWrites("node-1", nil)
		w.does("hand_over restart -")
		got := w.nodes["node-1"].Actions[0].HandOver
		if got == nil || got.To != "node-2" || got.PauseMS == nil || (time.Duration(*got.PauseMS)*time.Millisecond-pause).Abs() > pause/2 {
			t.Errorf("want node-2 after a pause of %s; got %+v\n%s", pause, got, w.story())
		}
	}
}

func TestAnOutageFromBeforeTheFirstActionIsNoPauseOfTheRun(t *testing.T) {
	for name, begin := range map[string]func(*testing.T) *world{
		"in the queue": func(t *testing.T) *world {
			w := queuedWithDrivers(t, func(u *record.Upkeep) { u.Writes = writesDown })
			w.pass(5 * time.Second)
			w.admit()
			return w
		},
		"while the run waits": func(t *testing.T) *world {
			w := withDrivers(t, backsUp)
			w.does("-")
			w.reportsWrites("node-1", writesDown)
			w.members(true)
			w.watch(5 * time.Second)
			w.upkeep("node-1", func(u *record.Upkeep) { u.OtherWork = nil })
			return w
		},
	} {
		t.Run(name+", and the run ends it", func(t *testing.T) {
			w := begin(t)
			w.does("hand_over")
			w.watch(2 * time.Second)
			w.says("node-1", func(n *record.Node) { n.Role = "SECONDARY" })
			w.says("node-2", func(n *record.Node) { n.Role = record.RolePrimary })
			w.reportsWrites("node-2", writesUp)
			w.reportsWrites("node-1", nil)
			w.does("hand_over restart -")
			if h := w.nodes["node-1"].Actions[0].HandOver; w.run.Writes.LongestPause != nil || h == nil || h.To != "node-2" || h.PauseMS != nil {
				t.Errorf("want a hand-over, and no pause; got %+v and %+v", h, w.run.Writes.LongestPause)
			}
		})
		t.Run(name+", and it outlasts the run", func(t *testing.T) {
			w := begin(t)
			w.does("hand_over restart -")
			w.watch(time.Minute)
			w.ended(record.RunDone)
			if got := w.run.Writes; got.LongestPause != nil || len(got.Down()) != 1 || len(got.DownDuringRun()) != 0 {
				t.Errorf("want an outage from before the run, and no pause; got %+v", got)
			}
		})
	}
}
