// Package logcause finds in a server's log why that server has not come back. The result is one of a few fixed phrases, so it may
// leave the node, although the log may not.
package logcause

import (
	"slices"
	"strings"
)

// Cause is a noun phrase that completes the sentence "its log reports …".
type Cause string

// The known causes.
const (
	ExpiredCertificate   Cause = "a certificate that has expired or is not yet valid"
	UntrustedCertificate Cause = "a certificate that is not trusted"
	RefusedLogin         Cause = "a refused login between members (failed authentication)"
	MissingSegment       Cause = "a missing segment of the replication log, such as WAL that was removed"
	FullDisk             Cause = "a full disk"
	AddressInUse         Cause = "an address that is already in use"
	MissingPermission    Cause = "a missing permission on a file or a port"
	LowMemory            Cause = "too little memory"
	BadSetting           Cause = "a bad setting"
)

// Finding is what the lines of a log report.
type Finding struct {
	// Down explains a server that does not answer, and Running explains one that answers. Each is the cause of the last line that
	// counts for such a server, or "".
	Down, Running Cause
}

// Find matches the lines of a log against the table of causes.
func Find(log string) (found Finding) {
	for line := range strings.Lines(log) {
		at := slices.IndexFunc(signs, func(s sign) bool { return s.matches(line) })
		if at < 0 || isAboutClient(line) {
			continue
		}
		if signs[at].cause == UntrustedCertificate && found.Down == ExpiredCertificate {
			continue // the other end of a connection often logs only that the expired certificate was rejected
		}
		found.Down = signs[at].cause
		if !signs[at].fatal {
			found.Running = signs[at].cause
		}
	}
	return found
}

// LastStart returns the part of a log that begins with the last start of the server. If the log shows no start, it returns the whole
// log and false.
func LastStart(log string) (part string, found bool) {
	part, rest := log, log
	for line := range strings.Lines(log) {
		if matchesAny(line, banners) && !isAboutClient(line) {
			part, found = rest, true
		}
		rest = rest[len(line):]
	}
	return part, found
}

// sign is one way in which servers report a cause.
type sign struct {
	cause Cause
	// fatal is true if the line counts only for a server that does not answer, and only if it is not marked as a warning. A server
	// that answers has survived the problem.
	fatal bool
	// patterns are texts of which a line must contain one. A * stands for any text.
	patterns []string
}

func (s sign) matches(line string) bool {
	return matchesAny(line, s.patterns) && (!s.fatal || !matchesAny(line, harmless))
}

// inOrder reports whether a line contains the parts of a pattern, one after another.
func inOrder(line, pattern string) bool {
	for part := range strings.SplitSeq(pattern, "*") {
		_, rest, found := strings.Cut(line, part)
		if !found {
			return false
		}
		line = rest
	}
	return true
}

func matchesAny(line string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return inOrder(line, pattern) })
}

// isAboutClient reports whether a line must not count, because a client can choose its text or cause it. In PostgreSQL, an ERROR
// ends only a statement. A standby quotes the ERROR of its source in a FATAL line.
func isAboutClient(line string) bool {
	return matchesAny(line, aboutClients) || strings.Contains(line, "ERROR:  ") && !inOrder(line, "FATAL:  *ERROR:  ")
}
