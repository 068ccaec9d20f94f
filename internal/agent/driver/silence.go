package driver

import (
	"context"
	"errors"
	"net"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// The two ways in which a server does not answer. If a client library hides the network's error, its driver wraps one of these.
var (
	ErrRefused  = errors.New("connection refused")
	ErrNoAnswer = errors.New("no answer")
)

// Silence returns ErrRefused if err shows that nothing listens at a server's address, and ErrNoAnswer if the server has not answered
// in time or its machine cannot be reached. Otherwise it returns nil. A rejected login, a TLS error, a name that does not resolve
// and a network to which this machine has no route say nothing about the server.
func Silence(err error) error {
	dial, dialed := errors.AsType[*net.OpError](err)
	failure, ofNetwork := errors.AsType[net.Error](err)
	switch {
	case errors.As(err, new(*net.DNSError)):
	case errors.Is(err, ErrRefused), errors.Is(err, syscall.ECONNREFUSED), dialed && errors.Is(dial, syscall.ENOENT):
		return ErrRefused
	case errors.Is(err, ErrNoAnswer), errors.Is(err, context.DeadlineExceeded), errors.Is(err, syscall.EHOSTUNREACH), ofNetwork && failure.Timeout():
		return ErrNoAnswer
	}
	return nil
}

// NothingListens reports whether Silence returns ErrRefused.
func NothingListens(err error) bool { return errors.Is(Silence(err), ErrRefused) }

// Brief replaces a client library's words for a server that does not answer with those of Silence. It returns any other error unchanged.
func Brief(err error) error {
	if silence := Silence(err); silence != nil && !errors.Is(err, silence) {
		return briefError{silence.Error(), err}
	}
	return err
}

type briefError struct {
	text string
	err  error
}

func (e briefError) Error() string { return e.text }

func (e briefError) Unwrap() error { return e.err }

// Failed returns a member whose query has failed with err. The member is down if it does not answer, and may otherwise be healthy.
func Failed(name string, err error) reason.Member {
	if Silence(err) != nil {
		return reason.Down(name)
	}
	return reason.Named(name)
}
