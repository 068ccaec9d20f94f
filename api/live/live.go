// Package live shows the states of all nodes of runs, as they change, to many readers.
//
// A run that is shown is read once, and followed from then on: its events tell each change of a node's state (see record.EventNodesState),
// so that no node record is read again. However many readers there are, what changes is encoded once, at most four times a second, and no
// reader has a queue: one that is behind gets the whole states instead of what it has missed.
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
	// headInterval is how often a run is read of which nothing is heard: some of what its record has is told by no event.
	headInterval = 5 * time.Second
	// retryInterval is how long after a read that failed, or was older than what is known, the run is read again.
	retryInterval = 500 * time.Millisecond
	// largeHead is the size from which what is shown of a run beside its nodes, which may have thousands of groups, is sent only every
	// largeInterval.
	largeHead     = 32 << 10
	largeInterval = 2 * time.Second
	// maxNodes bounds the nodes of all runs that are shown at a time.
	maxNodes = 2_000_000
)

// ErrTooMany means that no further run can be shown now.
var ErrTooMany = errors.New("the runs that are shown live have too many nodes")

// Config is how runs are read.
type Config struct {
	// Load reads a run, and the heads of its nodes (see store.Store.RunNodeHeads), for its first reader. The nodes are at least as new as
	// the event with seq after, and the run is at least as new as they are.
	Load func(ctx context.Context, id string) (run record.Run, nodes []record.RunNode, after int64, err error)
	// Run reads a run again.
	Run func(ctx context.Context, id string) (record.Run, error)
	// Follow hands over a run's events after the one with seq after, as they are stored, until ctx ends (nil). It calls a store that does not
	// answer again.
	Follow func(ctx context.Context, id string, after int64, deliver func([]record.Event) error) error
	// Head is what is shown of a run beside its nodes.
	Head func(record.Run) any
}

// Runs are the runs that are shown.
type Runs struct {
	Config

	mu    sync.Mutex // taken before that of a run
	runs  map[string]*Run
	nodes int // of all of them
}

// Join returns a run as soon as it can be shown. It is followed by one Leave, unless it fails.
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
			r.forget(shared) // who joins from now on gets one that goes on
			shared.end(err)
		}()
	}
	shared.readers++
	return shared
}

// Leave ends what is done for a run if it has no other reader.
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

// count adds the nodes of a run to those of all runs. One run alone may have as many as there are.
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
