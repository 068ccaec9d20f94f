package live

import (
	"context"
	"slices"
	"sync"
	"time"
)

// maxUpdates is how many updates a reader may fall behind before it gets a full snapshot instead.
const maxUpdates = 8

// An update with at most smallDelta changes is always sent as a delta instead of a snapshot.
const smallDelta = 64

// Run is the published state of a run, which all its readers share.
type Run struct {
	id      string
	readers int // guarded by Runs.mu
	counted int // this run's share of Runs.nodes; guarded by Runs.mu
	stop    context.CancelFunc
	ended   chan struct{}

	mu       sync.Mutex
	changed  chan struct{} // closed, and replaced, when anything below changes
	number   int64         // the number of the last update, or 0 before the first
	updates  [][]byte      // the most recent updates, oldest first
	snapshot []byte        // the cached snapshot message; nil until a reader needs it
	grid     *Grid
	states   []byte // one byte per node, in the order of r.grid
	batch    []int  // each node's last batch as an index into r.batches, or noBatch
	batches  []Batch
	head     []byte    // the run record, encoded as JSON
	complete time.Time // all changes up to this time have been published
	over     bool
	err      error
}

// Next holds the messages that a reader has not received yet.
type Next struct {
	Text    []byte // encoded messages, or empty if nothing is new; read-only
	Number  int64  // the number of the last update in Text; pass it to Run.After
	Changed <-chan struct{}
	// Over is true if the run has finished and no messages follow Text. Err is set if the updates stopped because of an error.
	Over bool
	Err  error
}

// After returns the messages that follow the update with the given number. A new reader passes 0.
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

// whole returns the snapshot message for the last update.
func (r *Run) whole() []byte {
	if r.snapshot == nil {
		r.snapshot = snapshotMessage(r.head, r.grid.Revision, r.states)
	}
	return r.snapshot
}

// Grid returns the run's nodes and its batches so far. The third result gives each node's last batch as an index into the second
// result, or -1.
func (r *Run) Grid() (grid *Grid, batches []Batch, of []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.grid, r.batches, slices.Clone(r.batch)
}

// Complete returns the time up to which all changes have been published.
func (r *Run) Complete() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.complete
}

// end tells the readers that there will be no more updates. err is nil if the run has finished.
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

// update publishes the changed node states. It also publishes the run if the argument head (the run as JSON) is not nil.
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
	if renewed || len(changes) > max(smallDelta, len(r.states)/8) { // with this many changes, a snapshot is smaller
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
