package unit

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Limits of what Log reads.
const (
	maxJournalEntries = 1000
	maxJournalRead    = 2 << 20 // of JSON
)

// LogCommand implements supervisor.Supervisor.
func (s *Supervisor) LogCommand() string { return "journalctl -u " + escape.Shell(s.Name) + " -n 50" }

// SyncLog implements supervisor.Supervisor.
func (s *Supervisor) SyncLog(ctx context.Context) {
	_ = s.Run(exec.CommandContext(ctx, "journalctl", "--sync"))
}

// sinceFlag returns journalctl's flag that skips the entries before a time.
func sinceFlag(t time.Time) string {
	if t.IsZero() {
		return "--boot"
	}
	return fmt.Sprintf("--since=@%d.%06d", t.Unix(), t.Nanosecond()/1000)
}

// Log implements supervisor.Supervisor.
func (s *Supervisor) Log(ctx context.Context, since time.Time) (supervisor.Log, error) {
	var printed firstBytes
	// Together with --since, some versions of journalctl print the first entries instead of the last, unless they read backwards.
	command := exec.CommandContext(ctx, "journalctl", "--quiet", "--all", "--output=json", "--output-fields=MESSAGE,UNIT,JOB_TYPE", "--unit="+s.Name, sinceFlag(since),
		"--reverse", "--lines="+strconv.Itoa(maxJournalEntries))
	command.Stdout = &printed
	err := s.Run(command)
	log := supervisor.Log{Name: "the journal of " + s.Name}
	var times []int64 // of each line, in microseconds
	for _, object := range slices.Backward(bytes.Split(printed, []byte("\n"))) {
		if message, at, ok := journalEntry(object); ok {
			for line := range strings.SplitSeq(message, "\n") {
				log.Lines, times = append(log.Lines, line), append(times, at)
			}
		}
	}
	log.From = func(index int) (string, int) { // lines that arrive together have the same time
		return fmt.Sprintf("journalctl -q -o cat -u %s %s", escape.Shell(s.Name), sinceFlag(time.UnixMicro(times[index]))), slices.Index(times, times[index])
	}
	return log, err
}

// journalEntry decodes one line of journalctl's JSON. A message that is not plain text is an array of bytes.
func journalEntry(object []byte) (message string, at int64, ok bool) {
	var entry struct {
		Message json.RawMessage `json:"MESSAGE"`
		At      int64           `json:"__REALTIME_TIMESTAMP,string"`
		Unit    string          `json:"UNIT"`
		Job     string          `json:"JOB_TYPE"`
	}
	if json.Unmarshal(object, &entry) != nil || entry.Message == nil {
		return "", 0, false
	}
	var raw []byte
	if json.Unmarshal(entry.Message, &message) != nil && json.Unmarshal(entry.Message, &raw) == nil {
		message = string(raw)
	}
	// Most builds of systemd print only the unit's description. Debian's puts its name first.
	if verb := jobVerb.FindString(message); entry.Job != "" && verb != "" && !strings.HasPrefix(message[len(verb):], entry.Unit) {
		message = verb + entry.Unit + " - " + message[len(verb):]
	}
	return message, entry.At, true
}

var jobVerb = regexp.MustCompile(`^(Starting|Started|Stopping|Stopped|Failed to start) `)

// firstBytes is a writer that keeps the first maxJournalRead bytes.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxJournalRead-len(*b))]...)
	return len(p), nil
}
