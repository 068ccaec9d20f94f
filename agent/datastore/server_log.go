package datastore

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/record"
)

// Limits of what datastore.show_log reads and shows, for each log.
const (
	maxLogRead  = 256 << 10
	maxLogLines = 20
	maxLogLine  = 500 // bytes
)

// serverLog says where the server logs, and where the lines of one restart begin.
type serverLog struct {
	unit  string
	since string // journalctl's flag that skips the earlier lines
	// file may be a file that the agent has found by itself. The agent names such a file, but never reads it.
	file    string
	earlier fs.FileInfo // datastore.log_file before the restart; nil if it did not exist
}

// markLog notes the current end of the server's logs.
func (w *work) markLog() serverLog {
	now := time.Now()
	log := serverLog{unit: w.file.Unit, since: fmt.Sprintf("--since=@%d.%06d", now.Unix(), now.Nanosecond()/1000), file: cmp.Or(w.file.LogFile, w.traits.stderr)}
	if w.kind == record.ActionCheckStart {
		log.since = "--boot"
	}
	if w.file.ShowLog {
		log.earlier, _ = os.Stat(w.file.LogFile)
	}
	return log
}

// advice returns the end of a message: "; see " and a command that reads the logs. It returns "" if no log is known.
func (l *serverLog) advice() string {
	var commands []string
	if l.unit != "" {
		commands = append(commands, "journalctl -u "+shellWord(l.unit)+" -n 50")
	}
	if l.file != "" {
		commands = append(commands, "tail -n 50 "+shellWord(l.file))
	}
	if len(commands) == 0 {
		return ""
	}
	return "; see " + strings.Join(commands, "; ")
}

var plainWord = regexp.MustCompile(`^[\w@:./-]+$`)

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// showLog prints the last lines that the server has logged since the mark to the action's standard error.
func (w *work) showLog(ctx context.Context, log *serverLog) {
	show := func(name, text string, err error) {
		if err != nil {
			fmt.Fprintf(w.call.Stderr(), "%s cannot be read: %s\n", name, err)
		} else if lines := excerpt(w.call.Hide(text)); lines != "" {
			fmt.Fprintf(w.call.Stderr(), "the end of %s:\n%s\n", name, lines)
		}
	}
	if log.unit != "" {
		text, err := w.readJournal(ctx, log)
		show("the journal of "+log.unit, text, err)
	}
	if path := w.file.LogFile; path != "" {
		text, err := machine.ReadAppended(path, log.earlier, maxLogRead)
		show(path, string(text), err)
	}
}

func (w *work) readJournal(ctx context.Context, log *serverLog) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, w.file.Timeout)
	defer cancel()
	_ = w.reaper.RunCommand(exec.CommandContext(ctx, "journalctl", "--sync")) // after an error, the last lines may be missing
	var text strings.Builder
	command := exec.CommandContext(ctx, "journalctl", "--quiet", "--output=cat", "--unit="+log.unit, log.since, "--reverse", "--lines="+strconv.Itoa(maxLogLines))
	command.Stdout = &text
	err := w.reaper.RunCommand(command)
	// Together with --since, some versions of journalctl print the first lines instead of the last, unless they read backwards.
	lines := strings.Split(text.String(), "\n")
	slices.Reverse(lines)
	return strings.Join(lines, "\n"), err
}

// credential matches the rest of a line from a word that may introduce a password. Servers quote the lines of their files that
// they reject, and the agent does not know every password in those files.
var credential = regexp.MustCompile(`(?i)((?:pass|pwd|auth|secret|token|identified|'user\b)[\w-]*)[^\w-].*`)

// excerpt returns the last lines of a log, without likely passwords. Mask the known secrets first, because a cut could split them.
func excerpt(log string) string {
	lines := strings.FieldsFunc(log, func(r rune) bool { return r == '\n' })
	lines = lines[max(0, len(lines)-maxLogLines):]
	for i, line := range lines {
		lines[i] = record.CleanText(credential.ReplaceAllString(record.WithoutLogins(line), "$1 ***"), maxLogLine)
	}
	return strings.Join(lines, "\n")
}
