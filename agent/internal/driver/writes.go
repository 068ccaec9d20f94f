package driver

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// WritesUp reports that the server's shard takes writes from clients that follow the roles. The report overrules a WritesDown of
// another member, so it needs evidence from this very status check. WritesUp does nothing after WritesDown.
func (f *Facts) WritesUp() {
	if f.Writes == nil {
		f.Writes = &record.WritesReport{State: record.WritesUp}
	}
}

// WritesDown reports that the server's shard takes no writes. A replica needs evidence about the primary for that, because its own
// broken link proves nothing. The arguments are whole sentences, and advice may be empty. The first call counts.
//
// The agent itself reports a primary that is down or hangs, unless the driver talks to a Manager.
func (f *Facts) WritesDown(cause, advice string) {
	if !f.Writes.Is(record.WritesDown) {
		f.Writes = &record.WritesReport{State: record.WritesDown, Cause: cause, Advice: advice}
	}
}

// AddWork reports other work that a hand-over or a stop of this server would break now. The work may run on another member. Pass the
// zero time if its start is unknown. See record.OtherWork for the texts.
func (f *Facts) AddWork(kind record.WorkKind, since time.Time, what, advice string) {
	f.OtherWork = append(f.OtherWork, record.OtherWork{Kind: kind, Since: since, What: what, Advice: advice})
}

// AddCaveat reports a lasting risk of a hand-over or a stop. The code is record.CodeUnsupported, which refuses the run,
// record.CodeLostSlot, which refuses it unless overridden, or record.CodeRisk, which warns.
func (f *Facts) AddCaveat(code, format string, args ...any) {
	actions := append([]string{record.ActionHandOver}, record.StopActions...)
	f.Caveats = append(f.Caveats, record.Caveat{Code: code, Message: fmt.Sprintf(format, args...), Actions: actions})
}

// HandOverChecker is a Driver that can tell whether HandOver could begin.
type HandOverChecker interface {
	// CheckHandOver makes the checks with which HandOver begins, and changes nothing. After HandOver has returned a NotBegunError, the
	// agent calls CheckHandOver in its status checks until it passes. The run waits meanwhile.
	CheckHandOver(ctx context.Context) error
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

// StopWatcher is a Driver that can tell why its server is slow to stop.
type StopWatcher interface {
	// Stopping returns what the old server process is waiting for, as a noun phrase such as "the consumer at 10.0.0.7". It returns ""
	// if it cannot tell. The argument pid is 0 if the process is unknown. The server may no longer accept connections.
	Stopping(ctx context.Context, pid int) string
}
