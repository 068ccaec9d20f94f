package live_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/record"
)

// source is a fake run that the test can change. It counts how often it is read.
type source struct {
	mu      sync.Mutex
	run     record.Run
	nodes   map[string]record.NodeState
	events  []record.Event
	changed chan struct{}

	loads, reads int
}

func newSource(names ...string) *source {
	s := &source{run: record.Run{ID: "r", State: record.RunRunning, Seq: 1}, nodes: map[string]record.NodeState{}, changed: make(chan struct{}),
		events: []record.Event{{Seq: 1, Type: record.EventRunCreated}}}
	for _, name := range names {
		s.nodes[name] = record.NodePending
	}
	return s
}

// set changes the state of the run and of the named nodes, with a single event.
func (s *source) set(state record.NodeState, run record.RunState, names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]any, len(names))
	for i, name := range names {
		s.nodes[name], list[i] = state, name
	}
	s.run.Seq++
	s.run.State = run
	s.events = append(s.events, record.Event{Seq: s.run.Seq, Type: record.EventNodesState, Stage: "restart",
		Data: record.Document{"state": string(state), "nodes": list, "batch": s.run.Seq}})
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *source) runs() *live.Runs {
	return &live.Runs{Config: live.Config{
		Load: func(context.Context, string) (record.Run, []record.RunNode, int64, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.loads++
			heads := []record.RunNode{}
			for name, state := range s.nodes {
				heads = append(heads, record.RunNode{Node: name, State: state})
			}
			return s.run, heads, s.run.Seq, nil
		},
		Run: func(context.Context, string) (record.Run, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.reads++
			return s.run, nil
		},
		Follow: func(ctx context.Context, _ string, after int64, deliver func([]record.Event) error) error {
			for {
				s.mu.Lock()
				arrived, changed := s.events[after:], s.changed
				s.mu.Unlock()
				if len(arrived) > 0 {
					if err := deliver(arrived); err != nil {
						return err
					}
					after = arrived[len(arrived)-1].Seq
					continue
				}
				select {
				case <-changed:
				case <-ctx.Done():
					return nil
				}
			}
		},
		Head: func(run record.Run) any { return map[string]any{"seq": run.Seq, "state": run.State} },
	}}
}

// reader rebuilds a run's state from the messages that it receives.
type reader struct {
	t                 *testing.T
	run               *live.Run
	number            int64
	states            []byte
	head              struct{ Seq int64 }
	snapshots, deltas int
	bytes             int
}

func join(t *testing.T, runs *live.Runs) *reader {
	t.Helper()
	run, err := runs.Join(t.Context(), "r")
	if err != nil {
		t.Fatal(err)
	}
	return &reader{t: t, run: run}
}

// read applies the new messages.
func (r *reader) read() live.Next {
	r.t.Helper()
	next := r.run.After(r.number)
	r.number, r.bytes = next.Number, r.bytes+len(next.Text)
	for message := range strings.SplitSeq(strings.TrimSuffix(string(next.Text), "\n\n"), "\n\n") {
		if message == "" {
			continue
		}
		event, data, _ := strings.Cut(message, "\ndata: ")
		var content struct {
			Run     json.RawMessage
			States  string
			Changes [][2]int
		}
		if err := json.Unmarshal([]byte(data), &content); err != nil {
			r.t.Fatalf("%q: %v", message, err)
		}
		if len(content.Run) > 0 {
			if err := json.Unmarshal(content.Run, &r.head); err != nil {
				r.t.Fatal(err)
			}
		}
		if event == "event: snapshot" {
			r.snapshots++
			r.states, _ = base64.StdEncoding.DecodeString(content.States)
			continue
		}
		r.deltas++
		for _, change := range content.Changes {
			r.states[change[0]] = byte(change[1])
		}
	}
	return next
}

// check compares the reader's node states with the source.
func (r *reader) check(s *source) {
	r.t.Helper()
	grid, _, _ := r.run.Grid()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(grid.Nodes) != len(s.nodes) || len(r.states) != len(s.nodes) {
		r.t.Fatalf("%d names, %d states of %d nodes", len(grid.Nodes), len(r.states), len(s.nodes))
	}
	for i, name := range grid.Nodes {
		if got := live.States[r.states[i]].State; got != s.nodes[name] {
			r.t.Fatalf("%s is %s, shown as %s", name, s.nodes[name], got)
		}
	}
}

func names(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprint("node-", i+1)
	}
	return names
}

// This test changes 5,000 of 50,000 nodes per second, with one event per node.
func TestTheCostOfManyNodesIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds, nodes = 10, 50_000
		all := names(nodes)
		s := newSource(all...)
		runs := s.runs()
		fast, slow := join(t, runs), join(t, runs)
		defer runs.Leave(fast.run)
		defer runs.Leave(slow.run)
		fast.read()
		slow.read()
		for i := range seconds * 5000 {
			s.set(record.NodeRunning, record.RunRunning, all[i*7%nodes])
			if time.Sleep(200 * time.Microsecond); i%50 == 0 {
				fast.read()
			}
		}
		time.Sleep(time.Second)
		fast.read()
		slow.read()
		fast.check(s)
		slow.check(s)
		updates := fast.snapshots + fast.deltas
		t.Logf("%d updates, %d bytes a second for each reader, %d loads and %d reads of the run", updates, fast.bytes/seconds, s.loads, s.reads)
		if updates > seconds*4+6 || updates < seconds*3 || fast.snapshots != 1 || fast.bytes > 1_000_000 {
			t.Errorf("%d snapshots and %d deltas with %d bytes", fast.snapshots, fast.deltas, fast.bytes)
		}
		if slow.snapshots != 2 || slow.deltas != 0 {
			t.Errorf("a reader that was away got %d snapshots and %d deltas", slow.snapshots, slow.deltas)
		}
		if s.loads != 1 || s.reads > seconds*4+6 {
			t.Errorf("the nodes were read %d times, the run %d times", s.loads, s.reads)
		}
	})
}

func TestManyChangesAreSentAsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := names(1000)
		s := newSource(all...)
		runs := s.runs()
		r := join(t, runs)
		defer runs.Leave(r.run)
		r.read()
		s.set(record.NodeRunning, record.RunRunning, all[:125]...)
		time.Sleep(time.Second)
		if r.read(); r.snapshots != 1 || r.deltas != 1 {
			t.Errorf("an eighth: %d snapshots, %d deltas", r.snapshots, r.deltas)
		}
		s.set(record.NodeDone, record.RunRunning, all[:126]...)
		time.Sleep(time.Second)
		if r.read(); r.snapshots != 2 || r.deltas != 1 {
			t.Errorf("more: %d snapshots, %d deltas", r.snapshots, r.deltas)
		}
		r.check(s)
	})
}

func TestANodeThatAppearsMakesAnotherGrid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource("node-1", "node-2", "node-10")
		runs := s.runs()
		r := join(t, runs)
		defer runs.Leave(r.run)
		r.read()
		before, _, of := r.run.Grid()
		if fmt.Sprint(of) != "[-1 -1 -1]" {
			t.Errorf("batches %v", of)
		}
		s.set(record.NodeRunning, record.RunRunning, "node-10")
		s.set(record.NodeAdded, record.RunRunning, "node-3")
		time.Sleep(time.Second)
		r.read()
		r.check(s)
		after, batches, of := r.run.Grid()
		if before.Revision == after.Revision || strings.Join(after.Nodes, " ") != "node-1 node-2 node-3 node-10" || r.snapshots != 2 {
			t.Errorf("%+v, then %+v; %d snapshots", before, after, r.snapshots)
		}
		if len(batches) != 2 || fmt.Sprint(of) != "[-1 -1 1 0]" || batches[0] != (live.Batch{Stage: "restart", Pass: record.PassMain, PassNumber: 1, Batch: 2}) {
			t.Errorf("batches %+v of %v", batches, of)
		}
		elsewhere := newSource("node-10", "node-3", "node-2", "node-1").runs()
		other := join(t, elsewhere)
		defer elsewhere.Leave(other.run)
		if grid, _, _ := other.run.Grid(); grid.Revision != after.Revision {
			t.Error("the same nodes have another revision elsewhere")
		}
	})
}

func TestARunThatHasEndedIsShownToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource("node-1", "node-2")
		runs := s.runs()
		r := join(t, runs)
		r.read()
		s.set(record.NodeDone, record.RunRunning, "node-1")
		s.set(record.NodeFailed, record.RunFailed, "node-2")
		time.Sleep(time.Second)
		if next := r.read(); !next.Over || next.Err != nil || r.head.Seq != 3 {
			t.Errorf("%+v at seq %d", next, r.head.Seq)
		}
		r.check(s)
		s.set(record.NodePending, record.RunRunning, "node-2") // a retry
		again := join(t, runs)
		if again.read().Over || again.run == r.run {
			t.Error("a run that continues is shown as one that has ended")
		}
		again.check(s)
		runs.Leave(again.run)
		runs.Leave(r.run)
	})
}

func TestARunThatCannotBeReadIsNotShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource("node-1")
		runs := s.runs()
		broken := errors.New("broken")
		runs.Load = func(context.Context, string) (record.Run, []record.RunNode, int64, error) {
			return record.Run{}, nil, 0, broken
		}
		if _, err := runs.Join(t.Context(), "r"); !errors.Is(err, broken) {
			t.Errorf("want the error of the store; got %v", err)
		}
	})
}

func TestALargeHeadIsSentLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(names(10)...)
		runs := s.runs()
		runs.Head = func(run record.Run) any {
			return map[string]any{"seq": run.Seq, "groups": strings.Repeat("x", 40<<10)}
		}
		r := join(t, runs)
		defer runs.Leave(r.run)
		r.read()
		for i := range 100 {
			s.set(record.NodeRunning, record.RunRunning, names(10)[i%10])
			time.Sleep(100 * time.Millisecond)
			r.read()
		}
		if r.bytes > 7*41<<10 {
			t.Errorf("%d bytes in 10 seconds", r.bytes)
		}
		s.set(record.NodeDone, record.RunDone, "node-1")
		time.Sleep(3 * time.Second)
		if next := r.read(); !next.Over || r.head.Seq != 102 {
			t.Errorf("the end: %v at seq %d", next.Over, r.head.Seq)
		}
		r.check(s)
	})
}
