package controller_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// audit returns the audit entries, oldest first, formatted as "alice pause-run c test RUN".
func (h *installation) audit(runs ...string) []string {
	h.t.Helper()
	entries, _, err := h.store.AuditEntries(h.t.Context(), store.AuditFilter{}, store.Page{})
	if err != nil {
		h.t.Fatal(err)
	}
	var lines []string
	for _, entry := range slices.Backward(entries) {
		if entry.Result != record.AuditDone {
			h.t.Errorf("want an entry that is done; got %+v", entry)
		}
		target := entry.Target
		if slices.Contains(runs, target.RunID) {
			target.RunID = "RUN"
		}
		line := append([]string{entry.Caller.Name, entry.Operation, target.Cluster, target.Playbook, target.RunID, target.Stage, target.Node}, target.Objects...)
		lines = append(lines, strings.Join(slices.DeleteFunc(line, func(s string) bool { return s == "" }), " "))
	}
	return lines
}

func (h *installation) wantAudit(got []string, want ...string) {
	h.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Errorf("audit (-want +got):\n%s", diff)
	}
}

func by(name, operation string) record.Request {
	return record.Request{Actor: name, Caller: record.Caller{Name: name, Kind: record.CallerUser}, Operation: operation}
}

func TestWhatARequestDoesIsInTheAuditOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer h.kill()
		ctx := t.Context()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond) // audit entries are sorted by timestamp
		}
		apply := by("alice", "apply")
		_, err := h.current.Apply(ctx, record.Documents{Schedules: []record.Schedule{hourly()}, Freezes: frozen("sales", time.Hour, 2*time.Hour, "x").Freezes},
			apply.Record(), nil)
		check(err)
		started := by("alice", "start-run")
		started.Key, started.Digest = "k", "d"
		id := h.start(started, record.RunRequest{}).ID
		check(nil)
		if again := h.start(started, record.RunRequest{}).ID; again != id {
			t.Errorf("the repeated request has started run %s", again)
		}
		command := func(name string, command record.Command) error {
			_, err := h.current.Command(ctx, by(name, string(command.Verb)), id, command)
			return err
		}
		check(command("bob", record.Command{Verb: record.VerbPause}))
		h.await(id, record.RunPaused)
		if err := command("bob", record.Command{Verb: record.VerbPause}); !errors.As(err, new(*record.RejectedError)) {
			t.Errorf("the second pause is answered %v", err)
		}
		check(command("alice", record.Command{Verb: record.VerbCancel}))
		check(h.current.Suspend(ctx, by("alice", "suspend"), "s", true))
		check(h.current.DeleteSchedule(ctx, by("alice", "delete-schedule"), "s"))
		check(h.current.DeleteFreeze(ctx, by("alice", "delete-freeze"), "sales"))
		if err := h.current.DeleteFreeze(ctx, by("alice", "delete-freeze"), "sales"); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("the second deletion is answered %v", err)
		}
		h.wantAudit(h.audit(id), "alice apply schedule/s freeze/sales", "alice start-run c test RUN", "bob pause c test RUN", "alice cancel c test RUN",
			"alice suspend schedule/s", "alice delete-schedule schedule/s", "alice delete-freeze freeze/sales")
	})
}

// The store does not respond to a commit. The test covers both an applied and a lost commit.
func TestACommitInDoubtIsInTheAuditOnce(t *testing.T) {
	for _, applied := range []bool{false, true} {
		t.Run(fmt.Sprint("applied=", applied), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newInstallation(t, 2, slow)
				h.lead()
				defer h.kill()
				h.memory.FailNext("Create", applied)
				id := h.start(by("alice", "start-run"), record.RunRequest{}).ID
				time.Sleep(100 * time.Millisecond)
				h.memory.FailNext("Commit", applied)
				if _, err := h.current.Command(t.Context(), by("alice", "pause-run"), id, record.Command{Verb: record.VerbPause}); err != nil {
					t.Fatal(err)
				}
				h.await(id, record.RunPaused)
				h.wantAudit(h.audit(id), "alice start-run c test RUN", "alice pause-run c test RUN")
			})
		})
	}
}
