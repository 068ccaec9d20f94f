package pg

import (
	"path/filepath"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// date matches what log_filename makes of the usual escapes: a date with its time, or a weekday.
var date = regexp.MustCompile(`\d{4}[-_\d]*\d|\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b`)

// LogFile returns the text file that the postmaster's logging collector writes, with * in place of its date. It returns "" if there is none.
func LogFile(p *needs.Process) string {
	text, _, _ := p.View.ReadFile(p.Now.Path("current_logfiles")) // the file is missing without a collector
	for line := range strings.Lines(string(text)) {
		if path, found := strings.CutPrefix(strings.TrimSpace(line), "stderr "); found {
			dir, name := filepath.Split(p.Now.Path(path))
			return dir + date.ReplaceAllString(name, "*")
		}
	}
	return ""
}
