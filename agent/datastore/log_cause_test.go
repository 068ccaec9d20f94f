package datastore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
)

const (
	fullDisk   = "write a-secret: No space left on device"
	portTaken  = "bind: Address already in use"
	startAgain = "LOG:  starting PostgreSQL 15"
)

// loggedServer is a log file, and the search of that file.
type loggedServer struct {
	*testing.T
	search *logSearch
}

func newLoggedServer(t *testing.T) loggedServer {
	s := loggedServer{t, newLogSearch(&config.Datastore{LogFile: filepath.Join(t.TempDir(), "log"), Timeout: time.Minute}, nil)}
	t.Cleanup(s.search.close)
	return s
}

func (s loggedServer) logs(lines ...string) {
	file, err := os.OpenFile(s.search.file.LogFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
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
	s.search.observe(status)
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
	if got := s.search.failure(t.Context()); got != "an address that is already in use" {
		t.Errorf("want the cause of the earlier try; got %q", got)
	}
}

func TestAJournalThatHangsDoesNotHoldUpAStatusCheck(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "journalctl"), []byte("#!/bin/sh\nexec sleep 600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	search := newLogSearch(&config.Datastore{Unit: "db", Timeout: time.Hour}, nil)
	defer search.close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if got := search.reason(ctx, withStatus(wire.StatusUnavailable, "down")).Error(); got != "down" {
		t.Errorf("want the reason unchanged; got %q", got)
	}
}
