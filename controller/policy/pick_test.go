package policy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// lastIn returns the node's last entry for a stage, or nil. An entry counts only if the node took part or is pending.
func lastIn(n record.RunNode, stage string) *record.NodeStage {
	for i := len(n.Stages) - 1; i >= 0; i-- {
		if e := &n.Stages[i]; e.Name == stage && e.State != record.NodeStageSkipped && e.State != record.NodeStageNotReached {
			if e.Pass == record.PassRollback { // the node's work in the stage was undone
				return nil
			}
			return e
		}
	}
	return nil
}

// checkPicks compares the node records before and after a commit. No batch may take more nodes than `pick` still needs.
// The stage must end neither too early nor too late, and must not touch the nodes that it did not pick.
func (w *world) checkPicks(before record.Run, changed []record.RunNode) {
	w.t.Helper()
	for i := range w.spec.Stages {
		spec := &w.spec.Stages[i]
		if spec.Pick == nil {
			continue
		}
		done, working, entered := 0, 0, false
		for name, n := range committedNodes(w.nodes, record.Commit{Nodes: changed}) {
			old, e := lastIn(w.nodes[name], spec.Name), lastIn(n, spec.Name)
			done += one(e != nil && e.State == record.NodeStageDone)
			working += one(e != nil && e.State.InBatch())
			entered = entered || e != nil && e.State.InBatch() && (old == nil || !old.State.InBatch())
		}
		if entered && done+working > spec.Pick.Count {
			w.t.Fatalf("stage %s picks %d, and %d nodes are done with it and %d at work\n%s", spec.Name, spec.Pick.Count, done, working, w.story())
		}
		w.checkPickStage(spec, before, changed, done)
	}
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}

// checkPickStage checks the end of a stage, if this commit ends it.
func (w *world) checkPickStage(spec *playbook.Stage, before record.Run, changed []record.RunNode, done int) {
	w.t.Helper()
	for _, st := range w.run.Stages {
		was := record.StagePending
		for _, old := range before.Stages {
			if old.Name == st.Name && old.Pass == st.Pass && old.PassNumber == st.PassNumber {
				was = old.State
			}
		}
		if st.Name != spec.Name || st.Pass == record.PassRollback || st.State != record.StageDone || was == record.StageDone {
			continue
		}
		after := committedNodes(w.nodes, record.Commit{Nodes: changed})
		entries, pending := 0, 0
		for _, n := range after {
			for _, e := range n.Stages {
				if e.Name == st.Name && e.Pass == st.Pass && e.PassNumber == st.PassNumber {
					entries++
					pending += one(e.State == record.NodeStagePending)
				}
			}
			for _, a := range n.Actions {
				if a.Stage == spec.Name && lastIn(n, spec.Name) == nil && !hasEntry(n, spec.Name) {
					w.t.Fatalf("%s has an action of stage %s, and no entry", n.Node, spec.Name)
				}
			}
		}
		switch {
		case entries != st.Total || pending > 0:
			w.t.Fatalf("stage %s is DONE with %d nodes; %d have an entry, of which %d are PENDING\n%s", spec.Name, st.Total, entries, pending, w.story())
		case st.Total > 0 && done < spec.Pick.AtLeast:
			w.t.Fatalf("stage %s is DONE, and has picked %d nodes of at least %d\n%s", spec.Name, done, spec.Pick.AtLeast, w.story())
		}
		for _, n := range after { // a stage may pick fewer nodes only if it has run out of candidates
			if e := lastIn(n, spec.Name); done < spec.Pick.Count && spec.Targets == nil && st.Pass == record.PassMain && e == nil && !n.Newcomer && n.Before == nil &&
				(n.State == record.NodePending || n.State == record.NodeWaiting) && !hasEntry(n, spec.Name) {
				w.t.Fatalf("stage %s is DONE, has picked %d nodes of %d, and %s was left\n%s", spec.Name, done, spec.Pick.Count, n.Node, w.story())
			}
		}
	}
}

func hasEntry(n record.RunNode, stage string) bool {
	for _, e := range n.Stages {
		if e.Name == stage {
			return true
		}
	}
	return false
}

// checkPicksAtRest checks that a stage stops once it cannot pick enough nodes. It also checks the final state of a run with failed nodes.
func (w *world) checkPicksAtRest() {
	w.t.Helper()
	if err := w.run.Error; w.run.State == record.RunFailed && err != nil && err.Code == record.CodePickTooFew && !w.resolved {
		var failed []record.RunStage
		for _, st := range w.run.Stages {
			if st.Error != nil && st.Error.Code == record.CodePickTooFew {
				failed = append(failed, st)
			}
		}
		if len(failed) == 0 {
			w.t.Fatalf("no stage failed because it picked too few\n%s", w.story())
		}
		if st := failed[len(failed)-1]; w.pickable(st) >= w.stageSpec(st.Name).Pick.AtLeast {
			w.t.Fatalf("stage %s failed, and could have picked %d nodes; %s\n%s", st.Name, w.pickable(st), err.Code, w.story())
		}
	}
	if w.run.State.Final() {
		if w.run.State == record.RunDone {
			for _, n := range w.nodes {
				if (n.State == record.NodeFailed || n.State == record.NodeUnknown) && !w.resolved && !w.wasReplaced(n) {
					w.t.Fatalf("the run is DONE and %s is %s\n%s", n.Node, n.State, w.story())
				}
				if stage := w.missedStage(n); stage != "" && !w.resolved {
					w.t.Fatalf("the run is DONE and %s is %s, without stage %s\n%s", n.Node, n.State, stage, w.story())
				}
			}
		}
		return
	}
	if w.run.State != record.RunRunning || w.run.Outcome != "" || len(w.run.PutBack) > 0 {
		return
	}
	for _, st := range w.run.Stages {
		if spec := w.stageSpec(st.Name); spec.Pick != nil && st.State == record.StageRunning && st.Total > 0 && w.pickable(st) < spec.Pick.AtLeast {
			w.t.Fatalf("stage %s goes on with %d nodes; it has to pick %d\n%s", st.Name, w.pickable(st), spec.Pick.AtLeast, w.story())
		}
	}
}

// pickable returns how many nodes a stage can pick in total, including the nodes already picked.
func (w *world) pickable(st record.RunStage) int {
	nodes := st.Total
	for _, n := range w.nodes {
		for _, e := range n.Stages {
			if e.Name == st.Name && e.Pass == st.Pass && e.PassNumber == st.PassNumber {
				nodes -= one(e.State == record.NodeStageFailed || e.State == record.NodeStageUnknown || e.State == record.NodeStageSkipped)
			}
		}
		e := lastIn(n, st.Name)
		nodes += one(e != nil && e.State == record.NodeStageDone && (e.Pass != st.Pass || e.PassNumber != st.PassNumber))
	}
	return nodes
}

// cannotPick reports whether the run ended because a stage could not pick enough nodes.
func (w *world) cannotPick() bool {
	return w.run.State.Final() && w.run.Error != nil && w.run.Error.Code == record.CodePickTooFew
}

// wasReplaced reports whether the node failed in a stage that still picked its full count.
func (w *world) wasReplaced(n record.RunNode) bool {
	for _, e := range slices.Backward(n.Stages) {

		if e.State != record.NodeStageFailed && e.State != record.NodeStageUnknown {
			continue
		}
		spec, done := w.stageSpec(e.Name), 0
		for _, other := range w.nodes {
			last := lastIn(other, e.Name)
			done += one(last != nil && last.State == record.NodeStageDone)
		}
		return spec.Pick != nil && done >= spec.Pick.Count
	}
	return false
}

// missedStage returns a stage that targets all nodes and comes after the node's failure, or "".
func (w *world) missedStage(n record.RunNode) string {
	if n.State != record.NodeFailed && n.State != record.NodeUnknown || n.Membership == record.MemberRemoved {
		return ""
	}
	failedIn := ""
	for _, e := range n.Stages {
		if e.State == record.NodeStageFailed || e.State == record.NodeStageUnknown {
			failedIn = e.Name
		}
	}
	at := slices.IndexFunc(w.spec.Stages, func(s playbook.Stage) bool { return s.Name == failedIn })
	for _, spec := range w.spec.Stages[at+1:] {
		if !spec.Always && spec.Targets == nil && spec.Pick == nil {
			return spec.Name
		}
	}
	return ""
}

const backup = `  stages:
    - name: backup
      targets: 'node.role == "SECONDARY"'
      order_by: 'node.attributes.lag'
      pick: 1
      max_failures: 1
      health: none
      steps: [{name: backup, action: x/backup}]
    - name: report
      targets: 'node.role == "SECONDARY"'
      batch: "100%"
      health: none
      steps: [{name: report, action: x/report}]
`

// lags sets the replication lag of nodes. node-1 is the primary, and has no lag.
func (w *world) lags(lags map[string]int) {
	for name, n := range w.known {
		n.Role, n.Attributes = "SECONDARY", record.Document{"lag": int64(lags[name])}
		if name == "node-1" {
			n.Role = "PRIMARY"
		}
		w.known[name] = n
	}
	w.members(true)
}

func TestAPickThatFailsIsReplacedAndTheOthersAreLeftToLaterStages(t *testing.T) {
	w := newWorld(t, 4, backup)
	w.lags(map[string]int{"node-2": 7, "node-3": 1, "node-4": 3})
	w.apply(policy.Admit{})
	w.observe()
	w.observe()
	w.observe() // report the node's role
	w.end("node-3", record.ActionFailed, "exit")
	w.lags(map[string]int{"node-2": 2, "node-3": 1, "node-4": 3})
	w.observe()
	w.observe()
	w.end("node-2", record.ActionDone, "")
	if st := w.run.Stages[0]; st.State != record.StageDone || st.Total != 2 || st.Counts[record.NodeDone] != 1 || st.Counts[record.NodeFailed] != 1 || st.Batches != 2 {
		t.Errorf("want the stage DONE in two batches, with one node DONE and one FAILED; got %+v", st)
	}
	if n := w.nodes["node-4"]; len(n.Stages) != 0 || len(n.Actions) != 0 || n.State != record.NodePending {
		t.Errorf("want node-4 untouched; got %+v", n)
	}
	w.work()
	w.ended(record.RunFailed)
	for name, state := range map[string]record.NodeState{"node-1": record.NodeSkipped, "node-2": record.NodeDone, "node-3": record.NodeFailed, "node-4": record.NodeDone} {
		w.want(name, state)
	}
	if e := w.nodes["node-3"].Stages[1]; e.Name != "report" || e.State != record.NodeStageNotReached || e.Cause.Code != record.CauseFailedBefore {
		t.Errorf("want report not reached because of the earlier failure; got %+v", e)
	}
	w.retry()
	w.admit()
	w.work()
	w.ended(record.RunDone)
	if n := w.nodes["node-3"]; n.State != record.NodeDone || len(n.Actions) != 2 || n.Actions[1].Stage != "report" {
		t.Errorf("%s: %+v", n.State, n.Actions)
	}
}

func TestARunIsDoneWhereNoLaterStageIsForANodeThatWasReplaced(t *testing.T) {
	for targets, state := range map[string]record.RunState{
		`node.id in results.backup.backup && results.backup.backup[node.id].state == "DONE"`: record.RunDone,
		`node.id in results.backup.backup`:                                                   record.RunFailed,
		`node.attributes.nosuch == 1 || node.id == "node-2"`:                                 record.RunFailed, // cannot be evaluated for the failed node
	} {
		w := newWorld(t, 2, `  stages:
    - {name: backup, pick: 1, max_failures: 1, health: none, steps: [{name: backup, action: x}]}
    - {name: clean, health: none, allow_empty: true, targets: '`+targets+`', steps: [{name: clean, action: x}]}
`)
		w.admit()
		w.end("node-1", record.ActionFailed, "exit")
		w.work()
		w.ended(state)
	}
}

func TestAStageThatCannotPickEnoughFails(t *testing.T) {
	for name, c := range map[string]struct {
		pick  string
		fail  int
		state record.RunState
		code  string
	}{
		"as many as there are":         {"3", 0, record.RunDone, ""},
		"more than there are":          {"4", 0, record.RunFailed, record.CodePickTooFew},
		"one too few is left":          {"3", 1, record.RunFailed, record.CodePickTooFew},
		"candidates run out":           {"{count: 3, at_least: 1}", 1, record.RunFailed, record.CodeNodesFailed},
		"candidates run out, and more": {"{count: 9, at_least: 3}", 0, record.RunDone, ""},
		"enough":                       {"{count: 2, at_least: 1}", 1, record.RunDone, ""},
		"too many fail":                {"1", 3, record.RunFailed, record.CodeMaxFailures},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, "  stages: [{name: a, pick: "+c.pick+", max_failures: 2, health: none, steps: [{name: one, action: x}]}]\n")
			w.apply(policy.Admit{})
			for failed := 0; len(w.orders) > 0; failed++ {
				for node := range w.orders {
					if failed < c.fail {
						w.end(node, record.ActionFailed, "exit")
					} else {
						w.end(node, record.ActionDone, "")
					}
				}
			}
			w.ended(c.state)
			if c.code != "" && w.run.Error.Code != c.code || c.code == "" && w.run.Error != nil {
				t.Errorf("%+v, want %q", w.run.Error, c.code)
			}
		})
	}
}

func TestARetriedPickWantsOnlyWhatIsMissing(t *testing.T) {
	w := newWorld(t, 4, `  stages: [{name: a, pick: 2, health: none, steps: [{name: one, action: x}]}, {name: b, health: none, batch: 4, steps: [{name: two, action: x}]}]
`)
	w.apply(policy.Admit{})
	w.end("node-1", record.ActionDone, "")
	w.end("node-2", record.ActionFailed, "exit")
	w.ended(record.RunFailed)
	w.retry()
	w.apply(policy.Admit{})
	w.end("node-2", record.ActionDone, "")
	w.work()
	w.ended(record.RunDone)
	for name, stages := range map[string]int{"node-1": 2, "node-2": 3, "node-3": 1, "node-4": 1} {
		if n := w.nodes[name]; n.State != record.NodeDone || len(n.Stages) != stages {
			t.Errorf("%s: %s, %+v", name, n.State, n.Stages)
		}
	}
}

func TestGroupsSideBySidePickNoMoreThanTheStage(t *testing.T) {
	w := newWorld(t, 6, `  stages: [{name: a, pick: 2, batch: 2, max_failures: 6, groups: {by: node.attributes.zone, at_once: "100%"}, health: none, steps: [{name: one, action: x}]}]
`)
	w.apply(policy.Admit{})
	w.observe()
	if len(w.orders) != 2 {
		t.Fatalf("%d nodes at work", len(w.orders))
	}
	for node := range w.orders {
		w.end(node, record.ActionFailed, "exit")
		break
	}
	if len(w.orders) != 2 {
		t.Fatalf("%d nodes at work after one has failed", len(w.orders))
	}
	w.work()
	w.ended(record.RunDone)
	if w.run.Counts[record.NodeSkipped] != 3 {
		t.Errorf("want three SKIPPED nodes; got %v", w.run.Counts)
	}
}

func TestANodeThatIsLockedKeepsNoPickFromItsEnd(t *testing.T) {
	w := newWorld(t, 4, `  stages: [{name: a, pick: 1, groups: {by: node.attributes.zone, at_once: "100%"}, health: none, steps: [{name: one, action: x}]}]
`)
	w.others["node-3"] = reservation.Holder{RunID: "run-2"} // zone a
	w.apply(policy.Admit{})
	w.observe()
	w.pass(time.Second)
	w.work()
	w.ended(record.RunDone)
	w.want("node-3", record.NodeSkipped)
}

func TestAFailureInTheCleanupIsNotMadeGoodByAPick(t *testing.T) {
	for _, first := range []record.ActionState{record.ActionDone, record.ActionFailed} { // the first node is either picked or replaced
		w := newWorld(t, 2, `  stages:
    - {name: a, pick: 1, max_failures: 1, health: none, steps: [{name: one, action: x}]}
    - {name: z, always: true, max_failures: 1, health: none, steps: [{name: one, action: x}]}
`)
		w.admit()
		w.end("node-1", first, "exit")
		if first == record.ActionFailed {
			w.end("node-2", record.ActionDone, "")
		}
		w.end("node-1", record.ActionFailed, "exit")
		w.work()
		w.ended(record.RunFailed)
		w.want("node-1", record.NodeFailed)
	}
}

func TestTheCleanupIsAlsoForNodesThatWereNotPicked(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - {name: a, pick: 1, health: none, steps: [{name: one, action: x}]}
    - {name: z, always: true, health: none, steps: [{name: one, action: x}]}
`)
	w.admit()
	w.work()
	w.ended(record.RunDone)
	for name, n := range w.nodes {
		if !hasEntry(n, "z") {
			t.Errorf("the cleanup left %s out, which is %s", name, n.State)
		}
	}
}

func TestANodeThatAPickLeftOutSaysSoWhateverStagesFollow(t *testing.T) {
	for _, pick := range []string{"", `, targets: 'node.id != "node-4"'`, ", groups: {by: node.attributes.zone}"} {
		w := newWorld(t, 4, `  stages:
    - {name: a, pick: 1, health: none, steps: [{name: one, action: x}]`+pick+`}
    - {name: b, targets: 'node.id == "node-1"', health: none, steps: [{name: one, action: x}]}
`)
		w.admit()
		w.work()
		w.ended(record.RunDone)
		for name, n := range w.nodes {
			want := record.CauseNotPicked
			if name == "node-4" && strings.Contains(pick, name) {
				want = record.CauseNoStage
			}
			if last := n.History[len(n.History)-1].Cause; n.State == record.NodeSkipped && last.Code != want {
				t.Errorf("a%s: %s is SKIPPED: %s, not %s", pick, name, last.Code, want)
			}
		}
		if w.run.Counts[record.NodeSkipped] < 2 { // the last stage may target the picked node or a different node
			t.Errorf("want at least two SKIPPED nodes; got %v", w.run.Counts)
		}
	}
}
