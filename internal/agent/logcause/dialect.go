package logcause

import "slices"

// Dialect has the words that one product has in its log. Each text is a pattern that a line must contain, in which * stands for any text.
type Dialect struct {
	// Started, Ready, Stopping and Stopped mark the steps in the life of a server. Stopping means that it was told to stop.
	Started, Ready, Stopping, Stopped []string
	// AboutClients marks the entries that quote a client, or that are about its connection.
	AboutClients []string
	// Survived marks the entries that have the level of an error, but after which the server goes on.
	Survived []string
	// LastErrors marks the entries that end a start, although neither their level nor their words say so.
	LastErrors []string
	// Echoes marks the entries that only pass an earlier error on.
	Echoes []string
	// FalseErrors marks the lines that seem to have a cause, and have none.
	FalseErrors []string
	// CrashReports marks the entries whose further lines are a stack or a dump.
	CrashReports []string
	// Signs count in any entry, and FatalSigns only in the entry that ended the process and in its causes. A sign of RefusedLogin must
	// match only a connection between members, and not a client's wrong password.
	Signs, FatalSigns Signs
	// Cures says what helps if the server's data is gone, in whole sentences that begin with "Otherwise". See Reader.Instead.
	Cures map[Cause]string
}

// Signs has the patterns of each cause. They match in any case.
type Signs map[Cause][]string

// common has the words of systemd, and of the runtimes and libraries that servers share.
var common = Dialect{
	Started:    []string{"Starting *.service"},
	Stopping:   []string{"Stopping *.service"},
	Stopped:    []string{"Stopped *.service"},
	Survived:   []string{"Picked up *JAVA"},
	LastErrors: []string{".service: Failed at step", ".service: Failed to ", "killed by the OOM killer", "Failed with result 'oom-kill'", "status=4/ILL"},
	Echoes:     []string{"Could not create the Java Virtual Machine", "A fatal exception has occurred"},
	Signs: Signs{
		ExpiredCertificate: {
			"certificate has expired", "certificate expired", "certificate is not yet valid", "tls: expired certificate", // OpenSSL and Go
			"CertificateExpiredException", "CertificateNotYetValidException", "validity check failed", "certificate_expired", // Java
		},
		UntrustedCertificate: {
			"certificate verify failed", "alert unknown ca", // OpenSSL
			"certificate signed by unknown authority", "tls: unknown certificate authority", "tls: bad certificate", "x509: certificate is valid for", // Go
			"PKIX path building failed", "Path does not chain with any of the trust anchors", // Java
		},
	},
	FatalSigns: Signs{
		LowMemory:    {"insufficient memory for the Java Runtime", "Could not reserve enough space", "killed by the OOM killer", "Failed with result 'oom-kill'"},
		BusyResource: {"unable to create*native thread"}, // Java calls this OutOfMemoryError
		BadSetting:   {"Unrecognized VM option", "Improperly specified VM option"},
	},
}

// Reader reads logs in several dialects at once.
type Reader struct {
	dialects []Dialect
	// signs is the table of causes. If an entry has several signs, the first counts.
	signs []sign
}

// NewReader returns a reader of the dialects, and of the words that all servers share.
func NewReader(dialects ...Dialect) *Reader {
	r := &Reader{dialects: append(slices.Clone(dialects), common)}
	add := func(causes ...Cause) {
		for _, cause := range causes {
			for _, d := range r.dialects {
				r.signs = append(r.signs, sign{cause, false, d.Signs[cause]}, sign{cause, true, d.FatalSigns[cause]})
			}
		}
	}
	// A server that cannot open a file often calls that a bad setting too, so the bad settings come late. The words for damage are the
	// most general, and come last.
	add(ExpiredCertificate, UntrustedCertificate, RefusedLogin, MissingSegment, LostMember, UnformattedStorage, MissingPermission, LoosePermissions,
		LowMemory, OpenFilesLimit, BusyResource, FullDisk, AddressInUse, MissingAddress, BrokenStorage, FileSizeLimit, MissingLibrary, ForeignProgram,
		WrongFileType, MissingFile, UnknownHost, FailedConnection)
	r.signs = append(r.signs, systemErrors...)
	add(BadSetting, DamagedData)
	r.signs = slices.DeleteFunc(append(r.signs, damage), func(s sign) bool { return len(s.patterns) == 0 })
	return r
}

// marks reports whether a line matches one list of any dialect.
func (r *Reader) marks(line string, list func(*Dialect) []string) bool {
	for i := range r.dialects {
		if matchesAny(line, list(&r.dialects[i])) {
			return true
		}
	}
	return false
}

// The lists of a Dialect.
func aboutClients(d *Dialect) []string { return d.AboutClients }
func survived(d *Dialect) []string     { return d.Survived }
func lastErrors(d *Dialect) []string   { return d.LastErrors }
func echoes(d *Dialect) []string       { return d.Echoes }
func falseErrors(d *Dialect) []string  { return d.FalseErrors }
func crashReports(d *Dialect) []string { return d.CrashReports }

func (r *Reader) eventOf(line string) event {
	for _, d := range r.dialects {
		for at, patterns := range [...][]string{started: d.Started, ready: d.Ready, stopping: d.Stopping, stopped: d.Stopped} {
			if matchesAny(line, patterns) {
				return event(at)
			}
		}
	}
	return none
}

// Instead says in whole sentences what helps, if no start can succeed with a cause. It returns "" for the other causes.
func (r *Reader) Instead(c Cause) string {
	for _, d := range r.dialects {
		if cure := d.Cures[c]; cure != "" {
			return "If its volume is only not mounted, mount it and retry. " + cure
		}
	}
	return ""
}
