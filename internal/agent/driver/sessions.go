package driver

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
)

// Closing a connection does not end its session on the server. A thread or a backend that waits for a lock or a disk stays, and keeps its
// slot. So the agent closes only its own direction of a connection, and knows that the session lives until the server closes the other.

// maxAbandoned is how many sessions one request may leave on a server. With one, a single stuck session would hide a sound server.
const maxAbandoned = 2

// request is one kind of request to one server.
type request struct{ address, name string }

// sessions belongs to the process, because the sessions outlive the driver that has opened them.
var sessions = struct {
	sync.Mutex // no other lock is taken while this one is held
	abandoned  map[*abandoned]bool
	failed     map[request]time.Time // when each request last failed, for a client library that closes its connection later
}{abandoned: map[*abandoned]bool{}, failed: map[request]time.Time{}}

// abandoned is a session that the agent has closed, and the server has not.
type abandoned struct {
	address string
	closed  time.Time
	// suspects has the requests that failed while the session was open. Client libraries do not tell which connection a request has used.
	suspects map[string]bool
	// unheard ends a TCP connection on which nothing has ever arrived. It is nil for other sessions. Such a connection may have no server:
	// Podman listens on a published port before the kernel forwards it, and never accepts what comes in between.
	unheard io.Closer
}

// Bounded calls send(), unless earlier requests of this name have left maxAbandoned sessions on the server. It then waits for one of them
// to end, or returns the error of ctx. The connections must come from Dial, DialPlain or Track.
func Bounded(ctx context.Context, address, name string, send func() error) error {
	r := request{address, name}
	for r.countAbandoned() >= maxAbandoned {
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the server has not ended the sessions of earlier requests: %w", ctx.Err())
		}
	}
	began := time.Now()
	err := send()
	if err != nil {
		r.noteFailure(began)
	} else {
		r.endUnheard()
	}
	return err
}

// countAbandoned counts the unheard sessions only for a time that doubles with each, so that a server that hangs gets few of them.
func (r request) countAbandoned() (n int) {
	sessions.Lock()
	defer sessions.Unlock()
	unheard, youngest := 0, time.Duration(math.MaxInt64)
	for s := range sessions.abandoned {
		switch {
		case s.address != r.address || !s.suspects[r.name]:
		case s.unheard == nil:
			n++
		default:
			unheard, youngest = unheard+1, min(youngest, time.Since(s.closed))
		}
	}
	if youngest < time.Second<<min(unheard, 20) {
		n += unheard
	}
	return n
}

// endUnheard forgets the unheard sessions of a server that has answered.
func (r request) endUnheard() {
	sessions.Lock()
	defer sessions.Unlock()
	for s := range sessions.abandoned {
		if s.address == r.address && s.unheard != nil {
			delete(sessions.abandoned, s)
			_ = s.unheard.Close()
		}
	}
}

func (r request) noteFailure(began time.Time) {
	sessions.Lock()
	defer sessions.Unlock()
	maps.DeleteFunc(sessions.failed, func(_ request, at time.Time) bool { return time.Since(at) > time.Minute })
	sessions.failed[r] = time.Now()
	for s := range sessions.abandoned {
		if s.address == r.address && !s.closed.Before(began) {
			s.suspects[r.name] = true
		}
	}
}

// socket is a TCP or Unix connection.
type socket interface {
	net.Conn
	syscall.Conn
	File() (*os.File, error)
	CloseWrite() error
}

// tracked is a connection whose session Bounded counts after Close.
type tracked struct {
	socket
	address string
	opened  time.Time
}

// Track returns a connection whose session Bounded counts after its Close.
func Track(address string, conn net.Conn) net.Conn {
	if s, is := conn.(socket); is {
		return &tracked{s, address, time.Now()}
	}
	return conn
}

// Close leaves a goroutine that waits for the server's end of the connection. Nobody can wait for that goroutine.
func (t *tracked) Close() error {
	rest, err := t.File()
	if err != nil {
		return t.socket.Close()
	}
	s := &abandoned{address: t.address, closed: time.Now(), suspects: map[string]bool{}}
	if isUnheard(t.socket) {
		s.unheard = rest
	}
	sessions.Lock()
	for r, at := range sessions.failed {
		if r.address == t.address && at.After(t.opened) {
			s.suspects[r.name] = true
		}
	}
	sessions.abandoned[s] = true
	sessions.Unlock()
	expireIfUnreachable(t.socket)
	_ = t.CloseWrite() // after an error, the read below ends at once
	go func() {
		_, _ = io.Copy(io.Discard, rest)
		_ = rest.Close()
		sessions.Lock()
		defer sessions.Unlock()
		delete(sessions.abandoned, s)
	}()
	return t.socket.Close()
}

// isUnheard reports whether a socket is one of TCP, and has received nothing.
func isUnheard(s socket) (is bool) {
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			is = err == nil && info.Bytes_received == 0
		})
	}
	return is
}

// expireIfUnreachable lets the kernel end a connection soon after the server's machine has stopped answering. Otherwise the connection
// would keep the driver from a server that has come back.
func expireIfUnreachable(s socket) {
	const silence = 2 * time.Second
	conn, overTCP := s.(*net.TCPConn)
	raw, err := s.SyscallConn()
	if !overTCP || err != nil {
		return
	}
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second})
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence.Milliseconds()))
	})
}

// SlowError says which check the server was too slow for. It counts as context.DeadlineExceeded.
type SlowError string

func (e SlowError) Error() string { return string(e) }

func (SlowError) Unwrap() error { return context.DeadlineExceeded }
