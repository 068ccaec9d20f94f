package replica_test

import (
	"compress/gzip"
	"database/sql"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/stored"
	"github.com/replicante-io/playbooks/tests/wait"
)

// writtenBefore returns the dumps or backups of the stores that earlier versions wrote. See tests/robustness/upgrade/written_test.go.
func writtenBefore(t *testing.T, file string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("testdata", "written-by-*", file))
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no testdata/written-by-*/%s, %v", file, err)
	}
	texts := make([]string, len(files))
	for i := range files {
		text, err := os.ReadFile(files[i])
		if err != nil {
			t.Fatal(err)
		}
		texts[i] = string(text)
	}
	return texts
}

func continuesSQLite(t *testing.T, i *installation) {
	for _, statements := range i.written {
		url := i.sqlite()
		db, err := sql.Open("sqlite", url[len("sqlite://"):])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := db.Exec(statements); err != nil {
			t.Fatal(err)
		}
		continues(t, i, i.config("core-1", url), false)
		// The SQL views must include the fields that the earlier version did not have.
		var columns int
		if err := db.QueryRow("SELECT count(also_requested_by) + count(*) FROM playbook_runs").Scan(&columns); err != nil || columns < 3 {
			t.Errorf("the view of runs: %d, %v", columns, err)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}

func restoresSQLite(t *testing.T, i *installation) {
	for _, backup := range i.backups {
		restoreAndContinue(t, i, i.config("core-1", i.sqlite()), backup)
	}
}

// restoreAndContinue restores a compressed backup of an earlier version, and continues its runs.
func restoreAndContinue(t *testing.T, i *installation, c replica.Config, compressed string) {
	reader, err := gzip.NewReader(strings.NewReader(compressed))
	stored.Must(t, err)
	backup, err := io.ReadAll(reader)
	path := filepath.Join(t.TempDir(), "backup")
	stored.Must(t, err, os.WriteFile(path, backup, 0o600))
	stored.Must(t, replica.Restore(t.Context(), &c.Core, path, true, io.Discard))
	continues(t, i, c, true)
}

// continues starts a replica on an earlier version's store. The store has a finished run, a run that awaits approval, and a
// queued run. After a restore, the open runs must pause first.
func continues(t *testing.T, i *installation, c replica.Config, restored bool) {
	s, err := replica.OpenStore(c.Core, store.Config{}, nil, etcdtest.Log(t, "store"))
	if err != nil {
		t.Fatal(err)
	}
	term, err := s.Term(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := replica.AdoptEtcd(t.Context(), i.etcd, i.prefix, term); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	i.agent("node-01")
	i.agent("node-02")
	r := i.start(c, nil)
	r.ready()
	runs, err := r.plane.Runs(t.Context(), client.RunFilter{})
	if err != nil || len(runs) != 3 {
		t.Fatalf("%d runs, %v", len(runs), err)
	}
	ended, approved, queued := runs[2], runs[1], runs[0]
	if nodes, err := r.plane.RunNodes(t.Context(), ended.ID, nil, 0); err != nil || ended.State != record.RunDone || len(nodes) != 2 || nodes[1].State != record.NodeDone {
		t.Errorf("the run that had ended is %s, with %+v, %v", ended.State, nodes, err)
	}
	if events, err := r.plane.Events(t.Context(), ended.ID, 0); err != nil || len(events) == 0 || events[0].Type != record.EventRunCreated {
		t.Errorf("its events: %+v, %v", events, err)
	}
	resume := func(id string) {
		wait.Until(t, "the restored run pauses", func() bool {
			run, err := r.plane.Run(t.Context(), id)
			return err == nil && run.State == record.RunPaused
		})
		_, err := r.plane.Command(t.Context(), id, record.Command{Verb: record.VerbResume})
		stored.Must(t, err)
	}
	if restored {
		resume(approved.ID)
		wait.Until(t, "the run waits for its approval again", func() bool {
			run, err := r.plane.Run(t.Context(), approved.ID)
			return err == nil && run.Waiting != nil && run.Waiting.For == record.WaitApproval
		})
	}
	if _, err := r.plane.Command(t.Context(), approved.ID, record.Command{Verb: record.VerbApprove, Stage: "second"}); err != nil {
		t.Fatal(err)
	}
	if restored {
		resume(queued.ID) // it pauses when it leaves the queue
	}
	for _, id := range []string{approved.ID, queued.ID} {
		var run record.Run
		pauses := 0
		wait.Until(t, "the run ends", func() bool {
			run, err = r.plane.Run(t.Context(), id)
			if err == nil && run.State == record.RunPaused && run.Error.Code == record.CodeRulesChanged {
				pauses++
				resume(id)
			}
			return err == nil && run.State.Final()
		})
		if want := len(record.RulesChanged(run.Playbook.Name, run.Playbook.Revision, run.Playbook.Spec)); pauses != want {
			t.Errorf("run %s: want %d pauses for its rules; got %d", run.Playbook.Name, want, pauses)
		}
		if run.State != record.RunDone || run.Counts[record.NodeDone] != 2 {
			t.Errorf("run %s ended %s: %+v", run.Playbook.Name, run.State, run.Error)
		}
	}
	schedules, err := r.plane.Schedules(t.Context())
	if err != nil || len(schedules) != 1 || !schedules[0].Spec.Suspended {
		t.Errorf("schedules: %+v, %v", schedules, err)
	}
	if freezes, err := r.plane.Freezes(t.Context()); err != nil || len(freezes) != 1 {
		t.Errorf("freezes: %+v, %v", freezes, err)
	}
	r.stop()
	if s, err = replica.OpenStore(c.Core, store.Config{}, nil, etcdtest.Log(t, "store")); err != nil {
		t.Fatal(err)
	}
	if wrong, err := s.Check(t.Context()); err != nil || len(wrong) > 0 {
		t.Errorf("check reports %q, %v", wrong, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
