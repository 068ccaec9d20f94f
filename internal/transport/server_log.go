package transport

import (
	"io"
	"log"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// countFor is the interval between log lines that summarize failed handshakes.
const countFor = time.Minute

// serverLog receives the log output of net/http, and rate-limits handshake errors because any client can cause them. It logs the
// first failure, and then one summary per minute.
type serverLog struct {
	log  hclog.Logger
	rest io.Writer

	mu     sync.Mutex
	timer  *time.Timer // nil if no handshake has failed for a minute
	failed int         // failures since the last log line
	last   string      // address and reason of the last failure
	closed bool
}

func newServerLog(to hclog.Logger) *serverLog {
	return &serverLog{log: to, rest: to.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})}
}

func (l *serverLog) logger() *log.Logger { return log.New(l, "", 0) }

// Write implements io.Writer: p is one entry.
func (l *serverLog) Write(p []byte) (int, error) {
	failure, ofHandshake := strings.CutPrefix(string(p), "http: TLS handshake error from ")
	if !ofHandshake {
		return l.rest.Write(p)
	}
	failure = strings.TrimSpace(failure)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
	case l.timer != nil:
		l.failed, l.last = l.failed+1, failure
	default:
		l.log.Info("a TLS handshake has failed", "error", failure)
		l.timer = time.AfterFunc(countFor, l.next)
	}
	return len(p), nil
}

// next runs at the end of each interval. It logs a summary, or stops the timer if nothing failed.
func (l *serverLog) next() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
	case l.failed == 0:
		l.timer = nil
	default:
		l.flush()
		l.timer.Reset(countFor)
	}
}

// flush logs the failures counted so far. The caller holds mu.
func (l *serverLog) flush() {
	if l.failed > 0 {
		l.log.Warn("more TLS handshakes have failed", "count", l.failed, "last_error", l.last)
		l.failed = 0
	}
}

// close logs the failures counted so far. Later handshake failures are not logged.
func (l *serverLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.timer != nil {
		l.timer.Stop()
	}
	l.flush()
}
