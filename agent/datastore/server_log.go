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

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// Limits of what the agent reads of each log, and of what datastore.show_log shows.
const (
	maxLogRead  = 256 << 10
	maxLogLines = 20
	maxLogLine  = 500 // bytes
)

// serverLog says where the server logs, and where the lines of one restart begin.
type serverLog struct {
	unit  string
	since string // journalctl's flag that skips the earlier lines
	// file may be a file that the agent has found by itself. The agent names such a file, but never shows its lines.
	file    string
	earlier fs.FileInfo // datastore.log_file before the restart; nil if it did not exist
}

// markLog notes the current end of the server's logs.
func (a *attempt) markLog() serverLog {
	log := serverLog{unit: a.file.Unit, since: sinceFlag(time.Now()), file: cmp.Or(a.file.LogFile, a.lastStopped.stderr)}
	if a.kind == record.ActionCheckStart {
		log.since = sinceBoot
	}
	if a.file.ShowLog {
		log.earlier, _ = os.Stat(a.file.LogFile)
	}
	return log
}

const sinceBoot = "--boot"

// sinceFlag returns journalctl's flag that skips the lines before a time.
func sinceFlag(t time.Time) string {
	return fmt.Sprintf("--since=@%d.%06d", t.Unix(), t.Nanosecond()/1000)
}

// command returns a command that reads the logs, or "" if no log is known.
func (l *serverLog) command() string {
	var commands []string
	if l.unit != "" {
		commands = append(commands, "journalctl -u "+shellWord(l.unit)+" -n 50")
	}
	if l.file != "" {
		commands = append(commands, "tail -n 50 "+shellWord(l.file))
	}
	return strings.Join(commands, "; ")
}

var plainWord = regexp.MustCompile(`^[\w@:./-]+$`)

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// serverDown returns the error of a failed start, with the cause that the server's log reports. It prints the end of that log if the
// agent's file allows that.
func (a *attempt) serverDown(ctx context.Context, proof *reason.Reason) error {
	a.syncJournal(ctx)
	if a.file.ShowLog {
		a.showLog(ctx, &a.watch.log)
	}
	err := agent.Coded(record.CodeServerDown, reason.Wrap(withCause(a.server.log.failure(ctx), []record.NodeReason{proof.Value()})...))
	err.LogCommand = a.watch.log.command()
	return err
}

// showLog prints the last lines that the server has logged since the mark to the action's standard error.
func (a *attempt) showLog(ctx context.Context, log *serverLog) {
	show := func(name, text string, err error) {
		if err != nil {
			fmt.Fprintf(a.call.Stderr(), "%s cannot be read: %s\n", name, err)
		} else if lines := excerpt(a.call.Hide(text)); lines != "" {
			fmt.Fprintf(a.call.Stderr(), "the end of %s:\n%s\n", name, lines)
		}
	}
	if log.unit != "" {
		text, err := readJournal(ctx, &a.file, a.reaper, log.since, maxLogLines)
		show("the journal of "+log.unit, text, err)
	}
	if path := a.file.LogFile; path != "" {
		text, err := machine.ReadAppended(path, log.earlier, maxLogRead)
		show(path, string(text), err)
	}
}

// syncJournal waits until the journal has stored the lines that it has received. After an error, the last lines may be missing.
func (a *attempt) syncJournal(ctx context.Context) {
	if a.file.Unit != "" {
		ctx, cancel := context.WithTimeout(ctx, a.file.Timeout)
		defer cancel()
		_ = a.reaper.RunCommand(exec.CommandContext(ctx, "journalctl", "--sync"))
	}
}

// readJournal returns the last entries of the unit's journal, and at most maxLogRead bytes.
func readJournal(ctx context.Context, file *config.Datastore, reaper *agent.Reaper, since string, entries int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, file.Timeout)
	defer cancel()
	var text firstBytes
	// Together with --since, some versions of journalctl print the first lines instead of the last, unless they read backwards.
	command := exec.CommandContext(ctx, "journalctl", "--quiet", "--output=cat", "--unit="+file.Unit, since, "--reverse", "--lines="+strconv.Itoa(entries))
	command.Stdout = &text
	err := reaper.RunCommand(command)
	lines := strings.Split(string(text), "\n")
	lines = lines[:len(lines)-1] // the rest is empty, or has been cut
	slices.Reverse(lines)
	return strings.Join(lines, "\n"), err
}

// firstBytes is a writer that keeps the first maxLogRead bytes.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxLogRead-len(*b))]...)
	return len(p), nil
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
