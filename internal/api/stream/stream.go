// Package stream serves the streaming responses: a run's events, its node states, and the output of its actions. It limits the
// number of open streams, and closes a stream if its caller loses read access.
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
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	maxStreams = 512 // the most streams that may be open at once
	maxReplays = 8   // limits concurrent reads of old events, so that other requests get most of the read slots
	streamPage = 100 // the number of events per read, and the size of a follower's buffer
)

var (
	errManyLive    = problem.Busy("this replicore process has reached its limit of nodes in live views: try again in a moment, or at another one")
	errManyStreams = problem.Busy(fmt.Sprintf(
		"this replicore process has reached its limit of event streams (%d): try again in a moment, or at another one", maxStreams))
)

// Config holds the dependencies of streams.
type Config struct {
	Store  store.Store
	Runs   *view.Runs
	Rights *auth.Rights
	Reads  *limit.Reads
	Leader func() (election.Leader, bool)
	Agents Agents // nil if only stored output is served
	Log    hclog.Logger
}

// Streams opens the streams of one replica, and enforces their limits.
type Streams struct {
	Config
	slots     streamSlots
	replays   limit.Slots
	followers followers
	outputs   outputSlots
	live      live.Runs
}

// New creates the Streams of a replica. The callback head converts a run to the form that live streams send.
func New(config Config, head func(record.Run) any) *Streams {
	s := &Streams{Config: config, replays: make(limit.Slots, maxReplays)}
	s.live.Config = live.Config{Load: s.Runs.Heads, Run: s.readAgain, Head: head,
		Follow: func(ctx context.Context, id string, after int64, deliver func([]record.Event) error) error {
			return followStored(ctx, s.Store, id, after, func(arrived []record.Event) { _ = deliver(arrived) }) // deliver fails only if ctx ends
		}}
	return s
}

// Serve writes a stream until the stream is complete, the client loses read access, or ctx ends. Call it exactly once.
type Serve func(ctx context.Context, w http.ResponseWriter)

// Enter takes a stream slot for the caller. Open the stream with the returned context, and call leave() when the stream ends.
func (s *Streams) Enter(ctx context.Context) (_ context.Context, leave func(), _ *problem.Failure) {
	caller := auth.CallerOf(ctx)
	slot := s.slots.take(string(caller.Kind) + " " + caller.Name)
	if slot == nil {
		return nil, nil, errManyStreams
	}
	return context.WithValue(ctx, slotKey{}, slot), func() { s.slots.leave(slot) }, nil
}

// streamSlots limits the open streams to maxStreams. If all slots are taken, a new stream evicts the oldest stream of the caller
// that has the most. One caller therefore cannot lock the others out.
type streamSlots struct {
	mu    sync.Mutex
	taken int
	of    map[string][]*streamSlot // by caller, the oldest first
}

// streamSlot is the slot of one stream. The stream ends soon after the field lost is set.
type streamSlot struct {
	caller string
	lost   atomic.Bool
}

// take returns a slot, which the caller must release with leave(). It returns nil if all slots are taken and no stream can be
// evicted.
func (s *streamSlots) take(caller string) *streamSlot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken >= maxStreams {
		s.takeFrom(len(s.of[caller]) + 1)
	}
	if s.taken >= maxStreams {
		return nil
	}
	if s.of == nil {
		s.of = map[string][]*streamSlot{}
	}
	slot := &streamSlot{caller: caller}
	s.of[caller] = append(s.of[caller], slot)
	s.taken++
	return slot
}

// takeFrom evicts the oldest stream of the caller with the most streams, if that caller has more than the given number. s.mu must be
// held.
func (s *streamSlots) takeFrom(more int) {
	most := ""
	for caller, slots := range s.of {
		if len(slots) > len(s.of[most]) {
			most = caller
		}
	}
	if len(s.of[most]) > more {
		oldest := s.of[most][0]
		oldest.lost.Store(true)
		s.remove(oldest)
	}
}

func (s *streamSlots) leave(slot *streamSlot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slot.lost.Load() {
		s.remove(slot)
	}
}

// remove releases a slot. s.mu must be held.
func (s *streamSlots) remove(slot *streamSlot) {
	s.taken--
	s.of[slot.caller] = slices.DeleteFunc(s.of[slot.caller], func(p *streamSlot) bool { return p == slot })
	if len(s.of[slot.caller]) == 0 {
		delete(s.of, slot.caller)
	}
}

// reader identifies the caller of a stream.
type reader struct {
	slot   *streamSlot
	target access.Target // the run's cluster and playbook
}

// slotKey is the context key of a stream's slot.
type slotKey struct{}

func readerOf(ctx context.Context, target access.Target) reader {
	slot, _ := ctx.Value(slotKey{}).(*streamSlot)
	return reader{slot, target}
}

// mayStay reports whether a stream may continue: it has not been evicted, and its caller still has read access to the run.
func (s *Streams) mayStay(ctx context.Context, r reader) bool {
	return !r.slot.lost.Load() && s.Rights.StillReads(ctx, r.target)
}

// errStreamEnds means that the stream is complete, or that the client has disconnected.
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

// send writes a string and flushes it.
func (s sender) send(text string) error { return s.write([]byte(text)) }

// sendJSON sends one message whose data is the given value. The argument fields holds the lines that precede the data, such as
// "event: beat\n".
func (s sender) sendJSON(fields string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.send(fields + "data: " + string(data) + "\n\n")
}

// write writes messages and flushes them. An error means that the client has disconnected.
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
