package datastore

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/escape"
)

// The pause between two searches grows with the age of the problem, from the first of these times to the second.
const minSearchPause, maxSearchPause = time.Second, 30 * time.Second

// logSearch searches the logs of one process for the reason why that process is down or not healthy. It reads the logs that the agent's
// file names, and those that the process had when it last answered.
//
// What it finds is added only to what people see, so it decides nothing.
type logSearch struct {
	named   logPlaces // by the agent's file
	address string    // of the process; may be empty
	find    func(ctx context.Context, pid int) logPlaces
	timeout time.Duration
	host    supervisor.Host
	ctx     context.Context // ends with close()
	cancel  context.CancelFunc
	reading sync.WaitGroup

	mu       sync.Mutex      // no other lock is taken while mu is held
	process  machine.Process // the last one whose places were found
	places   logPlaces
	from     *logPosition // nil until the agent has seen the process healthy, or has restarted it
	found    logFinding
	began    time.Time     // of the first search since logSearch.from has moved
	searched time.Time     // when the last search ended
	done     chan struct{} // closed at the end of the running search; nil if none runs
}

// logPosition is the end of the logs at one moment.
type logPosition struct {
	at      time.Time
	files   map[string]fs.FileInfo // a file that did not exist is missing
	process machine.Process        // the one that had last answered
}

// logFinding is what the logs report. If there is an Ending, place says where it is, and command prints it.
type logFinding struct {
	logcause.Finding
	place, command string
}

func (l *logSearch) open() *logSearch {
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

func (l *logSearch) close() {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.reading.Wait()
}

// follow notes where a process logs, unless it is the known one. It reports whether the process is new.
func (l *logSearch) follow(ctx context.Context, pid int) bool {
	process := machine.Find(pid)
	if process.PID == 0 || process == l.followed() {
		return false
	}
	places := l.find(ctx, pid)
	if places.User == nil || ctx.Err() != nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.process, l.places = process, places
	return true
}

// followListener is like follow, for the process that listens at the address.
func (l *logSearch) followListener(ctx context.Context) bool {
	pid, _ := l.host.Listener(l.address) // after an error, pid is 0
	return l.follow(ctx, pid)
}

func (l *logSearch) followed() machine.Process {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.process
}

// known returns the places of the last process, without those in the agent's file.
func (l *logSearch) known() logPlaces {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.places
}

// all returns the places to search.
func (l *logSearch) all() logPlaces {
	known := l.known()
	others := slices.DeleteFunc(slices.Clone(known.Files), func(path string) bool { return slices.Contains(l.named.Files, path) })
	return logPlaces{User: known.User, Files: slices.Concat(l.named.Files, others), Ref: cmp.Or(l.named.Ref, known.Ref)}
}

// end returns the current end of the logs. It reads none of them.
func (l *logSearch) end() *logPosition {
	end := &logPosition{at: time.Now(), files: map[string]fs.FileInfo{}, process: l.followed()}
	for _, path := range l.all().Files {
		if info, err := os.Stat(path); err == nil {
			end.files[path] = info
		}
	}
	return end
}

// skip makes the lines that the logs have now irrelevant, and forgets their cause.
func (l *logSearch) skip() { l.skipTo(l.end()) }

func (l *logSearch) skipTo(from *logPosition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.from, l.found, l.began, l.searched = from, logFinding{}, time.Time{}, time.Time{}
}

func (l *logSearch) position() *logPosition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from
}

// latest returns what the logs report since the last start. It waits only briefly for a search, so that a slow journal cannot make a
// status check time out. A later call then has the result.
func (l *logSearch) latest(ctx context.Context) logFinding {
	if done := l.refresh(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(min(l.timeout/4, time.Second)):
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.found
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
		logs, restarted := l.read(l.ctx, from), false
		for i := range logs { // the errors of an earlier start do not explain this one
			_, starts := logs[i].entries.LastStart()
			logs[i].anyAge, restarted = logs[i].anyAge || starts, restarted || starts
		}
		found := search(logs)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.done = nil
		if l.from != from {
			return
		}
		if !restarted { // a server that logs a lot may have pushed the line beyond the limits of a search
			found.Running = cmp.Or(found.Running, l.found.Running)
			if found.place == "" {
				found.Down = found.Running
			}
		}
		l.found, l.searched = found, time.Now()
	})
	return done
}

// search returns what some logs report. Of a log that may have older entries, only its last start counts, or else only a certain end.
func search(logs []logText) (found logFinding) {
	rank := func(f logcause.Finding) (rank int) {
		for _, has := range []bool{f.Ending.Certain, len(f.Ending.Lines) > 0, f.Down != ""} {
			rank *= 2
			if has {
				rank++
			}
		}
		return rank
	}
	var best logText
	for _, log := range logs {
		entries, counts := log.entries, true
		if log.anyAge {
			entries, counts = entries.LastStart()
		}
		f := entries.Find()
		if counts {
			found.Running = cmp.Or(found.Running, f.Running)
		}
		if (counts || f.Ending.Certain) && rank(f) > rank(found.Finding) {
			best, found.Down, found.Ending = log, f.Down, f.Ending
		}
	}
	if len(found.Ending.Lines) > 0 {
		found.place, found.command = best.locate(found.Ending.Lines)
	}
	return found
}

// read returns the last lines that each log has gained since a position, which may be nil.
func (l *logSearch) read(ctx context.Context, from *logPosition) (logs []logText) {
	since, earlier := time.Time{}, map[string]fs.FileInfo(nil)
	if from != nil {
		since, earlier = from.at, from.files
	}
	if l.known().User == nil && l.address != "" { // the process may listen, although it has never answered an agent
		l.followListener(ctx)
	}
	places := l.all()
	for _, path := range places.Files {
		anyAge := from == nil || isPattern(path)
		if isPattern(path) {
			path = places.newest(path)
			if info, err := os.Stat(path); err != nil || from != nil && info.ModTime().Before(from.at) {
				continue
			}
		}
		log := readFile(places.view(path), path, earlier[path])
		log.anyAge = anyAge
		logs = append(logs, log)
	}
	if places.Ref != (supervisor.Ref{}) {
		ctx, cancel := context.WithTimeout(ctx, l.timeout)
		defer cancel()
		log := readSupervisor(ctx, l.host.Open(places.Ref), since)
		log.anyAge = from == nil
		logs = append(logs, log)
	}
	return logs
}

// command returns a command that prints the end of the supervisor's log and of the main file, or "" if no log is known.
func (l *logSearch) command() string {
	places := l.all()
	var commands []string
	if places.Ref != (supervisor.Ref{}) {
		commands = append(commands, l.host.Open(places.Ref).LogCommand())
	}
	for _, path := range places.Files {
		if isPattern(path) {
			path = places.newest(path)
		}
		if path != "" {
			return strings.Join(append(commands, "tail -n 50 "+escape.Shell(path)), "; ")
		}
	}
	return strings.Join(commands, "; ")
}
