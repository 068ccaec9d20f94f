package stream

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// beatInterval is the interval between the heartbeats of a stream.
const beatInterval = 5 * time.Second

// beat is the heartbeat of a live stream. It names the leader, and says how current the stream's data is.
type beat struct {
	Term       int64        `json:"term,omitempty"`
	Leader     string       `json:"leader,omitempty"` // the leader's name
	TS         time.Time    `json:"ts"`
	CompleteTS time.Time    `json:"complete_ts"`
	Waiting    *record.Wait `json:"waiting,omitempty"`
}

// liveStream sends the states of a run's nodes to one client.
type liveStream struct {
	streams *Streams
	id      string // the run's ID
	reader  reader
	shown   *live.Run
	sender
	number int64 // the number of the last update that was sent
	last   beat
	beaten time.Time // when the last beat was sent; unlike last.TS, it uses the monotonic clock
}

// Live opens a stream of a run's node states.
func (s *Streams) Live(ctx context.Context, id string) (Serve, error) {
	target, err := s.Runs.Target(ctx, id)
	if err != nil {
		return nil, problem.NoRun(id, err)
	}
	shown, err := s.Join(ctx, id)
	if err != nil {
		return nil, err
	}
	stream := &liveStream{streams: s, id: id, reader: readerOf(ctx, target), shown: shown}
	return func(ctx context.Context, w http.ResponseWriter) {
		defer s.Leave(shown)
		stream.sender = newSender(w)
		if err := stream.run(ctx); err != nil && !errors.Is(err, errStreamEnds) && ctx.Err() == nil {
			s.Log.Warn("live stream failed", "run", id, "error", err)
		}
	}, nil
}

func (l *liveStream) run(ctx context.Context) error {
	check := time.NewTicker(storeInterval)
	defer check.Stop()
	for {
		next := l.shown.After(l.number)
		if len(next.Text) > 0 {
			if err := l.write(next.Text); err != nil {
				return err
			}
			l.number = next.Number
		}
		if err := l.sendBeat(); err != nil {
			return err
		}
		switch {
		case next.Err != nil:
			return next.Err
		case next.Over:
			return errors.Join(errStreamEnds, l.send(streamEnd))
		}
		select {
		case <-next.Changed:
		case <-check.C:
			if !l.streams.mayStay(ctx, l.reader) {
				return errStreamEnds
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendBeat sends a heartbeat if the interval has passed, or if the leader or the store's availability has changed.
func (l *liveStream) sendBeat() error {
	now := beat{TS: record.Now(), CompleteTS: record.Time(l.shown.Complete()), Waiting: l.streams.Runs.Wait(l.id)}
	if leader, known := l.streams.Leader(); known {
		now.Term, now.Leader = leader.Term, leader.Name
	}
	if now.Waiting != nil && now.Waiting.Since.Before(now.CompleteTS) {
		// Since the wait for the store began, the data has come only from the leader's memory.
		now.CompleteTS = now.Waiting.Since
	}
	if now.Term == l.last.Term && now.Leader == l.last.Leader && (now.Waiting == nil) == (l.last.Waiting == nil) && time.Since(l.beaten) < beatInterval {
		return nil
	}
	l.last, l.beaten = now, time.Now()
	now.Waiting = text.ForWait(now.Waiting)
	return l.sendJSON("event: beat\n", now)
}

// Join returns the live state of a run. If it succeeds, call Leave once afterwards.
func (s *Streams) Join(ctx context.Context, id string) (*live.Run, error) {
	shown, err := s.live.Join(ctx, id)
	if errors.Is(err, live.ErrTooMany) {
		return nil, errManyLive
	}
	return shown, problem.NoRun(id, err)
}

// Leave releases a run that Join has returned.
func (s *Streams) Leave(shown *live.Run) { s.live.Leave(shown) }
