package driver

import (
	"context"
	"fmt"
	"io"
	"maps"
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
	}
	return err
}

func (r request) countAbandoned() (n int) {
	sessions.Lock()
	defer sessions.Unlock()
	for s := range sessions.abandoned {
		if s.address == r.address && s.suspects[r.name] {
			n++
		}
	}
	return n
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
	s := &abandoned{t.address, time.Now(), map[string]bool{}}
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
