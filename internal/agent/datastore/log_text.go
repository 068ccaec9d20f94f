package datastore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Limits of what one search reads of each log.
const (
	maxLogRead      = 256 << 10
	maxLinesCounted = 32 << 20 // bytes before an entry; beyond that, its place is an offset
)

// logText is the end of one log.
type logText struct {
	name    string // a path, or "the journal of UNIT"
	entries logcause.Log
	err     error
	// anyAge is true if the entries may be older than the problem.
	anyAge bool
	// locate returns where some lines of the entries are, and a command that prints exactly those lines.
	locate func([]logcause.Line) (place, command string)
}

// readFile returns the lines that a file has gained since an earlier Stat, which may be nil.
func readFile(view machine.View, path string, earlier fs.FileInfo) logText {
	text, offset, err := view.ReadAppended(path, earlier, maxLogRead)
	if err != nil {
		err = fmt.Errorf("as user %s: %w", machine.UserName(view.User.UID), err)
	}
	return logText{name: path, entries: Logs().Parse(string(text)), err: err, locate: func(lines []logcause.Line) (string, string) {
		first := lines[0].Number
		if offset <= maxLinesCounted {
			if before, err := countLines(view, path, offset); err == nil {
				return fmt.Sprintf("line %d of %s", before+first, path), printLines(lines, before) + " " + escape.Shell(path)
			}
		}
		at := offset + int64(len(bytes.Join(bytes.SplitAfter(text, []byte("\n"))[:first-1], nil))) + 1
		return fmt.Sprintf("%s, at byte %d", path, at), fmt.Sprintf("tail -c +%d %s | %s", at, escape.Shell(path), printLines(lines, 1-first))
	}}
}

// countLines returns how many lines a file has before an offset.
func countLines(view machine.View, path string, offset int64) (int, error) {
	return machine.Read(view, path, func(file *os.File, _ fs.FileInfo) (int, error) {
		var lines lineCounter
		_, err := io.CopyN(&lines, file, offset)
		return int(lines), err
	})
}

type lineCounter int

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// printLines returns the sed command that prints some lines, whose numbers in its input are higher by shift.
func printLines(lines []logcause.Line, shift int) string {
	var ranges []string
	for len(lines) > 0 {
		first, n := lines[0].Number, 1
		for n < len(lines) && lines[n].Number == first+n {
			n++
		}
		if n == 1 {
			ranges = append(ranges, fmt.Sprintf("%dp", first+shift))
		} else {
			ranges = append(ranges, fmt.Sprintf("%d,%dp", first+shift, first+shift+n-1))
		}
		lines = lines[n:]
	}
	return "sed -n " + escape.Shell(strings.Join(ranges, ";"))
}

// readSupervisor returns the last lines that a server has printed since a time, which may be zero.
func readSupervisor(ctx context.Context, by supervisor.Supervisor, since time.Time) logText {
	log, err := by.Log(ctx, since)
	return logText{name: log.Name, entries: Logs().Parse(strings.Join(log.Lines, "\n")), err: err, locate: func(lines []logcause.Line) (string, string) {
		command, first := log.From(lines[0].Number - 1)
		return log.Name, command + " | " + printLines(lines, -first)
	}}
}
