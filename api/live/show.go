package live

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// show is one run being shown.
type show struct {
	*Runs
	shared *Run
	nodes  *nodes

	seq   int64 // of the last event that was taken in
	first int64 // the seq from which on the nodes are of one moment: nothing is shown before

	latest record.Run // as last read
	head   []byte     // of it, JSON
	shown  []byte     // the head that was published last
	at     time.Time  // when it was
	stale  bool       // there were events since it was read
	behind bool       // it is older than they are, or could not be read: it is read again in a moment
	gone   bool       // it has expired

	// mark is a time at which the run was read, whose last event had the seq markSeq then. When all events up to there were taken in, the
	// nodes are complete as of that time.
	mark     time.Time
	markSeq  int64
	complete time.Time
}

// show publishes the updates of a run until it has finished and everything is published (nil), ctx ends, or something fails.
func (r *Runs) show(ctx context.Context, shared *Run) error {
	started := time.Now()
	latest, heads, after, err := r.Load(ctx, shared.id)
	if err != nil {
		return err
	}
	if err := r.count(shared, len(heads)); err != nil {
		return err
	}
	s := &show{Runs: r, shared: shared, nodes: newNodes(heads), seq: after, first: latest.Seq}
	if err := s.take(latest, started); err != nil {
		return err
	}
	s.publish()
	if s.finished() {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	events, failed := make(chan []record.Event), make(chan error, 1)
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		failed <- r.Follow(ctx, shared.id, after, func(arrived []record.Event) error {
			select {
			case events <- arrived:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	defer func() {
		cancel()
		<-followed
	}()
	return s.loop(ctx, events, failed)
}

func (s *show) loop(ctx context.Context, events <-chan []record.Event, failed <-chan error) error {
	last := time.Now() // when the last update was made
	due := time.NewTimer(headInterval)
	defer due.Stop()
	for {
		select {
		case arrived := <-events:
			for i := range arrived {
				s.nodes.apply(&arrived[i])
			}
			s.seq = arrived[len(arrived)-1].Seq
			if !s.stale {
				s.stale = true
				due.Reset(max(0, Interval-time.Since(last)))
			}
		case <-due.C:
			last = time.Now()
			if err := s.update(ctx); err != nil || s.finished() {
				return err
			}
			due.Reset(headInterval)
			if s.behind {
				due.Reset(retryInterval)
			}
		case err := <-failed:
			if ctx.Err() != nil || errors.Is(err, store.ErrNotFound) { // it has expired
				return ctx.Err()
			}
			return fmt.Errorf("follow run %s: %w", s.shared.id, err)
		}
	}
}

// finished reports whether the run has finished, and all of it is published.
func (s *show) finished() bool {
	return s.gone || s.latest.State.Final() && s.seq >= s.latest.Seq && !s.stale && !s.behind
}

// update reads the run and publishes what has changed.
func (s *show) update(ctx context.Context) error {
	started := time.Now()
	run, err := s.Run(ctx, s.shared.id)
	s.stale, s.behind, s.gone = false, err != nil || run.Seq < s.seq, errors.Is(err, store.ErrNotFound)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !s.behind {
		if err := s.take(run, started); err != nil {
			return err
		}
	}
	s.publish() // the nodes at least
	return nil
}

// take takes in the run as it was read.
func (s *show) take(run record.Run, read time.Time) (err error) {
	s.latest = run
	if s.mark.IsZero() {
		s.mark, s.markSeq = read, run.Seq
	}
	s.head, err = json.Marshal(s.Head(run))
	return err
}

// publish shows what has changed.
func (s *show) publish() {
	if s.seq < s.first {
		return
	}
	if !s.mark.IsZero() && s.seq >= s.markSeq {
		s.complete, s.mark = s.mark, time.Time{}
	}
	head := s.head
	switch {
	case bytes.Equal(head, s.shown):
		head = nil
	case len(head) > largeHead && time.Since(s.at) < largeInterval:
		head, s.behind = nil, true
	default:
		s.shown, s.at = head, time.Now()
	}
	s.shared.update(s.nodes, head, s.complete)
}
