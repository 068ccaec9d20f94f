package pg

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/record"
)

// Fault is a reason without its cause. Recorded answers keep it beside that sentence, and one fault can get several sentences.
type Fault struct {
	Key     record.ReasonKey     `json:",omitempty"`
	Subject string               `json:",omitempty"`
	Members []record.NamedMember `json:",omitempty"`
	Lacks   int                  `json:",omitempty"`
	Advice  string               `json:",omitempty"`
}

// Split returns the cause of an error, and its other parts.
func Split(err error) (cause string, f Fault) {
	v := reason.Of(err).Value()
	return v.Cause, Fault{v.Key, v.Subject, v.Members, v.Lacks, v.Advice}
}

// Or gives the fault a key, unless it has one.
func (f Fault) Or(key record.ReasonKey) Fault {
	f.Key = cmp.Or(f.Key, key)
	return f
}

// Reason is the inverse of Split.
func (f Fault) Reason(cause string) *reason.Reason {
	return reason.Wrap(record.NodeReason{Key: f.Key, Subject: f.Subject, Members: f.Members, Lacks: f.Lacks, Cause: cause, Advice: f.Advice})
}

// Consequence returns another sentence for the same cause. It has the key, the subject and the members of the error, but not its advice.
func Consequence(of error, sentence string) *reason.Reason {
	_, f := Split(of)
	f.Advice = ""
	return f.Reason(sentence)
}

// Failed returns a member whose query has failed, in the state that the error proves. A member that rejects the login or the TLS
// handshake may be healthy.
func Failed(name string, err error) reason.Member {
	switch {
	case silence(err) != "":
		return reason.Down(name)
	case WithCode(err, CannotConnectNow) != nil, WithCode(err, tooManyClients) != nil,
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return reason.Unfit(name)
	}
	return reason.Named(name)
}

// Brief shortens the error of a member that does not answer. It returns any other error unchanged.
func Brief(err error) error {
	if text := silence(err); text != "" {
		return briefError{text, err}
	}
	return err
}

type briefError struct {
	text string
	err  error
}

func (e briefError) Error() string { return e.text }
func (e briefError) Unwrap() error { return e.err }

// silence describes the error of a member that does not answer. It returns "" for any other error.
func silence(err error) string {
	_, unresolved := errors.AsType[*net.DNSError](err)
	failed, ofNetwork := errors.AsType[net.Error](err)
	switch {
	case unresolved:
		return ""
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, syscall.EHOSTUNREACH), ofNetwork && failed.Timeout():
		return "no answer"
	}
	return ""
}
