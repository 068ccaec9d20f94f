package datastore

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/config"
)

const (
	fullDisk   = "write a-secret: No space left on device"
	portTaken  = "FATAL:  bind: Address already in use"
	startAgain = "LOG:  starting PostgreSQL 15"
)

// loggedServer is a log file, and the search of that file.
type loggedServer struct {
	*testing.T
	server *server
	search *logSearch
	path   string
}

func newLoggedServer(t *testing.T) loggedServer {
	s := loggedServer{T: t, server: &server{timeout: time.Minute, pending: newPendingFile(t.TempDir())}, path: filepath.Join(t.TempDir(), "the log")}
	s.server.openLogs(Config{File: config.Datastore{LogFile: s.path}})
	s.search = s.server.log
	t.Cleanup(s.search.close)
	return s
}

func (s loggedServer) logs(lines ...string) {
	file, err := os.OpenFile(s.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		s.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteString(strings.Join(lines, "\n") + "\n"); err != nil {
		s.Fatal(err)
	}
}

func withStatus(status, cause string) *serverStatus {
	s := new(serverStatus)
	s.Status = status
	if cause != "" {
		s.Degrade(status, reason.Text(cause))
	}
	return s
}

// wantReason checks the reason of a status after a new search.
func (s loggedServer) wantReason(status *serverStatus, want string) {
	s.Helper()
	s.server.markLogs()(s.Context(), status)
	s.search.searched = time.Time{}
	<-s.search.refresh()
	if got := s.search.reason(s.Context(), status).Error(); got != want {
		s.Errorf("want %q; got %q", want, got)
	}
}

func TestOnlyLinesSinceTheLastHealthyCheckOrStartNameACause(t *testing.T) {
	s, down := newLoggedServer(t), withStatus(wire.StatusUnavailable, "down")
	s.logs(fullDisk)
	s.wantReason(down, "down") // the line could be of any age
	s.logs(startAgain, portTaken)
	s.wantReason(down, "its log reports an address that is already in use; down")
	s.wantReason(withStatus(wire.StatusHealthy, ""), "")
	s.wantReason(down, "down")
	s.logs(fullDisk)
	s.wantReason(down, "its log reports a full disk; down")
	s.logs(startAgain)
	s.wantReason(down, "down")
}

func TestAnOldProcessThatIsHealthyHidesNoErrorOfItsSuccessor(t *testing.T) {
	s := newLoggedServer(t)
	s.search.skip()
	if err := s.server.pending.change(func(p *pendingWork) { p.Stop = &stop{Until: time.Now().Add(time.Hour)} }); err != nil {
		t.Fatal(err)
	}
	s.logs(startAgain, portTaken)
	s.wantReason(withStatus(wire.StatusHealthy, ""), "")
	s.wantReason(withStatus(wire.StatusUnavailable, "down"), "its log reports an address that is already in use; down")
}

func TestACauseOutlastsAFloodOfLinesButNotARestart(t *testing.T) {
	s, behind := newLoggedServer(t), withStatus(wire.StatusUnhealthy, "behind")
	s.search.skip()
	s.logs(fullDisk)
	s.wantReason(behind, "its log reports a full disk; behind")
	s.logs(strings.Repeat("something else\n", maxLogRead/10))
	s.wantReason(behind, "its log reports a full disk; behind")
	s.search.skip()
	s.wantReason(behind, "behind")
}

func TestTheLogIsNotQuotedAgainstWhatTheServerTells(t *testing.T) {
	s := newLoggedServer(t)
	s.logs(startAgain, portTaken)
	s.wantReason(withStatus(wire.StatusJoining, "loading"), "loading")
	s.logs(fullDisk)
	explained, refused := withStatus(wire.StatusUnhealthy, "too stale"), withStatus(wire.StatusUnknown, "wrong password")
	explained.Explained, refused.err = true, errors.New("wrong password")
	s.wantReason(explained, "too stale")
	s.wantReason(refused, "wrong password")
}

func TestACauseReplacesTheAdviceToRaiseTheTimeout(t *testing.T) {
	s, hung := newLoggedServer(t), &serverStatus{Facts: driver.Degraded(wire.StatusUnknown, noAnswerWithin(time.Second))}
	hung.hangs, hung.err = true, context.DeadlineExceeded
	s.wantReason(hung, "no answer within 1s; see datastore.timeout")
	s.logs(startAgain, fullDisk)
	s.wantReason(hung, "its log reports a full disk; no answer within 1s")
}

func TestAFailedStartHasTheCauseOfAnyTry(t *testing.T) {
	s := newLoggedServer(t)
	s.logs(fullDisk)
	s.search.skip()
	s.logs(startAgain, portTaken, startAgain)
	if got := search(s.search.read(t.Context(), s.search.position())).Down; got != "an address that is already in use" {
		t.Errorf("want the cause of the earlier try; got %q", got)
	}
}

func TestAJournalThatHangsDoesNotHoldUpAStatusCheck(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "journalctl"), []byte("#!/bin/sh\nexec sleep 600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	search := (&logSearch{named: logPlaces{Ref: supervisor.Ref{Unit: "db"}}, host: host.New(&config.Datastore{}, nil, nil), timeout: time.Hour}).open()
	defer search.close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if got := search.reason(ctx, withStatus(wire.StatusUnavailable, "down")).Error(); got != "down" {
		t.Errorf("want the reason unchanged; got %q", got)
	}
}

func TestTheCommandPrintsExactlyTheEntryThatEndedTheServer(t *testing.T) {
	const entry = "ERROR Exiting\njava.io.IOException: no\n"
	for name, earlier := range map[string]int64{"by its line": 100, "by its offset": maxLinesCounted + 100} {
		s := newLoggedServer(t)
		s.logs("an old line")
		if err := os.Truncate(s.path, earlier); err != nil {
			t.Fatal(err)
		}
		s.logs("")
		s.search.skip()
		s.logs("INFO starting", "", entry+"\tat a.b(C.java:1)", "Caused by: this", "\t... 1 more", "INFO bye")
		found := search(s.search.read(t.Context(), s.search.position()))
		printed, err := exec.Command("/bin/sh", "-c", found.command).CombinedOutput()
		if want := entry + "Caused by: this\n"; string(printed) != want || err != nil {
			t.Errorf("%s: want %q; got %q, %v from %s", name, want, printed, err, found.command)
		}
		if earlier == 100 && found.place != "line 5 of "+s.path {
			t.Errorf("want line 5; got %s", found.place)
		}
	}
}

func TestTheStatusOfADeadServerSaysHowToReadItsError(t *testing.T) {
	s, down := newLoggedServer(t), withStatus(wire.StatusUnavailable, "down")
	s.logs("FATAL:  a-secret is broken")
	<-s.search.refresh()
	s.server.explain(t.Context(), down)
	if want := "sed -n 1p '" + s.path + "'"; !strings.Contains(down.Reason, want) || strings.Contains(down.Reason, "a-secret") {
		t.Errorf("want %s, and no text of the log; got %s", want, down.Reason)
	}
}

func TestOfALogWhoseNameChangesTheNewestFileCounts(t *testing.T) {
	s := newLoggedServer(t)
	s.search.named, s.search.places = logPlaces{}, logPlaces{User: &machine.User{}, Files: []string{s.path + "-*"}}
	base := s.path
	s.path = base + "-Tue"
	s.logs(startAgain, "FATAL:  "+fullDisk)
	if err := os.Chtimes(s.path, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	s.search.skip()
	s.wantReason(withStatus(wire.StatusUnavailable, "down"), "down")
	s.search.from.at = time.Now().Add(-time.Minute) // a file's time comes from a coarser clock
	s.path = base + "-Mon"
	s.logs(startAgain, portTaken)
	s.wantReason(withStatus(wire.StatusUnavailable, "down"), "its log reports an address that is already in use; down")
}

func TestALogIsReadOnlyAsTheServersUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Log("only root can act as another user")
		return
	}
	const user = 65534
	for name, c := range map[string]struct {
		script     string
		seen, read bool
	}{
		"its own file":                      {"chown 65534 d/log", true, true},
		"a file of root":                    {"true", true, false},
		"a link to its own file":            {"mv d/log real; chown 65534 real; ln -s ../real d/log", true, true},
		"never seen, and its own file":      {"chown 65534 d/log", false, true},
		"never seen, and only root's path":  {"true", false, true},
		"never seen, in a user's directory": {"chown 65534 d", false, false},
		"never seen, in an open directory":  {"chmod 777 d", false, false},
		"never seen, behind a user's link":  {"mv d real; ln -s real d; chown -h 65534 d", false, false},
		"never seen, linked into a user's":  {"mkdir u; mv d u/; chown 65534 u; ln -s u/d d", false, false},
		"never seen, and a link to root's":  {"mv d/log real; ln -s ../real d/log; chown -h 65534 d/log", false, false},
	} {
		dir := t.TempDir()
		setUp := exec.Command("/bin/sh", "-ec", "chmod 755 . ..; mkdir -m 755 d; echo 'FATAL:  no' >d/log; chmod 600 d/log; "+c.script)
		setUp.Dir = dir
		if printed, err := setUp.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, printed)
		}
		l := &logSearch{named: logPlaces{Files: []string{filepath.Join(dir, "d/log")}}}
		if c.seen {
			l.places.User = &machine.User{UID: user, GID: user}
		}
		if log := l.read(t.Context(), nil)[0]; (len(log.entries) > 0) != c.read || (log.err == nil) != c.read {
			t.Errorf("%s: want it read: %t; got %d entries, %v", name, c.read, len(log.entries), log.err)
		}
	}
}

func TestAnExcerptOfALogIsShortAndLacksLikelyPasswords(t *testing.T) {
	log := Logs().Parse(strings.Repeat(strings.Repeat("x", 9000)+"\n", 50) + ">>> 'requirepass hunter2 x'\n>>> 'user app on >hunter2 +gte'\n" +
		"conninfo \"host=a password=hunter2\"\ndial mongodb://app:hunter2@db\nBad directive\n")
	got := excerpt(log.Tail(), func(text string) string { return text })
	if strings.Contains(got, "hunter2") || !strings.HasSuffix(got, "Bad directive") || len(got) > 20<<10 {
		t.Errorf("want the last lines, without the password; got %s", got)
	}
}

func TestAmongTheOpenFilesTheMainLogIsFound(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"gc.log", "shop_deprecation.log", "shop.log", "shop.db"} {
		file, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
	}
	kind, _ := kindNamed("opensearch")
	s := &server{kind: kind, driver: probed{}, timeout: time.Minute, pending: newPendingFile("")}
	if got := s.findLogs(t.Context(), os.Getpid()); got.lastingFile() != filepath.Join(dir, "shop.log") || got.User.UID != os.Getuid() {
		t.Errorf("want shop.log, and this user; got %+v", got)
	}
}
