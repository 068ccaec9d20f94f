package policy_test

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// pair makes two worlds share one cluster, with the same nodes, clock and locks.
func pair(a, b *world) {
	b.known, b.run.ID = a.known, "run-2"
	for name, n := range b.nodes {
		n.RunID = b.run.ID
		b.nodes[name] = n
	}
	a.peer, b.peer = b, a
	b.load(false)
}

// held returns this run's node locks, as another run sees them.
func (w *world) held() map[string]reservation.Holder {
	unsettled := policy.Unsettled(slices.Collect(maps.Values(w.nodes)))
	held := map[string]reservation.Holder{}
	for node := range w.locked {
		held[node] = reservation.Holder{RunID: w.run.ID, Unsettled: slices.Contains(unsettled, node)}
	}
	return held
}

// sharing copies the locks of the peer run, if there is a peer.
func (w *world) sharing() {
	if w.peer != nil {
		w.others = w.peer.held()
	}
}

// givenBack returns the nodes that the run has unlocked since its peer was last notified.
func (w *world) givenBack() []string {
	var free []string
	held := w.held()
	for node, before := range w.shown {
		if now, still := held[node]; !still || now.Unsettled && !before.Unsettled {
			free = append(free, node)
		}
	}
	return free
}

// tell notifies each of the two runs of the nodes that the other has unlocked. It also wakes a run whose timer is due.
func (w *world) tell() {
	for range 100 {
		told := false
		for _, to := range []*world{w.peer, w} {
			from := to.peer
			if from.now.After(to.now) {
				to.now = from.now
			}
			to.pass(0)
			free := from.givenBack()
			if from.shown = from.held(); len(free) > 0 {
				told = true
				to.apply(policy.Unlocked{Nodes: slices.Sorted(slices.Values(free))})
			}
		}
		if !told {
			return
		}
	}
	w.t.Fatalf("two runs give nodes to each other forever\n%s\n\n%s", w.story(), w.peer.story())
}

// goOn does whatever the run is waiting for.
func (w *world) goOn() {
	switch {
	case w.run.State == record.RunPending:
		if w.admit(); w.run.State == record.RunPending { // the cluster is frozen
			w.step()
		}
	case w.run.State == record.RunPaused:
		w.apply(command(record.VerbResume))
	case w.run.Waiting != nil && w.run.Waiting.For == record.WaitApproval:
		w.apply(command(w.yes()))
	default:
		w.step()
	}
}

// This test feeds two runs random inputs. The checks of each world include the other run's locks. Then the faults stop, and both runs
// must end.
func TestTwoRunsOfOneClusterKeepTheirLimitsTogether(t *testing.T) {
	judge(t, twoRunsHistory)
}

func twoRunsHistory(t *rapid.T) {
	nodes := someNodes(t)
	a, b := newWorld(t, nodes, drawSpec(t, anySpec)), newWorld(t, nodes, drawSpec(t, anySpec))
	pair(a, b)
	for name := range a.known {
		a.known[name] = healthy(a, name)
	}
	runs := []*world{a, b}
	for _, w := range runs {
		w.members(true)
		w.admit()
		w.tell()
	}
	for range rapid.IntRange(0, 40).Draw(t, "happenings") {
		w := runs[rapid.IntRange(0, 1).Draw(t, "run")]
		happen(t, w)
		w.tell()
	}
	for name := range a.known {
		a.known[name] = healthy(a, name)
	}
	for _, w := range runs {
		w.thaw("a")
		w.thaw("b")
		w.members(true)
		w.tell()
	}
	for range 5000 {
		for _, w := range runs {
			if !w.run.State.Final() {
				w.goOn()
			} else if len(w.orders) > 0 { // end the unsettled actions
				w.end(sorted(w.orders)[0], record.ActionDone, "")
			}
			w.tell()
		}
		if a.run.State.Final() && b.run.State.Final() {
			return
		}
	}
	t.Fatalf("they do not end: %s, waiting %+v; %s, waiting %+v\n%s\n\n%s", a.run.State, a.run.Waiting, b.run.State, b.run.Waiting, a.story(), b.story())
}
