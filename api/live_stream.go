package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/replicante-io/playbooks/api/live"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// beatInterval is how often a live stream says that it is alive, who leads, and how old its data is.
const beatInterval = 5 * time.Second

// beat is what it says.
type beat struct {
	Term       int64        `json:"term,omitempty"`
	Leader     string       `json:"leader,omitempty"` // its name
	TS         time.Time    `json:"ts"`
	CompleteTS time.Time    `json:"complete_ts"`
	Waiting    *record.Wait `json:"waiting,omitempty"`
}

// liveStream sends a run that is shown live to one client.
type liveStream struct {
	server  *server
	id      string // of the run
	reader  reader
	shown   *live.Run
	w       http.ResponseWriter
	control *http.ResponseController
	number  int64 // of the last update that was sent
	last    beat
	beaten  time.Time // when it was sent: the times in it change with the clock of the machine
}

// serveLive sends a run until it has finished, the client may not see it any more, or ctx ends.
func (s *server) serveLive(ctx context.Context, w http.ResponseWriter, id string, reader reader, shown *live.Run) {
	startStream(w)
	stream := &liveStream{server: s, id: id, reader: reader, shown: shown, w: w, control: http.NewResponseController(w)}
	if err := stream.run(ctx); err != nil && !errors.Is(err, errStreamEnds) && ctx.Err() == nil {
		s.Log.Warn("live stream failed", "run", id, "error", err)
	}
}

func (l *liveStream) run(ctx context.Context) error {
	check := time.NewTicker(storeInterval)
	defer check.Stop()
	for {
		next := l.shown.After(l.number)
		if len(next.Text) > 0 {
			if err := sendStream(l.w, l.control, next.Text); err != nil {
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
			return errors.Join(errStreamEnds, sendStream(l.w, l.control, []byte(streamEnd)))
		}
		select {
		case <-next.Changed:
		case <-check.C:
			if !l.server.mayStay(ctx, l.reader) {
				return errStreamEnds
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendBeat sends a beat where it is time for one, or where there is something new in it.
func (l *liveStream) sendBeat() error {
	now := beat{TS: record.Now(), CompleteTS: record.Time(l.shown.Complete()), Waiting: l.server.streamWait(l.id)}
	if leader, known := l.server.Leader(); known {
		now.Term, now.Leader = leader.Term, leader.Name
	}
	if now.Waiting != nil && now.Waiting.Since.Before(now.CompleteTS) {
		now.CompleteTS = now.Waiting.Since // the leader has it from memory
	}
	if now.Term == l.last.Term && now.Leader == l.last.Leader && (now.Waiting == nil) == (l.last.Waiting == nil) && time.Since(l.beaten) < beatInterval {
		return nil
	}
	l.last, l.beaten = now, time.Now()
	now.Waiting = text.ForWait(now.Waiting)
	data, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return sendStream(l.w, l.control, fmt.Appendf(nil, "event: beat\ndata: %s\n\n", data))
}
