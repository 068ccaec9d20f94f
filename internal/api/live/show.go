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

// show is the state of the goroutine that follows one run and publishes its updates.
type show struct {
	*Runs
	shared *Run
	nodes  *nodes

	seq   int64 // the seq of the last event that was applied
	first int64 // nothing is published before this seq, because the loaded nodes may be inconsistent until then

	latest record.Run // the result of the last read
	head   []byte     // s.latest as JSON, in the form that readers get
	shown  []byte     // the last value of s.head that was published
	at     time.Time  // when s.shown was published
	stale  bool       // true if events have arrived since s.latest was read
	behind bool       // true if a retry is due, because the last read failed or was stale, or s.head is still unpublished
	gone   bool       // true if the run has expired from the store

	// mark and markSeq record when the run was read, and its seq at that time. Once all events up to s.markSeq have been applied,
	// the node states are known to be current as of s.mark.
	mark     time.Time
	markSeq  int64
	complete time.Time
}

// show publishes the updates of a run. It returns nil after the last update of a finished run, or an error if ctx ends or a read
// fails.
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
	due := time.NewTimer(s.idleInterval())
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
			due.Reset(s.idleInterval())
			if s.behind {
				due.Reset(retryInterval)
			}
		case err := <-failed:
			if ctx.Err() != nil || errors.Is(err, store.ErrNotFound) { // ErrNotFound means that the run has expired
				return ctx.Err()
			}
			return fmt.Errorf("follow run %s: %w", s.shared.id, err)
		}
	}
}

// idleInterval returns how soon the run is read again if no event arrives.
func (s *show) idleInterval() time.Duration {
	if s.latest.Writes != nil && s.latest.State == record.RunRunning {
		return writesInterval
	}
	return headInterval
}

// finished reports whether the run has finished and its last update has been published.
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
	s.publish() // publish the node states even if the read failed
	return nil
}

// take records the result of reading the run. The second argument is the time at which the read began.
func (s *show) take(run record.Run, read time.Time) (err error) {
	s.latest = run
	if s.mark.IsZero() {
		s.mark, s.markSeq = read, run.Seq
	}
	s.head, err = json.Marshal(s.Head(run))
	return err
}

// publish sends the changes since the last update to the readers.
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
