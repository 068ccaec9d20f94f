package walkthrough

import (
	"regexp"
	"strings"
)

// masks are the parts of an output that differ from one installation to the next. The first that matches counts.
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

// delays are lines that a slow machine may print anywhere: further events, such as a wait or a new leader, and notes about retries.
const delays = `(?:(?:\d{4}-\d\d-\d\dT|.*(?:waiting|run continues|trying again|\[WARN\])).*\n)*`

// Pattern returns a regular expression, for Go and for grep -P, that matches what the page shows with any ids, times, addresses and
// versions. A line "…" stands for any lines; within a line, "…" stands for any text.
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
