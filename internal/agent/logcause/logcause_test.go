package logcause_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/logcause"
)

const start = "Starting db.service...\n"

func parse(log string) logcause.Log { return datastore.Logs().Parse(log) }

// recorded joins the files with a name from this package's testdata and that of the drivers.
func recorded(t testing.TB, name string) (all string) {
	files, _ := filepath.Glob("../driver/*/testdata/" + name)
	for _, file := range append(files, "testdata/"+name) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all += string(text)
	}
	return all
}

// Real servers have written the lines of log_lines.txt. A heading names their cause, or is "start" or "nothing".
func TestRealLinesHaveTheirCause(t *testing.T) {
	var want string
	for line := range strings.Lines(recorded(t, "log_lines.txt")) {
		if heading, is := strings.CutPrefix(line, "== "); is {
			want = strings.TrimSpace(heading)
			continue
		}
		got := string(parse(start + line).Find().Down)
		if _, starts := parse(line).LastStart(); starts {
			got += "start"
		} else if got == "" {
			got = "nothing"
		}
		if got != want {
			t.Errorf("want %q; got %q for %s", want, got, line)
		}
	}
}

func TestOnlyALoginBetweenMembersCounts(t *testing.T) {
	for line, want := range map[string]logcause.Cause{
		`[Warning] Access denied for user 'app'@'localhost' (using password: YES)`:                            "",
		`[ERROR] Slave I/O: error connecting to master 'repl@db:3306' message: Access denied for user 'repl'`: logcause.RefusedLogin,
		`{"msg":"Failed to authenticate","attr":{"user":"app","error":"AuthenticationFailed"}}`:               "",
		`{"msg":"Failed to authenticate","attr":{"user":"__system","error":"AuthenticationFailed"}}`:          logcause.RefusedLogin,
		`INFO Failed authentication with /10.0.0.7 (Authentication failed: Invalid username or password)`:     "",
		`{"level":"warn","msg":"failed to apply request","error":"auth: permission denied"}`:                  "",
	} {
		if got := parse(line).Find().Down; got != want {
			t.Errorf("want %q; got %q for %s", want, got, line)
		}
	}
}

// recording is a shortened log of a real server.
type recording struct {
	name, log string
	cause     logcause.Cause
	ending    []string
}

// recordings reads log_endings.txt. A heading names the failure and its cause, and > marks the lines of the ending.
func recordings(t testing.TB) (all []recording) {
	for line := range strings.Lines(recorded(t, "log_endings.txt")) {
		line = strings.TrimSuffix(line, "\n")
		if heading, is := strings.CutPrefix(line, "== "); is {
			name, cause, _ := strings.Cut(heading, ": ")
			all = append(all, recording{name: name, cause: logcause.Cause(strings.TrimPrefix(cause, "no known cause"))})
			continue
		}
		r := &all[len(all)-1]
		r.log += line[min(2, len(line)):] + "\n"
		if marked, is := strings.CutPrefix(line, "> "); is {
			marked, _, hasStack := strings.Cut(marked, `,"stacktrace":`)
			if hasStack {
				marked += "}"
			}
			r.ending = append(r.ending, marked)
		}
	}
	return all
}

func texts(lines []logcause.Line) (all []string) {
	for _, line := range lines {
		all = append(all, line.Text)
	}
	return all
}

func TestTheEndingOfARealLogIsFoundWhateverCameBefore(t *testing.T) {
	all := recordings(t)
	for _, r := range all {
		before := map[string]string{"alone": "", "after the same failure": r.log}
		for _, clean := range all {
			if server, is := strings.CutSuffix(clean.name, "-clean"); is && strings.HasPrefix(r.name, server) {
				before["after a clean stop"] = clean.log
			}
		}
		for when, earlier := range before {
			found := parse(earlier + r.log).Find()
			if got := texts(found.Ending.Lines); found.Down != r.cause || !slices.Equal(got, r.ending) {
				t.Errorf("%s, %s: want %q in\n%s\ngot %q in\n%s", r.name, when, r.cause, strings.Join(r.ending, "\n"), found.Down, strings.Join(got, "\n"))
			}
		}
	}
}

func TestWhatAServerHasSurvivedDidNotEndIt(t *testing.T) {
	const postmaster = "12:00 [7] LOG:  starting PostgreSQL 15\n"
	for name, log := range map[string]string{
		"an early client":         postmaster + "12:00 [9] FATAL:  the database system is starting up\n",
		"a client's setting":      postmaster + `12:00 [9] FATAL:  unrecognized configuration parameter "x"` + "\n",
		"a client's name":         `FATAL:  role "No space left on device" does not exist` + "\n",
		"a client's statement":    postmaster + "12:00 [9] LOG:  could not: No space left on device\n12:00 [9] CONTEXT:  PL/pgSQL function f() at RAISE\n",
		"a client's application":  `{"s":"I","ctx":"conn7","msg":"client metadata","attr":{"name":"No space left on device"}}` + "\n",
		"output without an error": "stopping ...\nclosed\n",
		"a notice":                start + "12:00 0 [Note] InnoDB: Cannot open 'ib_buffer_pool': No such file or directory\n",
		"an error while it ran":   "7:S 01 Jan 2027 12:00:00.000 # Error condition on socket for SYNC: Connection refused\n",
		"an error before it ran":  start + "12:00 0 [ERROR] Can't open shared library: No such file or directory\n12:00 0 [Note] mariadbd: ready for connections.\n",
		"damage that it repaired": start + "12:00 0 [ERROR] Table 't' is corrupt\n12:00 0 [Note] mariadbd: ready for connections.\n",
		"a handled exception": "12:00 ERROR: get_cluster\nTraceback (most recent call last):\n  File \"a.py\", line 1, in load\n" +
			"  File \"b.py\", line 1, in <module>\nOSError: Connection refused\n",
		"an error during a stop":  "Stopping db.service...\n[main] ERROR Log - java.nio.file.NoSuchFileException: /a\nStopped db.service.\n" + start,
		"what systemd says later": start + "db.service: Main process exited, code=killed, status=9/KILL\ndb.service: Failed with result 'signal'.\n",
	} {
		if found := parse(log).Find(); found.Down != "" || found.Ending.Lines != nil {
			t.Errorf("%s: want nothing; got %+v", name, found)
		}
	}
}

func TestAnErrorOfTheSystemHasOneCauseInAllLanguages(t *testing.T) {
	for want, lines := range map[logcause.Cause][]string{
		logcause.OpenFilesLimit: {"open: Too many open files", "panic: open db: too many open files", "java.nio.file.FileSystemException: /a: Too many open files"},
		logcause.MissingFile:    {"open: No such file or directory", "panic: open db: no such file or directory", "java.nio.file.NoSuchFileException: /a"},
		logcause.MissingAddress: {"bind: Cannot assign requested address", "panic: bind: cannot assign requested address"},
		logcause.BrokenStorage:  {"read: Input/output error", "panic: read db: input/output error", "java.io.IOException: Input/output error"},
		logcause.MissingLibrary: {"db: error while loading shared libraries: libz.so.1: cannot open shared object file: No such file or directory"},
		logcause.LowMemory:      {"db.service: A process of this unit has been killed by the OOM killer.", "Terminating due to java.lang.OutOfMemoryError: Java heap space"},
	} {
		for _, line := range lines {
			if got := parse(line + "\ndb.service: Main process exited, code=exited, status=1/FAILURE\n").Find(); got.Down != want || len(got.Ending.Lines) != 1 {
				t.Errorf("want %q; got %+v for %s", want, got, line)
			}
		}
	}
}

func TestTheFirstFatalErrorIsFoundBehindALongShutdown(t *testing.T) {
	log := start + "ERROR Encountered fatal fault: Too many open files\n" + strings.Repeat("INFO shutting down\n", 200) + "ERROR Exiting Kafka\n"
	if got := parse(log).Find(); got.Down != logcause.OpenFilesLimit || len(got.Ending.Lines) != 2 {
		t.Errorf("want both errors, and the cause of the first; got %+v", got)
	}
}

func TestTheExitStatusOfGalerasScriptIsNoErrorOfTheSystem(t *testing.T) {
	got := parse(start + "[ERROR] WSREP: Process completed with error: wsrep_sst_rsync --role 'joiner': 1 (Operation not permitted)\n").Find()
	if got.Down != "" || len(got.Ending.Lines) != 1 {
		t.Errorf("want the entry without a cause; got %+v", got)
	}
}

func TestTheEndingCountsAndARunningServerHasSurvivedFatalSigns(t *testing.T) {
	got := parse("Unable to AUTH to MASTER\nWARN write: No space left on device\nFATAL bind: Address already in use\nINFO bye\n").Find()
	if got.Down != logcause.AddressInUse || got.Running != logcause.FullDisk {
		t.Errorf("want the address for a dead server, and the disk for a running one; got %+v", got)
	}
}

func TestAnyOtherCauseOutranksDamage(t *testing.T) {
	for log, want := range map[string]logcause.Cause{
		"ERROR open db: Permission denied\nFATAL the database may be corrupt\n": logcause.MissingPermission,
		"[ERROR] unknown variable 'innodb_corrupt_table_action=warn'\n":         logcause.BadSetting,
	} {
		if got := parse(start + log).Find(); got.Down != want || got.Running != "" {
			t.Errorf("want %q, only for a dead server; got %+v for %s", want, got, log)
		}
	}
}

func TestAnExpiryExplainsTheRejectionsThatFollow(t *testing.T) {
	if got := parse("x509: certificate has expired\nremote error: tls: bad certificate\n").Find().Running; got != logcause.ExpiredCertificate {
		t.Errorf("want the expiry; got %q", got)
	}
}

func TestLastStartDropsTheLinesOfEarlierStarts(t *testing.T) {
	got, found := parse("[Note] Starting MariaDB 10\nold\n[Note] Starting MariaDB 11\nnew\n").LastStart()
	if want := []logcause.Line{{Number: 3, Text: "[Note] Starting MariaDB 11"}, {Number: 4, Text: "new"}}; !slices.Equal(got.Tail(), want) || !found {
		t.Errorf("want %v; got %v", want, got.Tail())
	}
}

func FuzzNothingButAKnownCauseComesOut(f *testing.F) {
	f.Add("a-secret: No space left on device\n")
	for _, r := range recordings(f) {
		f.Add(r.log)
	}
	f.Fuzz(func(t *testing.T, log string) {
		found := parse(log).Find()
		for _, cause := range []logcause.Cause{found.Down, found.Running} {
			if cause != "" && !datastore.Logs().Knows(cause) || strings.Contains(string(cause), ";") {
				t.Errorf("want a cause of the table, without a semicolon; got %q", cause)
			}
		}
		last := 0
		for _, line := range found.Ending.Lines {
			if line.Number <= last || line.Number > strings.Count(log, "\n")+1 || len(found.Ending.Lines) > logcause.MaxLines {
				t.Fatalf("want a few lines of the log, in their order; got %v", found.Ending.Lines)
			}
			last = line.Number
		}
	})
}
