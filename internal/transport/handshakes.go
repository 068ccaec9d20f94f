package transport

import (
	"container/list"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
)

// maxUrgent is how many turns of a connection come before those of new connections. A handshake and its request take about six.
const maxUrgent = 16

// handshakes bounds how many connections of a server compute their part of a TLS handshake at a time. Strangers who begin thousands would
// otherwise hold up all other work, such as the renewal of a lease. Waiting for the client takes no turn. Nil is for a server without TLS.
//
// A handshake that has begun goes first, and then the newest connection. In the order of arrival, a server with too many would reach each
// client just after that has given up, and would never catch up with their retries.
type handshakes struct {
	mu      sync.Mutex
	free    int
	urgent  list.List // of *turn, the next one first
	waiting list.List // the same; they get a turn only while none is urgent
}

func newHandshakes() *handshakes { return &handshakes{free: runtime.GOMAXPROCS(0)} }

// turn is that of one connection, until its first request has come.
type turn struct {
	of   *handshakes
	over atomic.Bool

	// Under the mu of handshakes.
	taken   bool
	count   int
	queue   *list.List
	place   *list.Element // in queue; nil unless it waits
	decided chan struct{} // closed when it has the turn or is over
}

// take waits for a turn. It returns false if the connection was closed meanwhile.
func (t *turn) take() bool {
	h := t.of
	if h == nil || t.over.Load() {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.taken || t.over.Load() {
		return true
	}
	t.count++
	if h.free > 0 {
		h.free--
		t.taken = true
		return true
	}
	switch {
	case t.count == 1:
		t.queue, t.place = &h.waiting, h.waiting.PushFront(t)
	case t.count <= maxUrgent:
		t.queue, t.place = &h.urgent, h.urgent.PushBack(t)
	default:
		t.queue, t.place = &h.waiting, h.waiting.PushBack(t)
	}
	decided := make(chan struct{})
	t.decided = decided
	h.mu.Unlock()
	<-decided
	h.mu.Lock()
	return !t.over.Load()
}

// leave gives the turn to the next connection, if this one has it. After the last time none is taken.
func (t *turn) leave(last bool) {
	h := t.of
	if h == nil || t.over.Load() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if last {
		t.over.Store(true)
		t.wake()
	}
	if !t.taken {
		return
	}
	t.taken = false
	next := h.urgent.Front()
	if next == nil {
		next = h.waiting.Front()
	}
	if next == nil {
		h.free++
		return
	}
	next.Value.(*turn).taken = true
	next.Value.(*turn).wake()
}

// wake ends the wait for a turn, if there is one. The caller holds mu.
func (t *turn) wake() {
	if t.place != nil {
		t.queue.Remove(t.place)
		t.place = nil
		close(t.decided)
	}
}

// Read takes a turn for what follows from what was read.
func (c *boundedConn) Read(p []byte) (int, error) {
	c.turn.leave(false)
	n, err := c.Conn.Read(p)
	if err == nil && !c.turn.take() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *boundedConn) Write(p []byte) (int, error) {
	c.turn.leave(false)
	return c.Conn.Write(p)
}
