package sqlite

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestABackupOfAStoreInUseIsRestoredAndABadOneChangesNothing(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	path, backup := filepath.Join(dir, "core.db"), filepath.Join(dir, "backup")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// lead begins a term, and leaves the store open.
	lead := func(path string, want int64) *Store {
		t.Helper()
		s, err := Open(ctx, Config{Config: store.Config{URL: "sqlite://" + path}})
		check(err)
		t.Cleanup(func() { _ = s.Close() })
		check(s.Init(ctx))
		term, err := s.BeginTerm(ctx, 0)
		check(err)
		if problems, err := s.Check(ctx); term.Term != want || len(problems) > 0 || err != nil {
			t.Fatalf("want term %d, and no problems; got %d, %v, %v", want, term.Term, problems, err)
		}
		return s
	}
	restore := func(file []byte, want string) (former string) {
		t.Helper()
		result, err := Restore(ctx, path, bytes.NewReader(file), true, func(record.Term) error { return nil })
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Fatalf("want the error %q; got %v", want, err)
		}
		return result.Copy
	}

	s := lead(path, 1)
	check(Backup(ctx, path, backup))
	file, err := os.ReadFile(backup)
	check(err)
	if Backup(ctx, filepath.Join(dir, "missing"), backup) == nil {
		t.Error("want no backup of a missing store")
	}
	if kept, _ := os.ReadFile(backup); !bytes.Equal(kept, file) {
		t.Error("want the earlier backup kept")
	}
	restore(file, "in use")
	check(s.Close())
	restore(nil, "contains no store")
	restore([]byte(strings.Repeat("text", 1000)), "cannot read it")
	restore(file[:len(file)-8192], "malformed")
	check(lead(path, 2).Close())

	lead(restore(file, ""), 3)
	check(lead(path, 2).Close())
	check(os.Remove(path))
	restore(file, "")
	lead(path, 2)
}

func TestARestoreThatIsKilledBetweenItsRenamesStillFindsTheFormerStore(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	path, backup := filepath.Join(dir, "core.db"), filepath.Join(dir, "backup")
	s, err := Open(ctx, Config{Config: store.Config{URL: "sqlite://" + path}})
	stored.Must(t, err, s.Init(ctx))
	term, err := s.BeginTerm(ctx, 0)
	stored.Must(t, err, store.SaveBinding(ctx, s, term.Term, record.Binding{ID: "leaver"}, nil), Backup(ctx, path, backup),
		store.DeleteBinding(ctx, s, term.Term, "leaver", nil), s.Close())
	file, err := os.ReadFile(backup)
	stored.Must(t, err)
	for attempt := range 3 {
		result, err := Restore(ctx, path, bytes.NewReader(file), true, func(record.Term) error { return nil })
		if err != nil || result.Copy != path+".old-1" || len(result.Logins.Bindings) != 1 || result.Unread != nil || exists(path+".old-2") {
			t.Fatalf("attempt %d: want the binding removed, by the first copy; got %+v, %v", attempt, result, err)
		}
		if attempt == 0 {
			stored.Must(t, os.Rename(path, path+".restoring"))
		}
	}
}
