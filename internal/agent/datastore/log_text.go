package datastore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Limits of what one search reads of each log.
const (
	maxLogRead        = 256 << 10
	maxJournalEntries = 1000
	maxJournalRead    = 2 << 20  // of JSON
	maxLinesCounted   = 32 << 20 // bytes before an entry; beyond that, its place is an offset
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
	return logText{name: path, entries: logcause.Parse(string(text)), err: err, locate: func(lines []logcause.Line) (string, string) {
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

// sinceFlag returns journalctl's flag that skips the entries before a time.
func sinceFlag(t time.Time) string {
	return fmt.Sprintf("--since=@%d.%06d", t.Unix(), t.Nanosecond()/1000)
}

// readJournal returns the last entries of a unit's journal. The argument "since" is a flag of journalctl.
func readJournal(ctx context.Context, reaper *agent.Reaper, unit, since string) logText {
	var printed firstBytes
	// Together with --since, some versions of journalctl print the first entries instead of the last, unless they read backwards.
	command := exec.CommandContext(ctx, "journalctl", "--quiet", "--all", "--output=json", "--output-fields=MESSAGE", "--unit="+unit, since,
		"--reverse", "--lines="+strconv.Itoa(maxJournalEntries))
	command.Stdout = &printed
	err := reaper.RunCommand(command)
	var lines []string
	var times []int64 // of each line, in microseconds
	for _, object := range slices.Backward(bytes.Split(printed, []byte("\n"))) {
		if message, at, ok := journalEntry(object); ok {
			for line := range strings.SplitSeq(message, "\n") {
				lines, times = append(lines, line), append(times, at)
			}
		}
	}
	name := "the journal of " + unit
	return logText{name: name, entries: logcause.Parse(strings.Join(lines, "\n")), err: err, locate: func(lines []logcause.Line) (string, string) {
		at := times[lines[0].Number-1]
		before := slices.Index(times, at) // lines that arrive together have the same time
		return name, fmt.Sprintf("journalctl -q -o cat -u %s %s | %s", escape.Shell(unit), sinceFlag(time.UnixMicro(at)), printLines(lines, -before))
	}}
}

// journalEntry decodes one line of journalctl's JSON. A message that is not plain text is an array of bytes.
func journalEntry(object []byte) (message string, at int64, ok bool) {
	var entry struct {
		Message json.RawMessage `json:"MESSAGE"`
		At      int64           `json:"__REALTIME_TIMESTAMP,string"`
	}
	if json.Unmarshal(object, &entry) != nil || entry.Message == nil {
		return "", 0, false
	}
	var raw []byte
	if json.Unmarshal(entry.Message, &message) != nil && json.Unmarshal(entry.Message, &raw) == nil {
		message = string(raw)
	}
	return message, entry.At, true
}

// firstBytes is a writer that keeps the first maxJournalRead bytes.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxJournalRead-len(*b))]...)
	return len(p), nil
}
