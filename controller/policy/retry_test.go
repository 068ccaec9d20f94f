package policy_test

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// retriable are the states from which a node can be retried.
var retriable = map[record.NodeState]bool{record.NodeFailed: true, record.NodeUnknown: true, record.NodeNotReached: true, record.NodeIncomplete: true,
	record.NodeCancelled: true, record.NodeRemoved: true, record.NodeRolledBack: true, record.NodeRollbackFailed: true}

// retry retries the named nodes, or all retriable nodes if none is named. It checks that a reopened run has no end time.
func (w *world) retry(nodes ...string) {
	ended := w.run.State.Final()
	if ended && w.run.FinishTS != nil { // a leader drops the engine of a finished run
		w.load(false)
	}
	w.retried = true
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbRetry, Nodes: nodes, Reason: "repaired"}, Actor: "op"})
	if w.rejected != nil || !ended {
		return
	}
	if w.run.State != record.RunPending || w.run.EndTS != nil || w.run.FinishTS != nil || w.run.QueuedTS == nil {
		w.t.Fatalf("after a retry the run is %s, end_ts %v, finish_ts %v", w.run.State, w.run.EndTS, w.run.FinishTS)
	}
	w.members(true)
}

// sinceRetry returns the stage records since the ended run was last retried. They share a failure budget.
func (w *world) sinceRetry() []record.RunStage {
	last := 0
	for _, st := range w.run.Stages {
		if st.Pass == record.PassRetry {
			last = max(last, st.PassNumber)
		}
	}
	at := slices.IndexFunc(w.run.Stages, func(st record.RunStage) bool { return st.Pass == record.PassRetry && st.PassNumber == last })
	return w.run.Stages[max(0, at):]
}

// After a random history, this test retries until the run is DONE. Each step must have succeeded once on each node.
func TestRetriesLeadToTheEnd(t *testing.T) {
	judge(t, retriedHistory)
}

func retriedHistory(t *rapid.T) {
	w := newWorld(t, someNodes(t), drawSpec(t, anySpec)).withCommits(rapid.SampledFrom([]int{0, 1, 2000}).Draw(t, "commit"))
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.admit()
	for range rapid.IntRange(0, 30).Draw(t, "happenings") {
		happen(t, w)
	}
	for _, name := range sorted(w.known) {
		w.known[name] = healthy(w, name)
		w.free(name)
	}
	w.members(true)
	w.approves = true
	for i := range 300 {
		w.admit()
		w.work()
		switch {
		case w.run.State == record.RunPaused:
			w.apply(command(record.VerbResume))
		case w.cannotPick() && i > 20:
			return // no retry can fix this failure
		case w.run.State == record.RunFailed || w.run.State == record.RunCancelled:
			for _, name := range sorted(w.orders) { // end the unsettled actions
				w.end(name, record.ActionDone, "")
			}
			w.retry()
			if w.rejected != nil {
				return // no node can be retried
			}
		}
		if w.run.State == record.RunDone {
			w.doneOnce()
			return
		}
	}
	t.Fatalf("the run does not end: %s, waiting %+v\n%s", w.run.State, w.run.Waiting, w.story())
}

// doneOnce checks that no step succeeded twice on a node, unless its stage was rolled back in between. It ignores passes for newcomers.
func (w *world) doneOnce() {
	for _, n := range w.nodes {
		done := map[string]bool{}
		for i, a := range n.Actions {
			if a.State != record.ActionDone || a.Pass == record.PassNewcomers || a.Pass == record.PassRollback || a.Pass == record.PassCleanup || n.Newcomer ||
				undoneLater(n, i) {
				continue
			}
			if key := a.Stage + "/" + a.Step; done[key] {
				w.t.Fatalf("%s has done %s twice", n.Node, key)
			} else {
				done[key] = true
			}
		}
	}
}

// undoneLater reports whether the stage of a node's i-th action, or an earlier stage, was rolled back after that action.
func undoneLater(n record.RunNode, i int) bool {
	at := slices.IndexFunc(n.Stages, func(e record.NodeStage) bool {
		return e.Name == n.Actions[i].Stage && e.Pass == n.Actions[i].Pass && e.PassNumber == n.Actions[i].PassNumber
	})
	return slices.ContainsFunc(n.Stages[at+1:], func(e record.NodeStage) bool {
		return e.Pass == record.PassRollback && e.State != record.NodeStageNotReached && e.State != record.NodeStageSkipped && e.Name <= n.Actions[i].Stage
	})
}

const undone = `  stages:
    - name: s
      health: none
      on_failure: rollback
      steps: [{name: a, action: x/a}, {name: b, action: x/b}]
      rollback: [{name: undo, action: x/undo}]
`

// A node is not rolled back while an action may still be running on it.
func TestWhatCouldNotBeRolledBackIsNotDoneAgainByARetry(t *testing.T) {
	w := newWorld(t, 1, undone)
	w.apply(policy.Admit{})
	w.end("node-1", record.ActionDone, "")
	w.apply(policy.Ended{Node: "node-1", ActionID: w.orders["node-1"].Action.ID, State: record.ActionUnknown, Unsettled: true, Error: &record.Error{Code: record.CodeUnknown}})
	w.ended(record.RunFailed)
	w.want("node-1", record.NodeRollbackFailed)
	w.end("node-1", record.ActionDone, "") // the agent reports the result late
	w.retry()
	w.admit()
	w.work()
	w.ended(record.RunDone)
	if n := w.nodes["node-1"]; len(n.Actions) != 2 {
		t.Errorf("want two actions; got %+v", n.Actions)
	}
}

func TestWhatARollbackDidNotReachIsNotDoneAgainByARetry(t *testing.T) {
	w := newWorld(t, 3, undone)
	w.apply(policy.Admit{})
	for _, node := range []string{"node-1", "node-1", "node-2", "node-2", "node-3"} {
		w.end(node, record.ActionDone, "")
	}
	w.end("node-3", record.ActionFailed, "exit")
	w.end("node-3", record.ActionDone, "") // the rollback of node-3 succeeds
	kill := command(record.VerbCancel)
	kill.Kill = true
	w.apply(kill)
	w.end("node-2", record.ActionFailed, record.CodeCancelled) // node-2's rollback had begun
	w.ended(record.RunCancelled)
	w.want("node-1", record.NodeRollbackFailed)
	w.retry()
	w.admit()
	w.work()
	w.ended(record.RunDone)
	for name, want := range map[string]int{"node-1": 2, "node-2": 5, "node-3": 5} {
		if n := w.nodes[name]; len(n.Actions) != want {
			t.Errorf("%s has %d actions, not %d: %+v", name, len(n.Actions), want, n.Actions)
		}
	}
}

func TestTheRecordOfARunThatIsRetriedAgainAndAgainIsBounded(t *testing.T) {
	w := newWorld(t, 2, `  stages:
    - {name: first, health: none, steps: [{name: a, action: x/a}]}
    - {name: s, health: none, on_failure: rollback, steps: [{name: a, action: x/a}], rollback: [{name: undo, action: x/undo}]}
    - {name: last, always: true, health: none, steps: [{name: a, action: x/a}]}
`)
	sizes := []int{}
	for i := range 30 {
		if i > 0 {
			w.retry()
		}
		w.admit()
		for len(w.orders) > 0 {
			for _, node := range []string{"node-1", "node-2"} {
				if o, ok := w.orders[node]; ok {
					if o.Action.Stage == "s" && o.Action.Pass != record.PassRollback {
						w.end(node, record.ActionFailed, "exit")
					} else {
						w.end(node, record.ActionDone, "")
					}
				}
			}
		}
		w.ended(record.RunFailed)
		sizes = append(sizes, len(asJSON(t, w.run)))
	}
	if sizes[29] > sizes[4]+500 { // allow for numbers with more digits
		t.Errorf("the record has grown from %d to %d bytes, with %d records of stages", sizes[4], sizes[29], len(w.run.Stages))
	}
	w.retry()
	w.admit()
	w.work()
	w.ended(record.RunDone)
}

func TestActionsThatNeverStartedBeforeARetryDoNotCount(t *testing.T) {
	w := newWorld(t, 1, oneStep)
	w.admit()
	restart := func(times int) {
		for range times {
			w.observe()
			w.end("node-1", record.ActionFailed, record.CodeNeverStarted)
			w.pass(time.Minute)
		}
	}
	restart(11)
	w.ended(record.RunFailed)
	w.retry()
	w.admit()
	restart(10)
	w.work()
	w.ended(record.RunDone)
}

// The newcomer is removed during the first stage of the retry, and returns during the second.
func TestANewcomerThatMissedAStageOfARetryIsNotLeftOut(t *testing.T) {
	w := newWorld(t, 2, twoStages)
	w.admit()
	w.known["node-3"] = w.alive("node-3")
	w.members(true)
	w.end("node-1", record.ActionFailed, "exit")
	w.ended(record.RunFailed)
	w.want("node-3", record.NodeNotReached)
	w.retry()
	w.admit()
	w.end("node-1", record.ActionDone, "")
	gone := w.known["node-3"]
	gone.Present, gone.Status = false, record.StatusUnreachable
	w.known["node-3"] = gone
	w.members(true)
	w.pass(21 * time.Second)
	w.observe()
	w.want("node-3", record.NodeRemoved)
	w.end("node-2", record.ActionDone, "")
	w.pass(time.Second)
	w.known["node-3"] = w.alive("node-3")
	w.members(true)
	w.work()
	w.ended(record.RunDone)
	w.want("node-3", record.NodeDone)
}

func TestANodeThatFailedStaysSoWhereItsRetryDoesNotComeToIt(t *testing.T) {
	for name, end := range map[string]func(w *world){
		"cancelled in the queue": func(w *world) { w.apply(command(record.VerbCancel)) },
		"another one fails first": func(w *world) {
			w.admit()
			w.end("node-1", record.ActionFailed, "exit")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, "  stages: [{name: a, batch: [2, 1], health: none, steps: [{name: one, action: x}]}]\n")
			w.admit()
			w.endAll(map[string]record.ActionState{"node-1": record.ActionFailed, "node-2": record.ActionFailed})
			w.ended(record.RunFailed)
			w.retry("node-2")
			w.apply(command(record.VerbCancel))
			w.want("node-2", record.NodeFailed)
			if err := w.nodes["node-2"].Error; err == nil || err.Code != "exit" {
				t.Errorf("want the error exit; got %+v", err)
			}
			w.retry()
			end(w)
			w.work()
			w.want("node-1", record.NodeFailed)
			w.want("node-3", record.NodeNotReached)
		})
	}
}

func TestARetryLeavesOutANodeThatWasForgottenAfterItFailed(t *testing.T) {
	w := newWorld(t, 2, oneStep)
	w.admit()
	w.observe()
	w.end("node-1", record.ActionFailed, "exit")
	w.ended(record.RunFailed)
	delete(w.known, "node-1")
	delete(w.facts, "node-1")
	w.load(true)
	w.retry()
	w.want("node-1", record.NodeSkipped)
	w.note(policy.Forgotten{Node: "node-1"}) // only for the world's checks: the engine has found no such node in the inventory
	w.admit()
	w.observe()
	w.end("node-2", record.ActionDone, "")
	w.work()
	w.ended(record.RunDone)
}

func TestARetryContinuesTheNodesThatPausedBetweenTwoSteps(t *testing.T) {
	for _, onFailure := range []string{"pause", "abort"} {
		t.Run(onFailure, func(t *testing.T) {
			w := newWorld(t, 2, twoSteps("batch: 2, on_failure: "+onFailure))
			w.members(true)
			w.admit()
			w.does("a")
			if onFailure != "pause" {
				w.apply(command(record.VerbPause))
			}
			w.end("node-1", record.ActionFailed, record.CodeExit)
			w.end("node-2", record.ActionDone, "")
			w.ended(record.RunPaused)
			w.retry()
			w.does("b a b -")
			w.ended(record.RunDone)
		})
	}
}
