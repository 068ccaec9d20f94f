package live

import (
	"context"
	"slices"
	"sync"
	"time"
)

// maxUpdates is how many updates a reader may be behind before it gets the whole states.
const maxUpdates = 8

// smallDelta is how many changes are always sent as a delta.
const smallDelta = 64

// Run is a run as its readers are shown it.
type Run struct {
	id      string
	readers int // guarded by Runs, as is counted
	counted int // nodes
	stop    context.CancelFunc
	ended   chan struct{}

	mu       sync.Mutex
	changed  chan struct{} // closed, and replaced, when anything below changes
	number   int64         // of the last update, from 1; 0: nothing is shown yet
	updates  [][]byte      // the last ones, in order
	snapshot []byte        // everything as of the last update; nil until a reader needs it
	grid     *Grid
	states   []byte // of the nodes of grid
	batch    []int  // of each, its last one among batches, or noBatch
	batches  []Batch
	head     []byte    // JSON
	complete time.Time // up to when it is known that nothing is missing
	over     bool
	err      error
}

// Next is what a reader is sent next.
type Next struct {
	Text    []byte // messages; empty: nothing is new. It is not to be changed
	Number  int64  // of the last update that Text brings, for After
	Changed <-chan struct{}
	// Over means that the run has finished and Text was the last; Err that nothing more arrives.
	Over bool
	Err  error
}

// After is what comes after the update with that number; 0: the reader has nothing yet.
func (r *Run) After(number int64) Next {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := Next{Number: r.number, Changed: r.changed, Over: r.over, Err: r.err}
	switch behind := r.number - number; {
	case behind == 0:
	case number == 0 || behind > int64(len(r.updates)):
		next.Text = r.whole()
	case behind == 1:
		next.Text = r.updates[len(r.updates)-1]
	default:
		for _, update := range r.updates[len(r.updates)-int(behind):] {
			next.Text = append(next.Text, update...)
		}
	}
	return next
}

// whole is the snapshot as of the last update.
func (r *Run) whole() []byte {
	if r.snapshot == nil {
		r.snapshot = snapshotMessage(r.head, r.grid.Revision, r.states)
	}
	return r.snapshot
}

// Grid are the nodes whose states are shown, the batches so far and, of each node, the place of its last one among them, or -1.
func (r *Run) Grid() (grid *Grid, batches []Batch, of []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grid, r.batches, slices.Clone(r.batch)
}

// Complete is up to when it is known that nothing is missing in what is shown.
func (r *Run) Complete() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.complete
}

// end tells the readers that nothing more arrives; nil: because the run has finished.
func (r *Run) end(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.over, r.err = err == nil, err
	r.signal()
}

func (r *Run) signal() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// update publishes what has changed of the nodes and, if head is not nil, of the run.
func (r *Run) update(n *nodes, head []byte, complete time.Time) {
	changes, renewed := n.take()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.complete = complete
	if head != nil {
		r.head = head
	}
	if head == nil && len(changes) == 0 && !renewed {
		return
	}
	r.batches = n.batches
	if renewed {
		r.grid, r.states, r.batch = n.grid, make([]byte, len(n.all)), make([]int, len(n.all))
		for at, one := range n.all {
			r.states[at], r.batch[at] = one.state, one.batch
		}
	}
	for _, at := range changes {
		r.states[at], r.batch[at] = n.all[at].state, n.all[at].batch
	}
	r.number++
	r.snapshot = nil
	var text []byte
	if renewed || len(changes) > max(smallDelta, len(r.states)/8) { // then the snapshot is shorter
		text = r.whole()
	} else {
		text = deltaMessage(head, changes, r.states)
	}
	r.updates = append(r.updates, text)
	if len(r.updates) > maxUpdates {
		r.updates = slices.Clone(r.updates[1:])
	}
	r.signal()
}
