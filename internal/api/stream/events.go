package stream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	heartbeatInterval = 5 * time.Second
	// staleInterval is the delay before rereading a run that appears unfinished although its run.finished event was sent. The read
	// may have been stale.
	staleInterval = 500 * time.Millisecond
	// storeInterval is how often a stream checks whether the store is available, and retries a failed call.
	storeInterval = time.Second
)

// eventStream sends the events of a run to one client.
type eventStream struct {
	streams  *Streams
	id       string // the run's ID
	campaign bool   // true if the run is a campaign
	audience text.Audience
	reader   reader
	sender

	seq      int64            // the seq of the last event that was sent
	last     record.EventType // the type of the last event that was sent
	finished bool             // true if the run may have finished; the run is then reread when e.seq reaches e.end
	end      int64            // the run's seq at the last read
	waiting  *record.Wait     // the last wait that was sent to the client
}

// Events opens a stream of the run's events with seq > after. The caller must have just read the run.
func (s *Streams) Events(ctx context.Context, run *record.Run, after int64) Serve {
	stream := &eventStream{streams: s, id: run.ID, campaign: run.Campaign != nil, audience: text.AudienceOf(run.Playbook.Name),
		reader: readerOf(ctx, view.TargetOf(run)), seq: after, finished: run.State.Final() || run.Seq < after, end: run.Seq}
	return stream.serve
}

// serve sends events, as they are stored, until the run has finished or ctx ends.
func (e *eventStream) serve(ctx context.Context, w http.ResponseWriter) {
	ctx, cancel := context.WithCancel(ctx)
	e.sender = newSender(w)
	events, broken := make(chan []record.Event), make(chan error, 1)
	following := make(chan struct{})
	go func(after int64) {
		defer close(following)
		broken <- e.streams.follow(ctx, e.id, after, events)
	}(e.seq)
	defer func() {
		cancel()
		<-following
	}()
	if err := e.run(ctx, events, broken); err != nil && !errors.Is(err, errStreamEnds) && ctx.Err() == nil {
		e.streams.Log.Warn("event stream failed", "run", e.id, "error", err)
	}
}

// run sends events as they arrive. It returns errStreamEnds at the normal end of the stream.
func (e *eventStream) run(ctx context.Context, events <-chan []record.Event, broken <-chan error) error {
	if err := e.send(": events of run " + e.id + "\n\n"); err != nil {
		return err
	}
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	storeCheck := time.NewTicker(storeInterval)
	defer storeCheck.Stop()
	readRun := time.NewTimer(0)
	defer readRun.Stop()
	if !e.finished || e.seq < e.end {
		readRun.Stop()
	}
	if err := e.sendWaiting(e.streams.Runs.Wait(e.id)); err != nil {
		return err
	}
	for {
		var err error
		select {
		case arrived := <-events:
			err = e.sendEvents(ctx, arrived)
			if e.finished && e.seq >= e.end {
				readRun.Reset(0)
			}
		case <-readRun.C:
			var again time.Duration
			again, err = e.checkFinished(ctx)
			if again > 0 {
				readRun.Reset(again)
			}
		case <-storeCheck.C:
			if !e.streams.mayStay(ctx, e.reader) {
				return errStreamEnds
			}
			err = e.sendWaiting(e.streams.Runs.Wait(e.id))
		case <-heartbeat.C:
			err = e.send(": \n\n")
		case err = <-broken:
			if err == nil {
				return ctx.Err()
			}
		}
		if err != nil {
			return err
		}
	}
}

// checkFinished ends the stream if the run has finished and all its events were sent. Otherwise it returns the delay until the next
// check, or 0 to check again only after more events.
func (e *eventStream) checkFinished(ctx context.Context) (again time.Duration, err error) {
	run, err := e.streams.readAgain(ctx, e.id)
	switch {
	case errors.Is(err, store.ErrNotFound), err == nil && run.State.Final() && e.seq >= run.Seq:
		if err := e.sendWaiting(nil); err != nil {
			return 0, err
		}
		if err := e.send(streamEnd); err != nil {
			return 0, err
		}
		return 0, errStreamEnds
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case view.StoreFailed(err), errors.Is(err, problem.ErrBusy):
		return storeInterval, nil
	case err != nil:
		return 0, fmt.Errorf("read run %s: %w", e.id, err)
	case run.State.Final():
		e.finished, e.end = true, run.Seq // more events are about to arrive
	case e.last == record.EventRunFinished:
		return staleInterval, nil
	default:
		e.finished = false
	}
	return 0, nil
}

// readAgain takes a read slot and rereads a run. It returns problem.ErrBusy if no slot becomes free in time.
func (s *Streams) readAgain(ctx context.Context, id string) (record.Run, error) {
	waiting, cancel := context.WithTimeout(ctx, limit.ReadTimeout)
	defer cancel()
	answer := s.Reads.Take(waiting, nil)
	if answer == nil {
		return record.Run{}, problem.ErrBusy
	}
	defer s.Reads.Leave(answer)
	reading, cancel := context.WithTimeout(ctx, limit.ReadTimeout)
	defer cancel()
	return s.Store.Run(reading, id)
}

// sendEvents sends each event as a message.
func (e *eventStream) sendEvents(ctx context.Context, events []record.Event) error {
	var messages strings.Builder
	for i := range events {
		data, err := json.Marshal(e.audience.ForListedEvent(e.streams.Rights.VisibleEvent(ctx, events[i]), e.campaign))
		if err != nil {
			return err
		}
		fmt.Fprintf(&messages, "id: %d\ndata: %s\n\n", events[i].Seq, data)
		e.seq, e.last = events[i].Seq, events[i].Type
		e.finished = e.finished || e.last == record.EventRunFinished
	}
	return e.send(messages.String())
}

// sendWaiting tells the client when the stream starts or stops waiting for the store. The argument is nil while the store is
// available.
func (e *eventStream) sendWaiting(wait *record.Wait) error {
	if (wait == nil) == (e.waiting == nil) {
		return nil
	}
	e.waiting = wait
	return e.sendJSON("event: waiting\n", map[string]*record.Wait{"waiting": text.ForWait(wait)})
}

// follow sends the run's events with seq > after to the channel as they are stored. It returns nil when ctx ends. It replays older
// events page by page, and holds no read slot while the client receives a page.
func (s *Streams) follow(ctx context.Context, id string, after int64, events chan<- []record.Event) error {
	after, err := s.replay(ctx, id, after, events)
	if err != nil || ctx.Err() != nil {
		return err
	}
	shared := s.followers.join(ctx, s.Store, id, after)
	defer s.followers.leave(id, shared)
	for ctx.Err() == nil {
		arrived, kept, changed, err := shared.after(after)
		switch {
		case len(arrived) > 0:
			if !handOver(ctx, events, arrived) {
				return nil
			}
			after = arrived[len(arrived)-1].Seq
		case err != nil:
			return err
		case !kept: // the client has fallen behind the follower's buffer
			before := after
			if after, err = s.replay(ctx, id, after, events); err != nil {
				return err
			}
			if after == before { // the read from the store was stale
				retry.Sleep(ctx, storeInterval)
			}
		default:
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// replay sends the stored events with seq > after to the channel, and returns the last seq. While the store is unavailable, it
// retries until ctx ends.
func (s *Streams) replay(ctx context.Context, id string, after int64, events chan<- []record.Event) (last int64, err error) {
	for ctx.Err() == nil {
		page, err := s.readReplay(ctx, id, after)
		switch {
		case ctx.Err() != nil:
			return after, nil
		case view.StoreFailed(err):
			retry.Sleep(ctx, storeInterval)
			continue
		case err != nil:
			return after, err
		}
		if len(page) > 0 {
			if !handOver(ctx, events, page) {
				return after, nil
			}
			after = page[len(page)-1].Seq
		}
		if len(page) < streamPage {
			break
		}
	}
	return after, nil
}

// readReplay reads a page of events while holding both a replay slot and a read slot.
func (s *Streams) readReplay(ctx context.Context, id string, after int64) (events []record.Event, err error) {
	if !s.replays.Take(ctx) {
		return nil, ctx.Err()
	}
	defer s.replays.Leave()
	err = s.Reads.Do(ctx, func(ctx context.Context) (err error) {
		events, err = s.Store.Events(ctx, id, after, streamPage)
		return err
	})
	return events, err
}

// handOver sends events to the channel. It returns false if ctx ends first.
func handOver(ctx context.Context, events chan<- []record.Event, arrived []record.Event) bool {
	select {
	case events <- arrived:
		return true
	case <-ctx.Done():
		return false
	}
}

// followers holds one follower per run, which all streams of that run share.
type followers struct {
	mu   sync.Mutex // taken before a follower's mu
	runs map[string]*follower
}

// follower watches the store for a run's events, and buffers the latest of them.
type follower struct {
	streams int // the reference count; guarded by followers.mu
	stop    context.CancelFunc
	ended   chan struct{}

	mu      sync.Mutex
	from    int64          // the buffer f.recent begins after this seq
	recent  []record.Event // in order, without a gap; its items are never changed
	changed chan struct{}  // closed, and replaced, when f.recent or f.err changes
	err     error          // if set, nothing more arrives
}

// join returns the follower of a run. If there is none, it starts a follower for the events with seq > after. The follower outlives
// ctx, so the caller must call leave() once.
func (f *followers) join(ctx context.Context, s store.Store, id string, after int64) *follower {
	f.mu.Lock()
	defer f.mu.Unlock()
	shared := f.runs[id]
	if shared == nil {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
		shared = &follower{stop: stop, ended: make(chan struct{}), from: after, changed: make(chan struct{})}
		if f.runs == nil {
			f.runs = map[string]*follower{}
		}
		f.runs[id] = shared
		go func() {
			defer close(shared.ended)
			shared.fail(followStored(ctx, s, id, after, shared.add))
		}()
	}
	shared.streams++
	return shared
}

// leave stops the follower if no other stream uses it.
func (f *followers) leave(id string, shared *follower) {
	f.mu.Lock()
	shared.streams--
	last := shared.streams == 0
	if last {
		delete(f.runs, id)
	}
	f.mu.Unlock()
	if last {
		shared.stop()
		<-shared.ended
	}
}

// followStored calls add() with a run's events as they are stored, until ctx ends. It retries while the store is unavailable.
func followStored(ctx context.Context, s store.Store, id string, after int64, add func([]record.Event)) error {
	for {
		err := s.Follow(ctx, id, after, func(arrived []record.Event) error {
			add(arrived)
			after = arrived[len(arrived)-1].Seq
			return ctx.Err()
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !errors.Is(err, store.ErrUnavailable) {
			return err
		}
		if !retry.Sleep(ctx, storeInterval) {
			return ctx.Err()
		}
	}
}

func (f *follower) add(arrived []record.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := slices.Concat(f.recent, arrived)
	if surplus := len(all) - streamPage; surplus > 0 {
		f.from = all[surplus-1].Seq
		all = slices.Clone(all[surplus:])
	}
	f.recent = all
	f.signal()
}

func (f *follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.signal()
}

func (f *follower) signal() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// after returns the buffered events after seq, and a channel that is closed when more arrive. The result kept is false if the buffer
// no longer reaches back to seq, in which case the caller must read the store.
func (f *follower) after(seq int64) (events []record.Event, kept bool, changed <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if seq < f.from {
		return nil, false, f.changed, f.err
	}
	at, _ := slices.BinarySearchFunc(f.recent, seq+1, func(event record.Event, seq int64) int { return int(event.Seq - seq) })
	return f.recent[at:], true, f.changed, f.err
}
