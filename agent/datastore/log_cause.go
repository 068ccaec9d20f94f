package datastore

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/logcause"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

const (
	maxJournalLines = 1000 // the most lines that one search reads
	// The pause between two searches grows with the age of the problem, from the first of these times to the second.
	minSearchPause, maxSearchPause = time.Second, 30 * time.Second
)

// logSearch searches the server's logs for the reason why the server is not healthy. It reads the journal of the unit,
// datastore.log_file, and the file that receives the server's standard error. Only a logcause.Cause comes out of it.
//
// The cause is added only to what people see, so it decides nothing.
type logSearch struct {
	file    *config.Datastore
	reaper  *agent.Reaper
	ctx     context.Context // ends with close()
	cancel  context.CancelFunc
	reading sync.WaitGroup

	mu       sync.Mutex // no other lock is taken while mu is held
	process  start      // the server whose standard error is known
	stderr   string
	writer   machine.View // the user of that process, as whom the agent reads stderr
	from     *logPosition // nil until the agent has seen the server healthy, or has restarted it
	found    logcause.Finding
	began    time.Time     // of the first search since logSearch.from has moved
	searched time.Time     // when the last search ended
	done     chan struct{} // closed at the end of the running search; nil if none runs
}

// logPosition is the end of the server's logs at one moment.
type logPosition struct {
	at    time.Time
	files map[string]fs.FileInfo // a file that did not exist is missing
}

func newLogSearch(file *config.Datastore, reaper *agent.Reaper) *logSearch {
	l := &logSearch{file: file, reaper: reaper}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

func (l *logSearch) close() {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.reading.Wait()
}

// observe follows each status check. It notes where a new server process logs. The lines that a healthy server has written explain
// no later problem, so observe skips them. It reads no log.
func (l *logSearch) observe(status *serverStatus) {
	l.mu.Lock()
	if status.answers() && status.PID != 0 && status.last != l.process {
		l.process = status.last
		l.noteStderr(status.PID)
	}
	l.mu.Unlock()
	if status.Status == wire.StatusHealthy {
		l.skip()
	}
}

// noteStderr remembers the file that receives a process's standard error, if there is one. The caller holds mu.
func (l *logSearch) noteStderr(pid int) {
	if view, err := machine.ViewOf(pid); err == nil && machine.Stderr(pid) != "" {
		l.stderr, l.writer = machine.Stderr(pid), view.Outside()
	}
}

// skip makes the lines that the logs have now irrelevant, and forgets their cause.
func (l *logSearch) skip() {
	from := &logPosition{at: time.Now(), files: map[string]fs.FileInfo{}}
	for _, path := range l.paths() {
		if info, err := os.Stat(path); err == nil {
			from.files[path] = info
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.from, l.found, l.began, l.searched = from, logcause.Finding{}, time.Time{}, time.Time{}
}

func (l *logSearch) paths() (paths []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file.LogFile != "" {
		paths = append(paths, l.file.LogFile)
	}
	if l.stderr != "" && l.stderr != l.file.LogFile {
		paths = append(paths, l.stderr)
	}
	return paths
}

// explain adds the cause that the logs report to the reasons of a status.
func (l *logSearch) explain(ctx context.Context, status *serverStatus) {
	if cause := l.cause(ctx, status); cause != "" {
		status.Reasons, status.Explained = withCause(cause, status.Reasons), true
		status.Reason = status.WhyStatus().Error()
	}
}

// reason returns the reasons of a status for a progress line, preceded by the cause that the logs report.
func (l *logSearch) reason(ctx context.Context, status *serverStatus) *reason.Reason {
	explained := *status
	l.explain(ctx, &explained)
	why := explained.WhyStatus().Value()
	why.Cause, why.Logged = why.Parts().Cause, "" // it stays in the middle of the line
	return reason.Wrap(why)
}

// cause returns what the logs report about a status, or "". It waits only briefly for a search, so that a slow journal cannot make a
// status check time out. A later call then has the result.
func (l *logSearch) cause(ctx context.Context, status *serverStatus) logcause.Cause {
	// A server that rejects the driver has already given the reason in its error.
	if status.Status == wire.StatusHealthy || status.Explained || status.ClusterFault || status.rejectsDriver() {
		return ""
	}
	if done := l.refresh(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(min(l.file.Timeout/4, time.Second)):
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if status.answers() {
		return l.found.Running
	}
	return l.found.Down
}

// withCause returns a copy of reasons whose first has a cause from the log. It drops the advice to raise the timeout, which would mislead.
func withCause(cause logcause.Cause, reasons []record.NodeReason) []record.NodeReason {
	if len(reasons) == 0 {
		reasons = []record.NodeReason{{Kind: record.ReasonUnhealthy, Key: record.ReasonProbe}}
	}
	reasons = slices.Clone(reasons)
	reasons[0].Logged = string(cause)
	if cause != "" && reasons[0].Key == record.ReasonNoAnswer {
		reasons[0].Advice = ""
	}
	return reasons
}

// refresh starts a search in the background, if one is due. It returns a channel that is closed at the end of that search, or nil.
func (l *logSearch) refresh() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.began.IsZero() {
		l.began = now
	}
	pause := min(max(now.Sub(l.began)/10, minSearchPause), maxSearchPause)
	if l.done != nil || now.Sub(l.searched) < pause || l.ctx.Err() != nil {
		return l.done
	}
	from, done := l.from, make(chan struct{})
	l.done = done
	l.reading.Go(func() {
		defer close(done)
		found, restarted := l.sinceLastStart(from)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.done = nil
		if l.from != from {
			return
		}
		if !restarted { // a server that logs a lot may have pushed the line beyond the limits of a search
			found = either(found, l.found)
		}
		l.found, l.searched = found, time.Now()
	})
	return done
}

// sinceLastStart searches the lines after a position. If they show a start, only the lines of the last start count, and the second
// result is true. Without a position, a log counts only if it shows a start, because its lines could be of any age.
func (l *logSearch) sinceLastStart(from *logPosition) (found logcause.Finding, restarted bool) {
	for _, log := range l.read(l.ctx, from) {
		part, starts := logcause.LastStart(log)
		if starts || from != nil {
			found, restarted = either(found, logcause.Find(part)), restarted || starts
		}
	}
	return found, restarted
}

// failure returns the cause of a failed start, or "". Unlike reason(), it looks at all tries since the restart, because the last try
// of a crash loop may not have reached its error yet.
func (l *logSearch) failure(ctx context.Context) logcause.Cause {
	l.mu.Lock()
	from := l.from
	l.mu.Unlock()
	var found logcause.Finding
	if from == nil {
		found, _ = l.sinceLastStart(nil)
		return found.Down
	}
	for _, log := range l.read(ctx, from) {
		found = either(found, logcause.Find(log))
	}
	return found.Down
}

func either(first, second logcause.Finding) logcause.Finding {
	return logcause.Finding{Down: cmp.Or(first.Down, second.Down), Running: cmp.Or(first.Running, second.Running)}
}

// read returns the last lines that each log has gained since a position, which may be nil. A log that cannot be read is empty.
func (l *logSearch) read(ctx context.Context, from *logPosition) (logs []string) {
	since, earlier := sinceBoot, map[string]fs.FileInfo(nil)
	if from != nil {
		since, earlier = sinceFlag(from.at), from.files
	}
	l.findStderr()
	for _, path := range l.paths() {
		text, _ := l.reader(path)(path, earlier[path], maxLogRead)
		logs = append(logs, string(text))
	}
	if l.file.Unit != "" {
		text, _ := readJournal(ctx, l.file, l.reaper, since, maxJournalLines)
		logs = append(logs, text)
	}
	return logs
}

// reader returns the function that reads a log. Only the file that the agent's own file names is read with the agent's rights.
func (l *logSearch) reader(path string) func(string, fs.FileInfo, int64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if path == l.file.LogFile {
		return machine.ReadAppended
	}
	return l.writer.ReadAppended
}

// findStderr looks for the standard error of a server that listens, but has never answered this agent.
func (l *logSearch) findStderr() {
	l.mu.Lock()
	known := l.process != start{} || l.stderr != ""
	l.mu.Unlock()
	if known || l.file.Address == "" {
		return
	}
	pid, _ := machine.Listener(l.file.Address) // after an error pid is 0, which has no standard error
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stderr == "" {
		l.noteStderr(pid)
	}
}
