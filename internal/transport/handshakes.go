package transport

import (
	"container/list"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
)

// maxUrgent is the number of turns for which a connection has priority over new connections. A turn is the CPU work between two
// reads. A handshake and its first request take about six turns.
const maxUrgent = 16

// handshakes limits how many connections do the CPU work of a TLS handshake at once. Otherwise thousands of unauthenticated clients
// could starve other work, such as lease renewal. A connection gives up its turn while it waits for the client. A server without
// TLS has a nil *handshakes.
//
// Handshakes in progress go first, and then the newest connection. In FIFO order, an overloaded server would reach each client just
// after the client had timed out, and would never catch up with the retries.
type handshakes struct {
	mu      sync.Mutex
	free    int
	urgent  list.List // queue of *turn for handshakes in progress
	waiting list.List // queue of *turn, served only while the urgent queue is empty
}

func newHandshakes() *handshakes { return &handshakes{free: runtime.GOMAXPROCS(0)} }

// turn tracks one connection's place in the handshake queues, until its first request arrives.
type turn struct {
	of   *handshakes
	over atomic.Bool

	// Guarded by handshakes.mu.
	taken   bool
	count   int
	queue   *list.List
	place   *list.Element // the element in queue; nil unless the connection is waiting
	decided chan struct{} // closed when the connection gets its turn or no longer needs it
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

// leave passes the turn to the next connection, if this connection has it. If last is true, this connection takes no more turns.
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

// Read gives up the turn while it blocks, and takes a new turn to process the data.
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
