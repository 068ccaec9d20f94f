package installer

import (
	"bytes"
	"io"
	"regexp"

	"github.com/replicante-io/playbooks/record"
)

// journalLine matches the start of a log line as systemctl status prints it.
var journalLine = regexp.MustCompile(`^\S+ [ \d]\d \d\d:\d\d:\d\d \S+ .+?:\s`)

// journalFilter copies a package manager's output without the lines of the systemd journal. If a package's script cannot start its service,
// invoke-rc.d prints the end of that service's log, which can contain passwords and data.
type journalFilter struct {
	to     io.Writer
	log    string // the name of the file that has all lines
	line   []byte
	hiding bool // true if the previous line was left out
}

func (f *journalFilter) Write(p []byte) (int, error) {
	const maxLine = 64 << 10
	for part := range bytes.Lines(p) {
		text, whole := bytes.CutSuffix(part, []byte("\n"))
		f.line = append(f.line, text[:min(len(text), maxLine-len(f.line))]...)
		if whole {
			f.line = append(f.line, '\n')
			f.flush()
		}
	}
	return len(p), nil
}

// flush ends the current line. A failed write does not affect the installation.
func (f *journalFilter) flush() {
	hide := journalLine.Match(f.line) || f.hiding && bytes.HasPrefix(f.line, []byte(" ")) // further lines of a message are indented
	if !hide {
		_, _ = io.WriteString(f.to, record.WithoutLogins(string(f.line))) // dnf prints the passwords of its sources
	} else if !f.hiding {
		_, _ = io.WriteString(f.to, "(log lines are left out; see "+f.log+" in the agent's data_dir)\n")
	}
	f.line, f.hiding = f.line[:0], hide
}
