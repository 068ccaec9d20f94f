package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// fakeRun records its notifications.
type fakeRun struct {
	admitted bool
	behind   string
	needs    record.WaitReason
	unlocked []string
}

func (f *fakeRun) Queued(behind Before) {
	f.admitted, f.behind, f.needs = behind.Run == "", behind.Run, behind.Needs
}

func (f *fakeRun) Unlocked(node string) { f.unlocked = append(f.unlocked, node) }

func (*fakeRun) Blocks(string)        {}
func (*fakeRun) Holds([]*record.Hold) {}

func newRun(id string, state record.RunState, concurrency record.Concurrency) *record.Run {
	return &record.Run{ID: id, Cluster: "c", State: state, Concurrency: concurrency}
}

func TestAQueuedRunIsToldWhereAnOperatorHasToActOnTheOneBeforeIt(t *testing.T) {
	c, first, second := NewCapacity(record.StartClock()), newRun("a", record.RunPaused, record.Exclusive), newRun("b", record.RunPending, record.Exclusive)
	second.CreatedTS = second.CreatedTS.Add(time.Second)
	c.Restore(first)
	c.Restore(second)
	told := &fakeRun{}
	c.Attach("c", "b", told)
	want := func(needs record.WaitReason) {
		t.Helper()
		if told.admitted || told.behind != "a" || told.needs != needs {
			t.Fatalf("it was told %+v, and the run before it needs %q", told, needs)
		}
	}
	want(record.WaitPause)
	first.State = record.RunRunning
	c.Committed(first)
	want("")
	first.Waiting = &record.Wait{For: record.WaitApproval, Stage: "s"}
	c.Committed(first)
	want(record.WaitApproval)
	c.Leave("c", "a")
	if !told.admitted {
		t.Errorf("it may begin, and was told %+v", told)
	}
}

// TestNoTakeoverAdmitsRunsThatConflict restores runs with their queue timestamps in every possible order, including ties.
func TestNoTakeoverAdmitsRunsThatConflict(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		n := rapid.IntRange(1, 6).Draw(t, "runs")
		begun := rapid.IntRange(-1, n-1).Draw(t, "the run that had begun")
		kind := rapid.SampledFrom([]record.Concurrency{record.Exclusive, record.Shared})
		c, runs, told := NewCapacity(record.StartClock()), []*record.Run{}, []*fakeRun{}
		for i := range n {
			r := newRun(fmt.Sprint("run-", i), record.RunPending, kind.Draw(t, "concurrency"))
			if i == begun {
				r.State = rapid.SampledFrom([]record.RunState{record.RunRunning, record.RunPaused, record.RunCancelling}).Draw(t, "state")
			}
			r.CreatedTS = base.Add(time.Duration(rapid.IntRange(0, 3).Draw(t, "created")) * time.Second)
			if rapid.Bool().Draw(t, "has queued_ts") {
				queued := base.Add(time.Duration(rapid.IntRange(0, 3).Draw(t, "queued")) * time.Second)
				r.QueuedTS = &queued
			}
			runs, told = append(runs, r), append(told, &fakeRun{})
			c.Restore(r)
		}
		for _, i := range rapid.Permutation(slices.Collect(func(yield func(int) bool) {
			for i := range n {
				if !yield(i) {
					return
				}
			}
		})).Draw(t, "order in which they continue") {
			c.Attach("c", runs[i].ID, told[i])
		}
		ended := map[int]bool{}
		for len(ended) < n {
			admitted := -1
			for i := range runs {
				if ended[i] || !told[i].admitted {
					continue
				}
				admitted = i
				for j := range i {
					if !ended[j] && told[j].admitted && !(runs[i].Concurrency == record.Shared && runs[j].Concurrency == record.Shared) {
						t.Fatalf("%+v and %+v are both admitted", runs[i], runs[j])
					}
				}
			}
			if begun >= 0 && !ended[begun] && !told[begun].admitted {
				t.Fatalf("the run that had begun is queued behind %s", told[begun].behind)
			}
			if admitted < 0 {
				t.Fatalf("nobody is admitted")
			}
			ended[admitted] = true
			c.Leave("c", runs[admitted].ID)
		}
		if len(c.clusters) != 0 {
			t.Fatalf("what is left: %+v", c.clusters)
		}
	})
}

func TestANewRunIsQueuedLastWhateverTheClockSays(t *testing.T) {
	c := NewCapacity(record.StartClock())
	future := record.Now().Add(time.Hour)
	first := newRun("first", record.RunPending, record.Exclusive)
	first.QueuedTS = &future
	c.Restore(first)
	for _, id := range []string{"b", "a"} {
		r := newRun(id, record.RunPending, record.Exclusive)
		if err := c.Enter(r, false); err != nil {
			t.Fatal(err)
		}
		if !r.QueuedTS.After(future) {
			t.Fatalf("%s is queued at %s, not after %s", id, r.QueuedTS, future)
		}
		future = *r.QueuedTS
	}
	a := &fakeRun{}
	c.Attach("c", "a", a)
	if a.behind != "first" {
		t.Errorf("the last run is behind %q", a.behind)
	}
	err := c.Enter(newRun("d", record.RunPending, record.Shared), true)
	if busy, _ := errors.AsType[*record.RejectedError](err); busy == nil || busy.Code != record.CodeClusterBusy || busy.Data["run"] != "first" {
		t.Errorf("want a run that would have to wait refused because of the first; got %v", err)
	}
	if len(c.clusters["c"].places) != 3 {
		t.Errorf("a refused run has a place: %v", c.clusters["c"].places)
	}
}

func TestNodesAreLockedAllOrNone(t *testing.T) {
	c, one, two, three := NewCapacity(record.StartClock()), &fakeRun{}, &fakeRun{}, &fakeRun{}
	if held := lockNodes(c, "one", []string{"a", "b"}, one); held != nil {
		t.Fatalf("held: %v", held)
	}
	if held := lockNodes(c, "two", []string{"b", "x"}, two); held["b"].RunID != "one" || len(held) != 1 {
		t.Fatalf("held: %v", held)
	}
	if held := lockNodes(c, "three", []string{"x"}, three); held["x"].RunID != "two" {
		t.Fatalf("a run has taken a node that an earlier one waits for: %v", held)
	}
	if held := lockNodes(c, "three", []string{"y"}, three); held != nil {
		t.Fatalf("held: %v", held)
	}
	c.Unlock("c", "two", []string{"b"}) // this run does not have the lock
	c.Unlock("c", "one", []string{"b"})
	if !slices.Equal(two.unlocked, []string{"b"}) {
		t.Fatalf("told %v", two.unlocked)
	}
	if held := lockNodes(c, "two", []string{"b", "x"}, two); held != nil {
		t.Fatalf("held: %v", held)
	}
	c.Unlock("c", "two", []string{"b", "x"})
	c.Ended("c", "one")
	if held := lockNodes(c, "two", []string{"a", "b"}, two); !held["a"].Unsettled || len(held) != 1 {
		t.Fatalf("held: %v", held)
	}
	if held := lockNodes(c, "three", []string{"b"}, three); held != nil {
		t.Fatalf("a run that waits for an unsettled action keeps others: %v", held)
	}
	c.Unlock("c", "three", []string{"b", "y"})
	c.RestoreLocks("c", "one", []string{"z"}, nil) // the run no longer has an action on node "a"
	if held := lockNodes(c, "two", []string{"a", "b"}, two); held != nil {
		t.Fatalf("held: %v", held)
	}
	if locked := c.locked("c"); len(locked) != 3 {
		t.Fatalf("locked: %v", locked)
	}
}

// When a run no longer wants some nodes, the later waiters for those nodes are notified. A run that has skipped a node because of
// an unsettled action is notified when that node becomes free.
func TestARunThatWantsOtherNodesKeepsNoOther(t *testing.T) {
	for name, next := range map[string][]string{"and waits again": {"a"}, "and has them": {"z"}} {
		c, one, two, three := NewCapacity(record.StartClock()), &fakeRun{}, &fakeRun{}, &fakeRun{}
		lockNodes(c, "one", []string{"a"}, one)
		lockNodes(c, "two", []string{"a", "x"}, two)
		if held := lockNodes(c, "three", []string{"x"}, three); held["x"].RunID != "two" {
			t.Fatalf("held: %v", held)
		}
		lockNodes(c, "two", next, two)
		if !slices.Contains(three.unlocked, "x") {
			t.Errorf("%s: told %v", name, three.unlocked)
		}
	}
	c, one, two := NewCapacity(record.StartClock()), &fakeRun{}, &fakeRun{}
	lockNodes(c, "one", []string{"a"}, one)
	c.Ended("c", "one") // the run ends with an unsettled action
	lockNodes(c, "two", []string{"a", "x"}, two)
	lockNodes(c, "two", []string{"x"}, two)
	c.Unlock("c", "one", []string{"a"})
	if !slices.Equal(two.unlocked, []string{"a"}) {
		t.Errorf("told %v", two.unlocked)
	}
}

func TestARunThatWaitsNoLongerKeepsNoOther(t *testing.T) {
	for name, stop := range map[string]func(c *Capacity){
		"withdraws":        func(c *Capacity) { c.Withdraw("c", "two") },
		"ends":             func(c *Capacity) { c.Ended("c", "two") },
		"is claimed again": func(c *Capacity) { c.RestoreLocks("c", "two", nil, nil) },
	} {
		c, one, two, three := NewCapacity(record.StartClock()), &fakeRun{}, &fakeRun{}, &fakeRun{}
		lockNodes(c, "one", []string{"a"}, one)
		lockNodes(c, "two", []string{"a", "b"}, two)
		lockNodes(c, "three", []string{"b"}, three)
		stop(c)
		if !slices.Contains(three.unlocked, "b") {
			t.Errorf("%s: told %v", name, three.unlocked)
		}
		if held := lockNodes(c, "three", []string{"b"}, three); held != nil {
			t.Errorf("%s: held %v", name, held)
		}
	}
}

func TestNodesThatOnlyUnsettledActionsHoldAreNamed(t *testing.T) {
	c, one, two := NewCapacity(record.StartClock()), &fakeRun{}, &fakeRun{}
	lockNodes(c, "one", []string{"a"}, one)
	lockNodes(c, "two", []string{"a"}, two)
	c.MarkUnsettled("c", "one", []string{"a"})
	if !slices.Equal(two.unlocked, []string{"a"}) {
		t.Errorf("told %v", two.unlocked)
	}
	if held := lockNodes(c, "two", []string{"a"}, two); !held["a"].Unsettled {
		t.Errorf("held %v", held)
	}
}

// lockNodes locks nodes of cluster c for a run, without a limit.
func lockNodes(c *Capacity, runID string, nodes []string, by run) map[string]reservation.Holder {
	return c.Lock("c", runID, reservation.Request{Nodes: nodes}, by).Holders
}

func TestAFullQueueRefusesOnlyRunsThatWouldWaitInIt(t *testing.T) {
	c := NewCapacity(record.StartClock())
	c.Restore(newRun("running", record.RunRunning, record.Exclusive))
	enter := func(id string, change func(*record.Run)) error {
		r := newRun(id, record.RunPending, record.Exclusive)
		change(r)
		return c.Enter(r, false)
	}
	usual := func(*record.Run) {}
	for i := range MaxQueued {
		if err := enter(fmt.Sprint(i), usual); err != nil {
			t.Fatal(err)
		}
	}
	if refusal, _ := errors.AsType[*record.RejectedError](enter("more", usual)); refusal == nil || refusal.Code != record.CodeQueueFull {
		t.Errorf("want queue_full; got %v", refusal)
	}
	c.Leave("c", "0")
	if err := errors.Join(enter("next", usual), enter("hold", func(r *record.Run) { r.Hold = &record.Hold{} }),
		enter("elsewhere", func(r *record.Run) { r.Cluster = "d" })); err != nil {
		t.Errorf("want a free place, a hold and another cluster accepted; got %v", err)
	}
}
