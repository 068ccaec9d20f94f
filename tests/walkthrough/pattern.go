package walkthrough

import (
	"regexp"
	"strings"
)

// masks match the parts of an output that differ between installations. The first matching mask wins.
var masks = []string{
	`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`,
	`\b[0-9a-f]{8}-[0-9a-f-]{27}\b`,
	`\b[A-Z2-7]{26}\b`,
	`\b[0-9a-f]{16}\b`,
	`\b\d+\.\d+\.\d+\.\d+\b`,
	`\b\d+\.\d+\.\d+\b`,
	`after \d[\dhms.]*`,
	` +`, // columns are as wide as their values
}

var variable = regexp.MustCompile(`…|` + strings.Join(masks, "|"))

// delays matches the extra lines that a slow machine may print anywhere, such as waits, leader changes and retries. The cause
// and the advice of such an event follow it, indented by 24 spaces.
const delays = `(?:(?:\d{4}-\d\d-\d\dT| {24}|.*(?:waiting|run continues|trying again|\[WARN\])).*\n)*`

// Pattern returns a regular expression for the step's expected output, valid in Go and in grep -P. IDs, times, addresses and
// versions may differ from the page. A line with only "…" matches any number of lines. Within a line, "…" matches any text.
func (s Step) Pattern() string {
	pattern := `\A` + delays
	for line := range strings.Lines(s.Shown) {
		if line = strings.TrimRight(line, " \n"); line == "…" {
			pattern += `(?:.*\n)*`
			continue
		}
		parts := variable.FindAllString(line, -1)
		for i, literal := range variable.Split(line, -1) {
			pattern += regexp.QuoteMeta(literal)
			if i < len(parts) {
				pattern += mask(parts[i])
			}
		}
		pattern += ` *\n` + delays
	}
	return pattern + `\z`
}

func mask(part string) string {
	for _, m := range masks {
		if regexp.MustCompile(`^` + m + `$`).MatchString(part) {
			return m
		}
	}
	return `.*`
}
