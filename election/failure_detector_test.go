package election_test

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// logText captures log output.
type logText struct {
	mu   sync.Mutex // no other lock is taken while mu is held
	text bytes.Buffer
}

func (l *logText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

// declarations counts how often a peer was declared dead.
func (l *logText) declarations() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), "a replicore process ahead in the election queue has died")
}

// port is a candidate's presence server, which a test can close and reopen.
type port struct {
	t        testing.TB
	address  string
	asked    atomic.Int32 // presence calls that arrived
	answered atomic.Int32 // presence calls whose answer was sent, and is held open

	mu      sync.Mutex // no other lock is taken while mu is held
	server  *http.Server
	handler http.HandlerFunc
	dropped chan struct{} // closing it ends the open responses
}

// newPort starts a presence server for the given instance.
func newPort(t testing.TB, instance string) *port {
	p := &port{t: t, address: porttest.Unused(t), dropped: make(chan struct{})}
	t.Cleanup(p.close)
	p.open(election.Presence(instance).ServeHTTP)
	return p
}

func (p *port) url() string { return "http://" + p.address }

func (p *port) open(handler http.HandlerFunc) {
	p.t.Helper()
	listener, err := net.Listen("tcp", p.address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.address = listener.Addr().String()
	server := &http.Server{ReadHeaderTimeout: waitTimeout, Handler: http.HandlerFunc(p.answer)}
	p.mu.Lock()
	p.handler, p.server = handler, server
	p.mu.Unlock()
	go func() { _ = server.Serve(listener) }() // serves until the port is closed
}

func (p *port) answer(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	p.mu.Lock()
	handler, dropped := p.handler, p.dropped
	p.mu.Unlock()
	go func() {
		select {
		case <-dropped:
			cancel()
		case <-ctx.Done():
		}
	}()
	if r.URL.Path == election.PresencePath {
		p.asked.Add(1)
	}
	handler(&countingWriter{ResponseWriter: w, port: p}, r.WithContext(ctx))
}

// countingWriter counts an answer once it has been sent.
type countingWriter struct {
	http.ResponseWriter
	port *port
	sent bool
}

func (w *countingWriter) FlushError() error {
	err := http.NewResponseController(w.ResponseWriter).Flush()
	if !w.sent {
		w.port.answered.Add(1)
	}
	w.sent = true
	return err
}

// drop ends the open responses, and switches to a new handler. The port stays open.
func (p *port) drop(handler http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.handler = handler
	close(p.dropped)
	p.dropped = make(chan struct{})
}

// close refuses connections and ends those that are open, as the death of a process does.
func (p *port) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.server.Close()
}

// held waits until a total of n presence calls have been answered.
func (p *port) held(n int32) {
	p.t.Helper()
	wait.Until(p.t, "presence calls are held open", func() bool { return p.answered.Load() >= n })
}

// reachable starts a candidate whose port answers.
func (e *elections) reachable(name string, ttl time.Duration) (*candidate, *port) {
	p := newPort(e.t, name+"-1")
	return e.advertising(name, p.url(), ttl, nil), p
}

// die simulates kill -9. The candidate's port and connections close, and it does not release its lease.
func (c *candidate) die(p *port) {
	c.link.Cut()
	p.close()
}

// stays asserts that the leader keeps leading for as long as it would take to detect its death.
func (l *leading) stays(t *testing.T) {
	t.Helper()
	select {
	case <-l.ctx.Done():
		t.Fatalf("%s lost the leadership: %v", l.by.name, context.Cause(l.ctx))
	case <-time.After(observed):
	}
}

func leaderDies(t *testing.T, e *elections) {
	one, port := e.reachable("one", longLease)
	e.winner()
	e.candidate("two", longLease, nil)
	e.queued(2)
	port.held(1)
	one.die(port)
	e.wins("two")
}

// leaderRestarts starts a new process on the leader's port before any peer sees a refused connection.
func leaderRestarts(t *testing.T, e *elections) {
	one, port := e.reachable("one", longLease)
	e.winner()
	e.candidate("two", longLease, nil)
	e.queued(2)
	port.held(1)
	one.die(port)
	port.open(election.Presence("one-2").ServeHTTP)
	e.wins("two")
}

func candidateDies(t *testing.T, e *elections) {
	one, first := e.reachable("one", longLease)
	leader := e.winner()
	two, second := e.reachable("two", longLease)
	e.queued(2)
	first.held(1)
	e.candidate("three", longLease, nil)
	keys := e.queued(3)
	first.held(2)
	second.held(1)

	two.die(second)
	left := e.queued(2)
	if want := []string{keys[0], keys[2]}; !slices.Equal(left, want) || leader.ctx.Err() != nil {
		t.Errorf("left of %v is %v; the leader: %v", keys, left, leader.ctx.Err())
	}
	one.die(first)
	e.wins("three")
}

func bothDie(t *testing.T, e *elections) {
	one, first := e.reachable("one", longLease)
	e.winner()
	two, second := e.reachable("two", longLease)
	e.queued(2)
	e.candidate("three", longLease, nil)
	e.queued(3)
	first.held(2)
	second.held(1)
	two.die(second)
	one.die(first)
	e.wins("three")
}

func falseAlarm(t *testing.T, e *elections) {
	one, port := e.reachable("one", longLease)
	first := e.winner()
	two := e.candidate("two", longLease, nil)
	e.queued(2)
	port.held(1)
	port.close() // candidate "one" is alive and still reaches etcd
	first.ends(t)
	second := e.wins("two")
	e.queued(2) // candidate "one" campaigns again
	second.stays(t)

	// Candidate "one" leads again and loses its port again. It must not be declared dead a second time.
	port.open(election.Presence("one-1").ServeHTTP)
	asked := port.asked.Load()
	second.end <- nil
	third := e.wins("one")
	e.queued(2)
	third.stays(t)
	port.close()
	third.stays(t)
	if n := port.asked.Load() - asked; n != 0 {
		t.Errorf("an instance that was declared dead was called %d more times", n)
	}
	if n := two.log.declarations() + one.log.declarations(); n != 1 {
		t.Errorf("candidates were declared dead %d times", n)
	}
}

func leaderHangs(t *testing.T, e *elections) {
	one, port := e.reachable("one", shortLease)
	first := e.winner()
	two := e.candidate("two", shortLease, nil)
	e.queued(2)
	port.held(1)
	port.drop(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	wait.Until(t, "it is called again", func() bool { return port.asked.Load() > 1 })
	first.stays(t)
	one.link.Cut() // the whole process hangs
	e.wins("two")
	if n := two.log.declarations(); n != 0 {
		t.Errorf("it was declared dead %d times", n)
	}
}

// leaderVanishes tests a silent leader in two phases. First the leader sends no pulses but still renews its lease, so it must stay
// the leader. Then it also loses etcd, as after a power loss, and the other replica must declare it dead before the lease expires.
func leaderVanishes(t *testing.T, e *elections) {
	ttl := shortLease + 2*time.Second
	port := newPort(t, "one-1")
	port.drop(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(`{"instance": "one-1", "pulses": true}` + "\n"))
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	one := e.advertising("one", port.url(), ttl, nil)
	first := e.winner()
	e.silence = 200 * time.Millisecond
	two := e.candidate("two", ttl, nil)
	port.held(2)
	first.stays(t)
	one.link.Cut()
	e.wins("two")
	if n := two.log.declarations(); n != 1 {
		t.Errorf("it was declared dead %d times, and not before its lease ended", n)
	}
}

// sharedAddress tests a leader whose advertised address reaches another replica, as a loopback address does across machines.
func sharedAddress(t *testing.T, e *elections) {
	port := newPort(t, "two-1")
	e.advertising("one", port.url(), longLease, nil)
	first := e.winner()
	e.advertising("two", port.url(), longLease, nil)
	e.queued(2)
	port.held(3)
	port.close()
	first.stays(t)
}

// otherPrograms tests responses that do not come from a replica.
func otherPrograms(t *testing.T, e *elections) {
	answers := []http.HandlerFunc{
		http.NotFound,
		func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"instance": ""}`)) },
		func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) },
		func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	}
	one, port := e.reachable("one", longLease)
	first := e.winner()
	e.candidate("two", longLease, nil)
	e.queued(2)
	port.held(1)
	var calls atomic.Int32
	port.drop(func(w http.ResponseWriter, r *http.Request) {
		if i := int(calls.Add(1)) - 1; i < len(answers) {
			answers[i](w, r)
			return
		}
		election.Presence("one-1").ServeHTTP(w, r)
	})
	port.held(2)
	first.stays(t)
	one.die(port) // after another successful call, a real death is still detected
	e.wins("two")
}

func connectionLoss(t *testing.T, e *elections) {
	one, port := e.reachable("one", longLease)
	first := e.winner()
	e.candidate("two", longLease, nil)
	e.queued(2)
	for i := range int32(3) {
		port.held(i + 1)
		port.drop(election.Presence("one-1").ServeHTTP)
	}
	port.held(4)
	first.stays(t)
	one.die(port)
	e.wins("two")
}

// earlierProcess tests a single replica that dies and restarts.
func earlierProcess(t *testing.T, e *elections) {
	one, port := e.reachable("one", longLease)
	e.winner()
	one.die(port)
	port.open(election.Presence("one-2").ServeHTTP)
	again := e.process("one", "one-2", port.url(), longLease, nil)
	if next := e.winner(); next.by != again {
		t.Error("the earlier process leads again")
	}
}
