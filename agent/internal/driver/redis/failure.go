package redis

import (
	"cmp"
	"errors"
	"net"
	"syscall"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/record"
)

// silentError is the error of a process that does not answer. Its text omits the network library's words.
type silentError struct {
	text string
	err  error
}

func (e silentError) Error() string { return e.text }

func (e silentError) Is(target error) bool { return errors.Is(e.err, target) }

// silence returns a silentError if err shows that a process does not answer, and otherwise nil.
func silence(err error) error {
	failure, failed := errors.AsType[net.Error](err)
	switch {
	case errors.As(err, new(*net.DNSError)):
	case isGone(err), errors.Is(err, syscall.ENOENT):
		return silentError{"connection refused", err}
	case failed && failure.Timeout(), errors.Is(err, syscall.EHOSTUNREACH):
		return silentError{"no answer", err}
	}
	return nil
}

// memberAfter returns the member whose query has failed with err.
func memberAfter(address string, err error) reason.Member {
	switch {
	case silence(err) != nil:
		return reason.Down(address)
	case goredis.HasErrorPrefix(err, "BUSY"):
		return reason.Unfit(address)
	}
	return reason.Named(address)
}

// unreachable says that a member cannot be queried. The role is a noun phrase, such as "its primary".
func unreachable(role, address string, err error) *reason.Reason {
	return reason.Errorf("%s %s cannot be queried: %w", role, memberAfter(address, err), cmp.Or(silence(err), err))
}

// details holds all of a reason but its cause, in a form that tests can record.
type details struct {
	Key     record.ReasonKey
	Subject string               `json:",omitempty"`
	Members []record.NamedMember `json:",omitempty"`
	Advice  string               `json:",omitempty"`
}

func split(err error) (cause string, d details) {
	v := reason.Of(err).Value()
	return v.Cause, details{v.Key, v.Subject, v.Members, v.Advice}
}

// with is the reverse of split.
func (d details) with(cause string) *reason.Reason {
	return reason.Wrap(record.NodeReason{Key: d.Key, Subject: d.Subject, Members: d.Members, Cause: cause, Advice: d.Advice})
}

// consequence returns a further reason with the same key and members, but without the advice.
func (d details) consequence(cause string) *reason.Reason {
	d.Advice = ""
	return d.with(cause)
}
