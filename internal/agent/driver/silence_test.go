package driver

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOnlyAMemberThatDoesNotAnswerIsDown(t *testing.T) {
	dial := func(err error) error { return fmt.Errorf("connect: %w", &net.OpError{Op: "dial", Err: err}) }
	late := fmt.Errorf("%w to Metadata in time", ErrNoAnswer)
	for _, row := range []struct{ err, silence, brief error }{
		{dial(syscall.ECONNREFUSED), ErrRefused, ErrRefused},
		{dial(syscall.ENOENT), ErrRefused, ErrRefused},
		{dial(syscall.EHOSTUNREACH), ErrNoAnswer, ErrNoAnswer},
		{dial(os.ErrDeadlineExceeded), ErrNoAnswer, ErrNoAnswer},
		{context.DeadlineExceeded, ErrNoAnswer, ErrNoAnswer},
		{late, ErrNoAnswer, late},
		{err: dial(syscall.ENETUNREACH)},
		{err: dial(&net.DNSError{IsTimeout: true, UnwrapErr: context.DeadlineExceeded})},
		{err: &fs.PathError{Op: "open", Path: "ca.pem", Err: syscall.ENOENT}},
		{err: tls.AlertError(42)},
		{err: io.EOF},
		{err: context.Canceled},
	} {
		brief, state := row.err, record.MemberState("")
		if row.silence != nil {
			brief, state = row.brief, record.MemberDown
		}
		if got := Brief(row.err); got.Error() != brief.Error() || Failed("a", got).State != state || NothingListens(got) != NothingListens(row.silence) {
			t.Errorf("%v: want %q and the state %q; got %q and %q", row.err, brief, state, got, Failed("a", got).State)
		}
	}
}
