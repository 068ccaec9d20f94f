package logcause

import (
	"regexp"
	"slices"
)

// Ending is the entry that ended a process, together with the errors that led directly to it.
type Ending struct {
	// Lines has no stack frames. It is empty if the log has no such entry.
	Lines []Line
	// Certain is true if the entry itself says that the process ends. Otherwise it is merely the last error of a start.
	Certain bool
}

// Line is a line of a log. The first has the number 1.
type Line struct {
	Number int
	Text   string
}

const (
	maxGap     = 10 // routine entries between an error and the one that it leads to
	maxEntries = 5  // of an Ending
	maxLines   = 20 // of an Ending
)

// ending returns the entry that ended the process, preceded by its causes. The server has survived all errors before it was ready or was
// told to stop.
func (l Log) ending() Log {
	l = l[l.last(func(e entry) bool { return e.event == ready || e.event == stopping })+1:]
	l = slices.DeleteFunc(slices.Clone(l), func(e entry) bool { return e.client })
	last := l.last(func(e entry) bool { return e.level == fatal })
	if last < 0 {
		// A running server logs errors all the time. So a mere error counts only after a start, or if the logger has not written it.
		begin := slices.IndexFunc(l, func(e entry) bool { return e.event != none })
		counts := func(i int) bool { return i >= 0 && (l[i].form == plain || begin >= 0 && begin < i) }
		last = l.last(func(e entry) bool { return e.level == failure })
		if words := l.last(func(e entry) bool { return e.form != systemd }); !counts(last) && words >= 0 && l[words].level == unmarked && l[words].complains() {
			last = words
		}
		if !counts(last) {
			return nil
		}
	}
	return l[:last+1].withCauses()
}

// last returns the index of the last entry that passes a test, or -1.
func (l Log) last(test func(entry) bool) int {
	for i, e := range slices.Backward(l) {
		if test(e) {
			return i
		}
	}
	return -1
}

// withCauses returns the last entry, preceded by the errors of the same process that lead to it. A fatal error counts however long the
// shutdown after it is. An entry without a level, or a notice with an error, counts only if it comes directly before.
func (l Log) withCauses() Log {
	last, earlier := l[len(l)-1], l[:len(l)-1]
	gist := last.gist() // an entry with the same gist has ended an earlier try
	earlier = earlier[earlier.last(func(e entry) bool { return e.event != none || e.level == last.level && e.gist() == gist })+1:]
	chain, gap, loose := Log{last}, 0, 0
	for _, e := range slices.Backward(earlier) {
		switch {
		case e.pid != "" && last.pid != "" && e.pid != last.pid:
			gap++
		case e.level == fatal, e.level == failure && gap <= maxGap:
			chain, gap = append(chain, e), 0
		case gap == 0 && loose < maxEntries-1 && (e.hasError || e.level == unmarked && (e.complains() || last.level == unmarked)):
			chain, loose = append(chain, e), loose+1
		case e.level != warning:
			gap++
		}
	}
	slices.Reverse(chain)
	return chain
}

var (
	complaint = regexp.MustCompile(`(?i)error|fail|exception|corrupt|\b(not?|can't|cannot|unable|invalid|unrecognized|unknown|unexpected|bad|wrong|missing|must)\b`)
	numbers   = regexp.MustCompile(`\d+`)
	// stackField is the stack in a JSON entry of etcd.
	stackField = regexp.MustCompile(`,"stacktrace":"(?:[^"\\]|\\.)*"`)
)

// complains tells an error without a level from other output, such as the further lines of a notice.
func (e entry) complains() bool {
	return e.form == postgresql || complaint.MatchString(e.head()) || e.cause(func(sign) bool { return true }) != ""
}

// gist is equal for entries that repeat each other.
func (e entry) gist() string { return numbers.ReplaceAllString(e.head(), "") }

// newEnding selects the lines to show. Servers repeat an error, and pass it upwards in ever more general words. So the first entries
// count most, besides the last one and the one that has the cause.
func newEnding(chain Log, telling entry) Ending {
	ending := Ending{Certain: chain[len(chain)-1].level == fatal}
	seen := map[string]bool{}
	var entries Log
	for _, e := range chain {
		if key := e.gist(); !seen[key] && !e.reader.marks(e.head(), echoes) {
			seen[key], entries = true, append(entries, e)
		}
	}
	if len(entries) == 0 {
		entries = chain[len(chain)-1:]
	}
	for i, e := range entries {
		if i < maxEntries-2 || i == len(entries)-1 || len(entries) <= maxEntries || len(telling.lines) > 0 && e.lines[0] == telling.lines[0] {
			ending.Lines = append(ending.Lines, e.lines...)
		}
	}
	if excess := len(ending.Lines) - maxLines; excess > 0 { // Java's root cause comes last
		ending.Lines = slices.Delete(ending.Lines, maxLines/2, maxLines/2+excess)
	}
	for i, line := range ending.Lines {
		ending.Lines[i].Text = stackField.ReplaceAllString(line.Text, "")
	}
	return ending
}

// Tail returns the last lines of a log, without stack frames and without the entries about clients.
func (l Log) Tail() (lines []Line) {
	for _, e := range l {
		if !e.client {
			lines = append(lines, e.lines...)
		}
	}
	return lines[max(0, len(lines)-maxLines):]
}
