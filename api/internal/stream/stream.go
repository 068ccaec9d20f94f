// Package stream sends the answers that last: the events of a run, the states of its nodes, and the output of its actions.
// It bounds how many are open, and ends a stream when its caller loses the right to read it.
package stream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/auth"
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/api/live"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	maxStreams = 512 // streams that are open
	maxReplays = 8   // streams that read stored events at a time; most places for reads stay free for others
	streamPage = 100 // events that a stream reads at a time, and that a follower keeps
)

var (
	errManyLive    = problem.Busy("this replica shows live runs of as many nodes as it may: try again in a moment, or at another replica")
	errManyStreams = problem.Busy(fmt.Sprintf(
		"this replica sends as many event streams as it may (%d): try again in a moment, or at another replica", maxStreams))
)

// Config is what streams work with.
type Config struct {
	Store  store.Store
	Runs   *view.Runs
	Rights *auth.Rights
	Reads  *limit.Reads
	Leader func() (election.Leader, bool)
	Agents Agents // nil if only stored output is served
	Log    hclog.Logger
}

// Streams opens and bounds the streams of one replica.
type Streams struct {
	Config
	places    streamPlaces
	replays   limit.Places
	followers followers
	outputs   outputPlaces
	live      live.Runs
}

// New returns the streams of a replica. head returns a run as live streams send it.
func New(config Config, head func(record.Run) any) *Streams {
	s := &Streams{Config: config, replays: make(limit.Places, maxReplays)}
	s.live.Config = live.Config{Load: s.Runs.Heads, Run: s.readAgain, Head: head,
		Follow: func(ctx context.Context, id string, after int64, deliver func([]record.Event) error) error {
			return followStored(ctx, s.Store, id, after, func(arrived []record.Event) { _ = deliver(arrived) }) // it fails when ctx ends
		}}
	return s
}

// Serve sends a stream until it is complete, its caller may no longer read it, or ctx ends. Call it exactly once.
type Serve func(ctx context.Context, w http.ResponseWriter)

// Enter takes a place for a stream of the caller. Open the stream with the context that it returns, and call leave at its end.
func (s *Streams) Enter(ctx context.Context) (_ context.Context, leave func(), _ *problem.Failure) {
	caller := auth.CallerOf(ctx)
	place := s.places.take(string(caller.Kind) + " " + caller.Name)
	if place == nil {
		return nil, nil, errManyStreams
	}
	return context.WithValue(ctx, placeKey{}, place), func() { s.places.leave(place) }, nil
}

// streamPlaces bounds the open streams to maxStreams. When all places are taken, the caller with the most loses its oldest to a caller with
// fewer. So nobody can take them all.
type streamPlaces struct {
	mu    sync.Mutex
	taken int
	of    map[string][]*streamPlace // by caller, the oldest first
}

// streamPlace is the place of one stream. The stream ends soon after it loses its place.
type streamPlace struct {
	caller string
	lost   atomic.Bool
}

// take returns nil if all places are taken and no other caller has enough to lose one. Otherwise call leave once afterwards.
func (s *streamPlaces) take(caller string) *streamPlace {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken >= maxStreams {
		s.takeFrom(len(s.of[caller]) + 1)
	}
	if s.taken >= maxStreams {
		return nil
	}
	if s.of == nil {
		s.of = map[string][]*streamPlace{}
	}
	place := &streamPlace{caller: caller}
	s.of[caller] = append(s.of[caller], place)
	s.taken++
	return place
}

// takeFrom takes a place from the caller who has the most, if that caller has more than the given number. The lock must be held.
func (s *streamPlaces) takeFrom(more int) {
	most := ""
	for caller, places := range s.of {
		if len(places) > len(s.of[most]) {
			most = caller
		}
	}
	if len(s.of[most]) > more {
		oldest := s.of[most][0]
		oldest.lost.Store(true)
		s.remove(oldest)
	}
}

func (s *streamPlaces) leave(place *streamPlace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !place.lost.Load() {
		s.remove(place)
	}
}

// remove frees a place. The lock must be held.
func (s *streamPlaces) remove(place *streamPlace) {
	s.taken--
	s.of[place.caller] = slices.DeleteFunc(s.of[place.caller], func(p *streamPlace) bool { return p == place })
	if len(s.of[place.caller]) == 0 {
		delete(s.of, place.caller)
	}
}

// reader identifies the caller of a stream.
type reader struct {
	place  *streamPlace
	target access.Target // what the run is about
}

// placeKey holds the place of a stream in the context of its operation.
type placeKey struct{}

func readerOf(ctx context.Context, target access.Target) reader {
	place, _ := ctx.Value(placeKey{}).(*streamPlace)
	return reader{place, target}
}

// mayStay reports whether a stream may go on: it still has its place, and its caller may still read about the run.
func (s *Streams) mayStay(ctx context.Context, r reader) bool {
	return !r.place.lost.Load() && s.Rights.StillReads(ctx, r.target)
}

// errStreamEnds means that nothing more can be sent: the stream is complete, or the client has gone.
var errStreamEnds = errors.New("the stream has ended")

// streamEnd is the last message of a stream that is complete.
const streamEnd = "event: end\ndata: {}\n\n"

// sender sends server-sent events (WHATWG HTML, section 9.2) to one client.
type sender struct{ w http.ResponseWriter }

// newSender sets the headers of a stream.
func newSender(w http.ResponseWriter) sender {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	return sender{w}
}

// send is write for a string.
func (s sender) send(text string) error { return s.write([]byte(text)) }

// sendJSON sends one message. fields are its lines before the data.
func (s sender) sendJSON(fields string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.send(fields + "data: " + string(data) + "\n\n")
}

// write sends messages at once. An error means that the client has gone.
func (s sender) write(text []byte) error {
	_, err := s.w.Write(text)
	if err == nil {
		err = http.NewResponseController(s.w).Flush()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errStreamEnds, err)
	}
	return nil
}
