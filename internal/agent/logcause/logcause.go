// Package logcause finds in a server's log why that server has not come back. It finds two things. A Cause is one of a few fixed
// phrases, so it may leave the node. An Ending is the entry that ended the process, and is text of the log.
package logcause

import (
	"cmp"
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
	BadSetting           Cause = "a bad setting"
	LostMember           Cause = "a member that has lost its data, or was removed from its cluster"
	UnformattedStorage   Cause = "a data directory that is empty or not formatted"
	LoosePermissions     Cause = "a file or directory whose permissions are too open"
	DamagedData          Cause = "damaged or incomplete data"

	FullDisk          Cause = "a full disk"
	AddressInUse      Cause = "an address that is already in use"
	MissingAddress    Cause = "an address that this machine does not have"
	MissingPermission Cause = "a missing permission on a file or a port"
	OpenFilesLimit    Cause = "too many open files"
	LowMemory         Cause = "too little memory"
	BrokenStorage     Cause = "an I/O error"
	FileSizeLimit     Cause = "a file that exceeds the size limit"
	MissingLibrary    Cause = "a missing or incompatible library"
	ForeignProgram    Cause = "a program that this machine cannot run"
	WrongFileType     Cause = "a path with the wrong type of file"
	MissingFile       Cause = "a missing file or directory"
	UnknownHost       Cause = "a host name that cannot be resolved"
	FailedConnection  Cause = "a failed connection to another server"
	BusyResource      Cause = "a locked file, or a limit on processes"
)

// Finding is what a log reports.
type Finding struct {
	// Down explains a server that does not answer, and Running explains one that answers. Each may be "".
	Down, Running Cause
	// Ending is the entry that ended the process, provided that the process has ended. The log alone cannot tell that.
	Ending Ending
}

// Log is the entries of a log, or of a part of it.
type Log []entry

// Find looks for the entry that ended the process, and matches the log against the table of causes. If there is such an entry, only
// that entry and its causes explain a server that is down. Otherwise the last entry with a sign does.
func (l Log) Find() (found Finding) {
	for _, e := range l {
		if cause := e.cause(func(s sign) bool { return !s.fatal }); !e.client {
			found.Running = followedBy(found.Running, cause)
		}
	}
	entries := l.ending()
	if len(entries) == 0 {
		found.Down = found.Running
		return found
	}
	var telling entry
	for _, e := range entries {
		if cause := e.cause(func(sign) bool { return true }); cause != "" && followedBy(found.Down, cause) == cause {
			found.Down, telling = cause, e
		}
	}
	found.Ending = newEnding(entries, telling)
	return found
}

// followedBy returns the cause that counts if one is logged after another. The other end of a connection often logs only that an expired
// certificate was rejected. A server that cannot read a file, for whatever reason, often guesses afterwards that the file is damaged.
func followedBy(earlier, later Cause) Cause {
	if earlier == ExpiredCertificate && later == UntrustedCertificate || earlier != "" && later == DamagedData {
		return earlier
	}
	return cmp.Or(later, earlier)
}

// LastStart returns the part of a log that begins with the last start of the server. If the log shows no start, it returns the whole
// log and false.
func (l Log) LastStart() (part Log, found bool) {
	for i, e := range slices.Backward(l) {
		if e.event == started {
			return l[i:], true
		}
	}
	return l, false
}

// sign is one way in which servers report a cause.
type sign struct {
	cause Cause
	// fatal is true if the sign counts only in the entry that ended the process, and in its causes. A server survives these problems
	// elsewhere.
	fatal bool
	// patterns are texts of which a line must contain one, in any case. A * stands for any text.
	patterns []string
}

// cause returns the cause of the entry's first sign among those that count, or "".
func (e entry) cause(counts func(sign) bool) Cause {
	var lines []string
	for _, line := range e.lines {
		if !e.reader.marks(line.Text, falseErrors) {
			lines = append(lines, strings.ToLower(line.Text))
		}
	}
	for _, s := range e.reader.signs {
		if counts(s) && slices.ContainsFunc(s.patterns, func(pattern string) bool {
			pattern = strings.ToLower(pattern)
			return slices.ContainsFunc(lines, func(line string) bool { return inOrder(line, pattern) })
		}) {
			return s.cause
		}
	}
	return ""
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
