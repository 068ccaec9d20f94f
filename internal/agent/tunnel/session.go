package tunnel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// session is the agent's side of one tunnel. A membership.Remote uses it as its connection to the relay.
type session struct {
	dialer *Dialer
	url    string
	conn   *transport.Upgraded
	trust  transport.Trust

	opened     chan struct{}     // closed when the replica has asked the agent to register
	announced  chan announcement // holds the latest announcement
	registered context.Context   // ends with the registration
	unregister context.CancelCauseFunc
	dismissed  atomic.Bool // true if the relay has answered with a problem, or does not answer
	answers    *io.PipeReader
	answering  *io.PipeWriter

	mu    sync.Mutex          // held while a line is written
	asked bool                // whether the replica has asked the agent to register
	lines http.ResponseWriter // nil unless the registration is open
}

func newSession(d *Dialer, url string, conn *transport.Upgraded) *session {
	s := &session{dialer: d, url: url, conn: conn, trust: d.config.TLS.TrustServer(conn),
		opened: make(chan struct{}), announced: make(chan announcement, 1)}
	s.registered, s.unregister = context.WithCancelCause(d.life)
	s.answers, s.answering = io.Pipe()
	s.dismissed.Store(true)
	return s
}

// serve handles the replica's requests until the registration ends. If the agent has moved to another replica, serve keeps
// handling requests for drainTime.
func (s *session) serve() {
	transport.ServeReversed(s.conn, s, s.dialer.config.MaxBody)
	select {
	case <-s.conn.Closed():
	case <-s.registered.Done():
	}
	s.finish(s.ended())
	if errors.Is(context.Cause(s.registered), membership.ErrMoved) {
		select {
		case <-time.After(drainTime):
		case <-s.conn.Closed():
		case <-s.dialer.life.Done():
		}
	}
	_ = s.conn.Close()
}

func (s *session) ended() error {
	return fmt.Errorf("the connection to the replicore process has ended (%s)", s.url)
}

// finish ends the registration. If it is called more than once, the first reason is kept.
func (s *session) finish(reason error) {
	s.unregister(reason)
	_ = s.answering.CloseWithError(context.Cause(s.registered))
}

func (s *session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.trust.Check(); err != nil {
		s.finish(err)
		panic(http.ErrAbortHandler)
	}
	switch r.URL.Path {
	case pathRegistration:
		s.serveRegistration(w, r)
	case pathAnswers:
		s.takeAnswers(r.Body)
	case pathReplicas:
		s.takeAnnouncement(w, r)
	case pathSecond:
		s.dialer.dialSecond(w, r, s.url)
	default:
		s.dialer.config.Handler.ServeHTTP(w, r)
	}
}

func (s *session) serveRegistration(w http.ResponseWriter, r *http.Request) {
	if !s.takeAnnouncement(w, r) {
		return
	}
	s.mu.Lock()
	again := s.asked
	if !again {
		_ = http.NewResponseController(w).Flush() // a failure ends the request's context
		s.asked, s.lines = true, w
	}
	s.mu.Unlock()
	if again {
		http.Error(w, "a tunnel has one registration", http.StatusConflict)
		return
	}
	close(s.opened)
	select {
	case <-r.Context().Done():
		s.finish(s.ended())
	case <-s.registered.Done():
	}
	s.mu.Lock()
	s.lines = nil
	s.mu.Unlock()
}

// takeAnswers makes the relay's lines available to Read.
func (s *session) takeAnswers(body io.Reader) {
	lines, err := io.ReadAll(body)
	if err != nil {
		return
	}
	s.dismissed.Store(!membership.Accepts(lines))
	_, _ = s.answering.Write(lines) // fails once the registration has ended
}

func (s *session) takeAnnouncement(w http.ResponseWriter, r *http.Request) bool {
	var a announcement
	if err := json.NewDecoder(r.Body).Decode(&a); err != nil {
		http.Error(w, "the announcement is not valid: "+err.Error(), http.StatusBadRequest)
		return false
	}
	for {
		select {
		case s.announced <- a:
			return true
		case <-s.announced:
		}
	}
}

// Read reads the relay's lines.
func (s *session) Read(p []byte) (int, error) { return s.answers.Read(p) }

// Write sends lines to the relay.
func (s *session) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lines == nil {
		return 0, context.Cause(s.registered)
	}
	n, err := s.lines.Write(p)
	return n, errors.Join(err, http.NewResponseController(s.lines).Flush())
}

// Close ends the registration, and with it the tunnel. A membership.Remote closes a live session if the replica is silent.
func (s *session) Close() error {
	if s.registered.Err() == nil {
		s.dismissed.Store(true)
	}
	s.finish(fmt.Errorf("the replicore process %s no longer answers", s.url))
	return nil
}

// NetConn returns the connection of the tunnel, like tls.Conn.NetConn.
func (s *session) NetConn() net.Conn { return s.conn }
