// Package live broadcasts the changing node states of a run to many readers.
//
// The package loads a run once, and then follows its events. Events report every change of a node's state (see
// record.EventNodesState), so node records are never read again. Each update is encoded once for all readers, at most four times a
// second. Readers have no queues: a reader that falls behind gets a full snapshot instead of the updates that it missed.
package live

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// Interval is the shortest time between two updates.
	Interval = 250 * time.Millisecond
	// headInterval is how often a run is reread while no events arrive, because some fields of a run change without an event.
	headInterval = 5 * time.Second
	// writesInterval replaces headInterval for a running run that watches writes, because a short pause of writes has no event.
	writesInterval = time.Second
	// retryInterval is the delay before rereading a run after a read that failed or returned stale data.
	retryInterval = 500 * time.Millisecond
	// A head (the run without its nodes) that is larger than largeHead bytes is sent at most once per largeInterval. A head gets
	// that large if the run has thousands of groups.
	largeHead     = 32 << 10
	largeInterval = 2 * time.Second
	// maxNodes limits the total number of nodes in all runs that are being shown.
	maxNodes = 2_000_000
)

// ErrTooMany means that showing another run would exceed the limit on the total number of nodes.
var ErrTooMany = errors.New("the limit of nodes in live views has been reached")

// Config holds the functions that read runs.
type Config struct {
	// Load reads a run and a short form of its node records (see store.Store.RunNodeHeads) when the first reader joins. The nodes
	// must reflect all events with seq <= after, and the run must be at least as recent as the nodes.
	Load func(ctx context.Context, id string) (run record.Run, nodes []record.RunNode, after int64, err error)
	// Run reads a run again.
	Run func(ctx context.Context, id string) (record.Run, error)
	// Follow delivers a run's events with seq > after as they are stored. It must retry while the store is unavailable, and returns
	// nil when ctx ends.
	Follow func(ctx context.Context, id string, after int64, deliver func([]record.Event) error) error
	// Head returns the fields of a run that readers get in addition to the node states.
	Head func(record.Run) any
}

// Runs tracks the runs that currently have readers.
type Runs struct {
	Config

	mu    sync.Mutex // lock this before Run.mu
	runs  map[string]*Run
	nodes int // the total over all runs
}

// Join adds a reader to a run, and waits until the first snapshot is ready. If Join succeeds, the caller must call Leave once.
func (r *Runs) Join(ctx context.Context, id string) (*Run, error) {
	shared := r.join(ctx, id)
	for {
		next := shared.After(0)
		switch {
		case next.Number > 0:
			return shared, nil
		case next.Err != nil:
			r.Leave(shared)
			return nil, next.Err
		}
		select {
		case <-next.Changed:
		case <-ctx.Done():
			r.Leave(shared)
			return nil, ctx.Err()
		}
	}
}

func (r *Runs) join(ctx context.Context, id string) *Run {
	r.mu.Lock()
	defer r.mu.Unlock()
	shared := r.runs[id]
	if shared == nil {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
		shared = &Run{id: id, stop: stop, ended: make(chan struct{}), changed: make(chan struct{})}
		if r.runs == nil {
			r.runs = map[string]*Run{}
		}
		r.runs[id] = shared
		go func() {
			defer close(shared.ended)
			err := r.show(ctx, shared)
			r.forget(shared) // a later reader gets a new Run instead of this finished one
			shared.end(err)
		}()
	}
	shared.readers++
	return shared
}

// Leave removes a reader, and stops following the run if that was its last reader.
func (r *Runs) Leave(shared *Run) {
	r.mu.Lock()
	shared.readers--
	last := shared.readers == 0
	r.mu.Unlock()
	if last {
		r.forget(shared)
		shared.stop()
		<-shared.ended
	}
}

func (r *Runs) forget(shared *Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs[shared.id] == shared {
		delete(r.runs, shared.id)
	}
	r.nodes -= shared.counted
	shared.counted = 0
}

// count adds a run's nodes to the total, and fails if that exceeds maxNodes. The limit does not apply if no other run is being
// shown.
func (r *Runs) count(shared *Run, nodes int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs[shared.id] != shared {
		return context.Canceled // the last reader has left
	}
	if others := r.nodes - shared.counted; others > 0 && others+nodes > maxNodes {
		return ErrTooMany
	}
	r.nodes += nodes - shared.counted
	shared.counted = nodes
	return nil
}
