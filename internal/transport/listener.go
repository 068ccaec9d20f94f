package transport

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// boundedListener limits the number of open connections.
type boundedListener struct {
	net.Listener
	max int
	// handshakes is set before the first Accept.
	handshakes *handshakes

	mu     sync.Mutex
	room   *sync.Cond // signalled when a connection closes or becomes idle, or the listener closes
	open   int
	idle   *list.List // list of *boundedConn that wait for a request, longest idle first
	closed bool
}

func newBoundedListener(listener net.Listener, most int) *boundedListener {
	l := &boundedListener{Listener: listener, max: most, idle: list.New()}
	l.room = sync.NewCond(&l.mu)
	return l
}

func (l *boundedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	admitted := &boundedConn{Conn: conn, listener: l, turn: turn{of: l.handshakes}}
	if !l.admit(admitted) {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	return admitted, nil
}

// admit waits for a free slot, and closes the oldest idle connection if necessary. It returns false if the listener is closed. A
// new connection counts as idle until its first request arrives. Otherwise clients that send nothing could lock everybody out.
func (l *boundedListener) admit(admitted *boundedConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.open >= l.max && !l.closed {
		if oldest := l.idle.Front(); oldest != nil {
			conn := oldest.Value.(*boundedConn)
			l.forget(conn)
			l.mu.Unlock()
			_ = conn.Close()
			l.mu.Lock()
			continue
		}
		l.room.Wait()
	}
	if l.closed {
		return false
	}
	l.open++
	admitted.idle = l.idle.PushBack(admitted)
	return true
}

// Close closes the listener, and wakes any Accept that is waiting for a free slot.
func (l *boundedListener) Close() error {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.room.Broadcast()
	return l.Listener.Close()
}

// observe is the http.Server.ConnState hook. It tracks which connections are idle.
func (l *boundedListener) observe(c net.Conn, state http.ConnState) {
	conn, ours := c.(*boundedConn)
	if secured, ok := c.(interface{ NetConn() net.Conn }); ok && !ours {
		conn, ours = secured.NetConn().(*boundedConn)
	}
	if !ours {
		return
	}
	if state == http.StateNew {
		return // admit() has already marked the connection as idle
	}
	conn.turn.leave(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(conn)
	if state == http.StateHijacked {
		l.release(conn)
	}
	if state == http.StateIdle && !conn.released {
		conn.idle = l.idle.PushBack(conn)
		l.room.Signal()
	}
}

// forget removes a connection from the idle list. The caller holds mu.
func (l *boundedListener) forget(conn *boundedConn) {
	if conn.idle != nil {
		l.idle.Remove(conn.idle)
		conn.idle = nil
	}
}

// release frees the connection's slot. It is idempotent. The caller holds mu.
func (l *boundedListener) release(conn *boundedConn) {
	if !conn.released {
		conn.released = true
		l.open--
		l.forget(conn)
		l.room.Signal()
	}
}

// boundedConn is a connection that frees its listener slot when it is closed or upgraded.
type boundedConn struct {
	net.Conn
	listener *boundedListener
	turn     turn

	// Guarded by listener.mu.
	idle     *list.Element // nil while a request is being served
	released bool
}

// NetConn returns the underlying connection.
func (c *boundedConn) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.turn.leave(true)
	l := c.listener
	l.mu.Lock()
	l.release(c)
	l.mu.Unlock()
	return c.Conn.Close()
}
