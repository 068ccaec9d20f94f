package driver

import (
	"errors"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// WritesUp reports that the server's shard takes writes from clients that connect to the current primary. The report overrules a
// WritesDown of another member, so it needs evidence from this very status check. WritesUp does nothing after WritesDown.
func (f *Facts) WritesUp() {
	if f.Writes == nil {
		f.Writes = &record.WritesReport{State: record.WritesUp}
	}
}

// WritesDown reports that the server's shard takes no writes. A replica needs evidence about the primary for that, because its own
// broken link proves nothing. Cause and advice are whole sentences. The first call counts.
//
// The agent itself reports a primary that is down or hangs, unless the driver talks to a Manager.
func (f *Facts) WritesDown(why *reason.Reason) {
	if !f.Writes.Is(record.WritesDown) {
		f.NoWrites = why.Value()
		f.NoWrites.Kind = record.ReasonNoWrites
		f.Writes = &record.WritesReport{State: record.WritesDown, Cause: f.NoWrites.Cause, Advice: f.NoWrites.Advice}
	}
}

// NotBegunError is the error of a HandOver that has certainly neither stopped writes nor caused a promotion. The run waits, and tries
// again. After any other error, the agent does not repeat the hand-over until a person retries the run.
type NotBegunError struct{ error }

func (e *NotBegunError) Unwrap() error { return e.error }

// NotBegun wraps err in a NotBegunError. It returns nil for nil.
func NotBegun(err error) error {
	if err == nil {
		return nil
	}
	return &NotBegunError{err}
}

// UnconfirmedError is the error of a HandOver whose request may still take effect, because the datastore has neither carried it out nor
// given it up.
type UnconfirmedError struct{ error }

func (e *UnconfirmedError) Unwrap() error { return e.error }

// Unconfirmed wraps err in an UnconfirmedError. It returns nil for nil.
func Unconfirmed(err error) error {
	if err == nil {
		return nil
	}
	return &UnconfirmedError{err}
}

// IsUnconfirmed reports whether err is or wraps an UnconfirmedError.
func IsUnconfirmed(err error) bool {
	_, unconfirmed := errors.AsType[*UnconfirmedError](err)
	return unconfirmed
}
