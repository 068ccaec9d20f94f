package policy_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// builtinWorld runs a renamed copy of a built-in playbook on three nodes whose agents have a driver. node-1 is the primary.
type builtinWorld struct {
	*world
	done []string // the actions that have succeeded, as node/step
}

// copyOf returns a world with a queued run. The named params are true.
func copyOf(t tb, name string, params ...string) *builtinWorld {
	values := record.Document{}
	for _, param := range params {
		values[param] = true
	}
	return copyOn(t, 3, name, values)
}

// copyOn is copyOf for any number of nodes and any params.
func copyOn(t tb, nodes int, name string, params record.Document) *builtinWorld {
	file, err := os.ReadFile("../../internal/builtin/2/" + name + ".yaml")
	if err != nil {
		t.Fatalf("%v", err)
	}
	_, spec, _ := strings.Cut(string(file), "\nspec:\n")
	w := &builtinWorld{world: newWorld(t, nodes, spec)}
	bound, problems := w.spec.BindParams(params)
	if len(problems) > 0 {
		t.Fatalf("%v", problems)
	}
	w.checks, w.run.Params, w.spec = basicChecks, bound, w.spec.WithParams(bound)
	for name := range w.known {
		w.known[name] = w.withDriver(name)
	}
	w.load(false)
	return w
}

func (w *builtinWorld) withDriver(name string) record.Node {
	n := healthy(w.world, name)
	n.StartID, n.BootID = "start", "boot"
	n.Upkeep = &record.Upkeep{Driver: "redis", StoreStartTS: new(w.now), BootTS: new(w.now)}
	n.Effects = map[string]record.Effect{record.ActionRestart: record.EffectRestart, record.ActionReboot: record.EffectReboot, record.ActionLeave: record.EffectStop}
	for _, kind := range []string{record.ActionHandOver, record.ActionCheckStart, record.ActionPreparePatch, record.ActionPatch} {
		n.Effects[kind] = record.EffectNone
	}
	n.Kinds = append(sorted(n.Effects), record.FeatureStartCheck)
	return n
}

// set changes what an agent answers. The node's etcd key keeps the old facts.
func (w *builtinWorld) set(name string, changes ...func(*record.Node)) {
	n := w.known[name]
	n.Upkeep = new(*n.Upkeep)
	for _, change := range changes {
		change(&n)
	}
	w.known[name] = n
}

func needsRestart(n *record.Node) { n.Upkeep.NeedsRestart = "a setting waits" }
func needsReboot(n *record.Node)  { n.Upkeep.NeedsReboot = "a new kernel" }
func breaks(n *record.Node)       { n.Status, n.StatusReason = record.StatusUnhealthy, "replay is paused" }
func recovers(n *record.Node)     { n.Status, n.StatusReason = record.StatusHealthy, "" }
func cannotHandOver(n *record.Node) {
	n.Upkeep.Caveats = []record.Caveat{{Code: record.CodeNoHandOver, Message: "no replica may lead", Actions: record.StopActions}}
}

// move lets one action succeed and take effect, or else lets two seconds pass.
func (w *builtinWorld) move() {
	w.admit()
	if len(w.orders) == 0 {
		w.observe()
		w.pass(2 * time.Second)
		return
	}
	name := sorted(w.orders)[0]
	a := w.orders[name].Action
	w.set(name, func(n *record.Node) {
		if n.Effects[a.Kind].TakesOut() {
			n.StartID, n.Upkeep.NeedsRestart = a.ID, ""
		}
		if a.Kind == record.ActionReboot {
			n.BootID, n.Upkeep.NeedsReboot = a.ID, ""
		}
	})
	if a.Kind == record.ActionHandOver {
		w.set(name, func(n *record.Node) { n.Role = "SECONDARY" })
		w.set("node-2", func(n *record.Node) { n.Role = "PRIMARY" })
	}
	w.done = append(w.done, name+"/"+a.Step)
	w.ends(name, record.ActionDone, record.Document{"needed": false})
}

func (w *builtinWorld) moveUntil(reached func() bool) {
	w.t.Helper()
	for i := 0; !reached(); i++ {
		if i == 200 {
			w.t.Fatalf("the run does not get there: %s, waiting %+v\n%s", w.run.State, w.run.Waiting, w.story())
		}
		w.move()
	}
}

func (w *builtinWorld) after(action string) {
	w.t.Helper()
	w.moveUntil(func() bool { return slices.Contains(w.done, action) })
}

// endsAs completes the run, and compares the headline of its error or the message of its conclusion.
func (w *builtinWorld) endsAs(state record.RunState, want string) {
	w.t.Helper()
	w.moveUntil(func() bool { return w.run.State.Final() })
	w.ended(state)
	run, got := text.ForRun(w.run), ""
	if run.Conclusion != nil {
		got = run.Conclusion.Message
	} else {
		got = run.Error.Explained().Headline
	}
	if got != want || run.FinalCheck != nil {
		w.t.Fatalf("want %q and no open check; got %q and %+v\n%s", want, got, run.FinalCheck, w.story())
	}
}

func (w *builtinWorld) wantDone(want string) {
	w.t.Helper()
	if got := strings.Join(w.done, " "); got != want {
		w.t.Fatalf("want the actions %q; got %q", want, got)
	}
}

// inFinalCheck returns a run that has restarted only node-2, and has just found node-3 unhealthy.
func inFinalCheck(t *testing.T) *builtinWorld {
	w := copyOf(t, "restart", "only_needed")
	w.set("node-2", needsRestart)
	w.after("node-2/restart")
	w.set("node-3", breaks)
	w.moveUntil(func() bool { return w.run.Waiting != nil && w.run.Waiting.For == record.WaitFinalCheck })
	return w
}

const onlySecond = "left out node-1, node-3 (no restart needed); the primary is node-1"

func TestAHealthyClusterPassesTheFinalCheckAtOnce(t *testing.T) {
	w := copyOf(t, "restart")
	w.endsAs(record.RunDone, "the primary is node-2")
	if stage := w.run.Stages[0].EndTS; !w.run.EndTS.Equal(*stage) {
		t.Errorf("want the run to end with its stage at %s; got %s", stage, w.run.EndTS)
	}
}

func TestAnUntouchedNodeFailsTheFinalCheckAndARetryRepeatsTheCheck(t *testing.T) {
	w := inFinalCheck(t)
	for range 2 {
		since := w.now
		w.endsAs(record.RunFailed, "node node-3 is no longer healthy")
		if took := w.run.EndTS.Sub(since); (took - time.Minute).Abs() > 4*time.Second {
			t.Errorf("want the check to take a minute; got %s", took)
		}
		w.retry()
	}
	w.set("node-3", recovers)
	w.endsAs(record.RunDone, onlySecond)
	w.wantDone("node-2/restart")
}

func TestARestartedNodeThatBreaksAtTheEndGetsOnlyTheTimeOfTheFinalCheck(t *testing.T) {
	w := copyOf(t, "restart")
	w.after("node-1/restart")
	w.set("node-3", breaks)
	w.endsAs(record.RunFailed, "node node-3 is no longer healthy")
	w.pass(3 * time.Hour)
	w.set("node-3", recovers, func(n *record.Node) { n.StartID = "by hand" })
	w.retry()
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestTheFinalCheckPassesOnceANodeRecoversOrNoLongerCounts(t *testing.T) {
	for name, fix := range map[string]func(*builtinWorld){
		"recovered": func(w *builtinWorld) { w.set("node-3", recovers) },
		"held":      func(w *builtinWorld) { w.apply(policy.Holds{{RunID: "hold", Node: "node-3"}}) },
		"disabled":  func(w *builtinWorld) { w.set("node-3", func(n *record.Node) { n.Disabled = true }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := inFinalCheck(t)
			fix(w)
			w.move()
			w.ended(record.RunDone)
		})
	}
}

func TestANodeThatWasUnhealthyAtTheStartDoesNotFailTheFinalCheck(t *testing.T) {
	w := copyOf(t, "restart", "only_needed")
	w.set("node-3", breaks)
	w.endsAs(record.RunDone, "left out node-1, node-2, node-3 (no restart needed); the primary is node-1")
}

func TestANodeThatStillNeedsItsRestartOrRebootFailsTheRun(t *testing.T) {
	for name, need := range map[string]func(*record.Node){"restart": needsRestart, "reboot": needsReboot} {
		w := copyOf(t, name, "only_needed")
		w.set("node-2", need)
		w.after("node-2/" + name)
		w.set("node-2", need)
		w.endsAs(record.RunFailed, "node node-2 still needs a "+name)
		once := strings.Join(w.done, " ")
		w.retry()
		w.endsAs(record.RunFailed, "node node-2 still needs a "+name)
		w.wantDone(once)
	}
}

func TestARestartIsDoneAlthoughAMachineNeedsAReboot(t *testing.T) {
	w := copyOf(t, "restart")
	w.set("node-2", needsReboot)
	w.endsAs(record.RunDone, "the primary is node-2")
}

func TestARunGoesBackForNodesThatCameToNeedARestart(t *testing.T) {
	w := copyOf(t, "restart", "only_needed")
	w.set("node-2", needsRestart)
	w.after("node-2/restart")
	w.set("node-3", needsRestart)
	w.after("node-3/restart")
	w.crash()
	w.set("node-1", needsRestart)
	w.endsAs(record.RunDone, "the primary is node-2")
	w.wantDone("node-2/restart node-3/restart node-1/hand_over node-1/restart")
}

func TestARunNamesALateNodeThatItMayNotTake(t *testing.T) {
	w := copyOf(t, "restart", "only_needed")
	(&wideWorld{world: w.world}).skip("node-3", policy.OutsideSubset(&w.run))
	w.load(false)
	w.set("node-2", needsRestart)
	w.after("node-2/restart")
	w.set("node-1", needsRestart, cannotHandOver)
	w.set("node-3", needsRestart)
	w.endsAs(record.RunDone, "left out node-1 (restart needed by now), node-3 (not requested); the primary is node-1")
}

func TestARunAndItsPlanNameAPrimaryThatCannotHandOver(t *testing.T) {
	for _, name := range []string{"restart", "reboot", "patch"} {
		w := copyOf(t, name)
		w.set("node-1", cannotHandOver, needsReboot)
		const want = "left out node-1 (cannot hand over)"
		if got := text.ForPlan(w.planned()).Conclusion; got == nil || got.Message != want {
			t.Errorf("%s: want the plan to say %q; got %+v", name, want, got)
		}
		w.endsAs(record.RunDone, want+"; the primary is node-1")
		w.want("node-1", record.NodeSkipped)
	}
}

func TestAPrimaryThatCannotHandOverIsDoneIfItHasNothingToInstall(t *testing.T) {
	w := copyOf(t, "patch")
	w.set("node-1", cannotHandOver)
	w.endsAs(record.RunDone, "the primary is node-1")
	w.want("node-1", record.NodeDone)
}

func TestOnlyNeededTakesANodeInDoubtAndNamesNodesWithoutWatchedFiles(t *testing.T) {
	w := copyOf(t, "restart", "only_needed")
	w.set("node-1", func(n *record.Node) { n.Upkeep.WatchesFiles = true })
	w.set("node-2", func(n *record.Node) { n.Upkeep.RestartUnknown = "no record" })
	w.endsAs(record.RunDone, "left out node-1 (no restart needed), node-3 (no restart needed); the primary is node-1")
	if notes := text.ForRun(w.run).Conclusion.Notes; len(notes) != 1 || !strings.Contains(notes[0], "so node-3 may") {
		t.Errorf("want one note about node-3; got %q", notes)
	}
}

func TestTheFinalCheckSurvivesATakeoverAndStartsOverAfterAPause(t *testing.T) {
	w := inFinalCheck(t)
	wantLeft := func(want time.Duration) {
		t.Helper()
		w.resumed()
		if wait := w.run.Waiting; wait == nil || wait.Until.Sub(w.now) != want {
			t.Fatalf("want %s left at %s; got %+v", want, w.now, wait)
		}
	}
	w.now = w.now.Add(time.Hour)
	w.crash()
	wantLeft(time.Minute) // the hour without a leader does not count
	w.watchFor(40 * time.Second)
	wantLeft(20 * time.Second)
	w.apply(command(record.VerbPause))
	w.pass(time.Hour)
	w.ended(record.RunPaused)
	w.apply(command(record.VerbResume))
	wantLeft(time.Minute)
	w.apply(command(record.VerbCancel))
	w.ended(record.RunCancelled)
}

func TestANodeThatJoinsDuringTheFinalCheckGetsItsPass(t *testing.T) {
	w := inFinalCheck(t)
	w.known["node-4"] = w.withDriver("node-4")
	w.set("node-4", needsRestart)
	w.set("node-3", recovers)
	w.members(true)
	w.endsAs(record.RunDone, onlySecond)
	w.wantDone("node-2/restart node-4/restart")
}

func TestWhateverHappensDoneMeansDone(t *testing.T) {
	judge(t, func(t *rapid.T) {
		d, w := newDice(t), copyOf(t, "restart", "only_needed")
		w.withCommits(oneOf(d, 0, 1))
		w.set("node-2", needsRestart)
		w.move()
		for i := 0; i < 120 && w.run.State != record.RunDone; i++ {
			switch node := oneOf(d, sorted(w.known)...); d.IntN(30) {
			case 0, 1, 2:
				w.set(node, oneOf(d, needsRestart, needsRestart, breaks, recovers, recovers, recovers))
			case 3:
				w.crash()
			case 4:
				w.apply(command(oneOf(d, record.VerbPause, record.VerbPause, record.VerbCancel)))
			case 5, 6, 7, 8:
				w.apply(command(oneOf(d, record.VerbResume, record.VerbRetry)))
			default:
				w.pass(oneOf(d, 0, 20*time.Second))
				w.move()
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(w.done)))) != len(w.done) {
			t.Fatalf("want no step twice; got %v", w.done)
		}
		for _, n := range w.known {
			if w.run.State == record.RunDone && (n.Status != record.StatusHealthy || n.Upkeep.NeedsRestart != "") {
				t.Fatalf("the run is DONE, and %s is %s with the need %q\n%s", n.NodeID, n.Status, n.Upkeep.NeedsRestart, w.story())
			}
		}
	})
}

func TestRecordsStayConsistentUnderAnyPlaybookWithAFinalCheck(t *testing.T) {
	judge(t, func(t *rapid.T) {
		wideHistoryOf(t, func(t *rapid.T) string { return "  final_check: 20s\n" + wideSpec(t) }, func(w *wideWorld) {
			if (w.run.Conclusion != nil) != (w.run.State == record.RunDone) || w.run.FinalCheck != nil && !w.run.Running() {
				t.Fatalf("the run is %s with the conclusion %+v and the check %+v", w.run.State, w.run.Conclusion, w.run.FinalCheck)
			}
		})
	})
}

func TestANodeThatReturnsAfterItsStageIsNamedAsRemoved(t *testing.T) {
	w := copyOf(t, "restart")
	w.spec.Membership.Removed = "ignore"
	w.load(false)
	w.after("node-2/restart")
	present := w.known["node-3"]
	w.set("node-3", func(n *record.Node) { n.Present, n.Status = false, record.StatusUnreachable })
	w.members(false, "node-3")
	w.moveUntil(func() bool { return w.run.FinalCheck != nil })
	w.known["node-3"] = present
	w.members(true)
	w.endsAs(record.RunDone, "left out node-3 (removed); the primary is node-2")
}

// In this world, a hand-over always promotes node-2.
func TestASwitchoverIsDoneOnlyIfTheRoleIsWhereItShouldBe(t *testing.T) {
	for _, c := range []struct {
		from, to string
		returns  bool // true if a failover gives the role back
		moves    int
		want     record.RunState
	}{
		{"", "", false, 1, record.RunDone}, {"", "node-2", false, 1, record.RunDone}, {"", "node-1", false, 0, record.RunDone}, {"node-3", "", false, 0, record.RunDone},
		{"", "node-3", false, 1, record.RunFailed}, {"", "", true, 1, record.RunFailed},
	} {
		w := copyOn(t, 3, "switchover", record.Document{"from": c.from, "to": c.to})
		for name := range w.known {
			w.set(name, func(n *record.Node) { n.Shards, n.Upkeep.MemberID = []record.Shard{{ID: "data"}}, name })
		}
		if c.returns {
			w.after("node-1/move_role")
			w.set("node-1", func(n *record.Node) { n.Role = record.RolePrimary })
		}
		began := w.now
		w.moveUntil(func() bool { return w.run.State.Final() })
		if w.ended(c.want); len(w.done) != c.moves || w.now.Sub(began) > time.Minute {
			t.Errorf("want %+v within a minute; got %v after %s", c, w.done, w.now.Sub(began))
		}
	}
}

func TestARunTellsAForgottenNodeFromADisabledOne(t *testing.T) {
	w := copyOn(t, 5, "restart", nil)
	(&wideWorld{world: w.world}).skip("node-4", policy.Disabled("repair", "op"))
	w.load(false)
	w.after("node-2/restart")
	delete(w.known, "node-5")
	w.apply(policy.Forgotten{Node: "node-5", Actor: "op"})
	w.endsAs(record.RunDone, "left out node-4 (disabled), node-5 (forgotten); the primary is node-2")
}

func TestALongerSettleTimeSaysWhy(t *testing.T) {
	for delayMS, want := range map[int64]string{
		0:      "for 30s. Early batches are watched for longer. The settle time of the next batch is 5s.",
		96_000: "for 2m24s. That is longer than the settle time of 30s, because an earlier node went down again 1m36s after",
	} {
		w := copyOf(t, "restart")
		w.after("node-2/restart")
		w.run.Stages[0].DelayMS = delayMS
		w.crash()
		w.moveUntil(func() bool {
			return w.run.State.Final() || w.run.Waiting != nil && strings.Contains(text.ForWait(w.run.Waiting).Message, want)
		})
		if w.run.State.Final() {
			t.Errorf("want a wait with %q; got\n%s", want, w.story())
		}
	}
}

func TestAShardIsNotCalledUnavailableIfItsDriverSaysWhatClientsNotice(t *testing.T) {
	for want, caveats := range map[string][]record.Caveat{
		"will be unavailable":     nil,
		"will be short of a copy": {{Code: record.CodeDowntime, Message: "majority writes wait", Actions: record.StopActions}},
	} {
		w := copyOn(t, 2, "restart", nil)
		create, known := &record.Commit{Run: w.run}, []record.Node{}
		for _, name := range sorted(w.known) {
			n := w.known[name]
			n.Shards, n.Upkeep.Caveats = []record.Shard{{ID: "rs", Role: n.Role, MinHealthyCopies: 2}}, caveats
			create.Nodes, known = append(create.Nodes, w.nodes[name]), append(known, n)
		}
		if got := policy.Warnings(create, w.spec, known); len(got) != 1 || !strings.Contains(text.Error(&got[0]), want) {
			t.Errorf("want one warning with %q; got %+v", want, got)
		}
	}
}
