package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/wait"
)

// breakJournal makes every write to the open journal in dir fail, until repair is called. It swaps the journal's file descriptor for
// a read-only one, which needs neither root nor a separate file system.
func breakJournal(t *testing.T, dir string) (repair func()) {
	t.Helper()
	readOnly, err := os.Open(filepath.Join(dir, "journal.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	journal, _ := readOnly.Stat()
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		fd, _ := strconv.Atoi(filepath.Base(link))
		if file, err := os.Stat(link); err != nil || !os.SameFile(file, journal) || fd == int(readOnly.Fd()) {
			continue
		}
		writable, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err := errors.Join(err, unix.Dup3(int(readOnly.Fd()), fd, unix.O_CLOEXEC)); err != nil {
			t.Fatal(err)
		}
		repair = sync.OnceFunc(func() {
			if err := errors.Join(unix.Dup3(writable, fd, unix.O_CLOEXEC), unix.Close(writable)); err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(repair)
		return repair
	}
	t.Fatal("the journal is not open")
	return nil
}

// waitsFor waits until an action reports the given wait reason, and returns its state.
func (s *served) waitsFor(id, reason string) (state wire.State) {
	s.t.Helper()
	wait.Until(s.t, "the action to wait for "+reason, func() bool {
		action, _ := s.Get(s.t.Context(), wire.Agent{URL: s.url}, id, 0)
		state = action.State
		return strings.Contains(state.Waiting, reason)
	})
	return state
}

func TestNoRequestIsConfirmedThatTheJournalCouldNotStore(t *testing.T) {
	t.Parallel()
	dir, gate := t.TempDir(), filepath.Join(t.TempDir(), "gate")
	started := make(chan struct{}, 3)
	s := serve(t, agent.Config{DataDir: dir, OnStart: func(wire.Action) { started <- struct{}{} },
		Actions: map[string]agent.Command{"block": sh("until test -e " + gate + "; do sleep 0.01; done")}})
	at := wire.Agent{URL: s.url}
	s.post(wire.KindExternalPrefix+"block", "", meta("i", 1, ""))
	queued := s.post(wire.KindSuccess, "", nil)
	<-started
	repair := breakJournal(t, dir)

	refused, unseen := uuid.NewString(), uuid.NewString()
	_, postErr := s.Post(t.Context(), at, request(refused, wire.KindSuccess, "", nil), 0)
	_, termErr := s.Post(t.Context(), at, request(refused, wire.KindSuccess, "", meta("i", 2, "")), 0)
	_, cancelErr := s.Cancel(t.Context(), at, queued, wire.CancelRequest{})
	_, forbidErr := s.Cancel(t.Context(), at, unseen, wire.CancelRequest{})
	for want, err := range map[string]error{"write action " + refused: postErr, "write term 2": termErr,
		"write the cancellation of action " + queued: cancelErr, "write the cancellation of action " + unseen: forbidErr} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want the error %q; got %v", want, err)
		}
	}

	repair()
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{refused, unseen} { // the agent has stored neither these IDs nor the term
		if _, err := s.Post(t.Context(), at, request(id, wire.KindSuccess, "", meta("i", 1, "")), 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{queued, refused, unseen} {
		if state := s.end(id); state.Phase != wire.PhaseDone {
			t.Errorf("want the action DONE once the journal works; got %+v", state)
		}
	}
}

func TestAnActionNeitherStartsNorEndsWhileTheJournalCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "out")
	reached, goOn := make(chan struct{}), make(chan struct{})
	pause := func() {
		select {
		case reached <- struct{}{}:
			<-goOn
		case <-t.Context().Done():
		}
	}
	s := serve(t, agent.Config{DataDir: dir, OnStart: func(wire.Action) { pause() }, OnEnd: pause,
		Actions: map[string]agent.Command{"note": sh("echo ran >>" + out)}})
	ran := func() int {
		lines, _ := os.ReadFile(out)
		return strings.Count(string(lines), "ran")
	}
	first, second := s.post(wire.KindExternalPrefix+"note", "", nil), s.post(wire.KindExternalPrefix+"note", "", nil)

	<-reached // the start of the first action is in the journal
	repair := breakJournal(t, dir)
	goOn <- struct{}{}
	if state := s.waitsFor(first, "cannot write the end"); state.Phase != wire.PhaseRunning || ran() != 1 {
		t.Errorf("want the action RUNNING after its command; got %s after %d commands", state.Phase, ran())
	}
	repair()

	<-reached // the end of the first action is in the journal
	repair = breakJournal(t, dir)
	goOn <- struct{}{}
	if state := s.waitsFor(second, "cannot write the start"); state.Phase != wire.PhaseNew || ran() != 1 {
		t.Errorf("want the second action not started; got %s after %d commands", state.Phase, ran())
	}
	repair()

	<-reached
	if state := s.waitsFor(second, ""); state.Phase != wire.PhaseRunning || state.Waiting != "" {
		t.Errorf("want the second action RUNNING, without a wait; got %+v", state)
	}
	close(goOn)
	if a, b := s.end(first), s.end(second); a.Phase != wire.PhaseDone || b.Phase != wire.PhaseDone || ran() != 2 {
		t.Errorf("want both actions DONE, with one command each; got %s and %s after %d commands", a.Phase, b.Phase, ran())
	}
}
