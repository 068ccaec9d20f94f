package sqlite_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// blank makes the file that a crash during the first Init leaves: a database without tables.
func blank(t *testing.T, path string) { execute(t, path, "PRAGMA journal_mode = WAL") }

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAStoreThatHasVanishedIsReplacedOnlyOnRequest(t *testing.T) {
	missing, empty := func(*testing.T, string) {}, func(t *testing.T, path string) { write(t, path, "") }
	for name, test := range map[string]struct {
		sign  string // the marker file; empty for this version's marker
		leave func(t *testing.T, path string)
		want  string
	}{
		"it is missing":                  {"", missing, "core.db is missing"},
		"it has no bytes":                {"", empty, "core.db is empty"},
		"it has no tables":               {"", blank, "core.db is empty"},
		"an earlier version has led":     {".last-commit", missing, "core.db is missing"},
		"an earlier version has crashed": {"-wal", empty, "core.db is empty"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "core.db")
			sign := path + test.sign
			if test.sign != "" {
				write(t, sign, "content")
			} else if sign = path + ".used"; errors.Join(setUp(t, path).Close(), os.Remove(path)) != nil {
				t.Fatal("the store cannot be removed")
			}
			test.leave(t, path)

			s := open(t, address("sqlite", path))
			for range 2 { // the first refusal must not affect the second start
				if err := s.Init(t.Context()); !errors.Is(err, store.ErrUnusable) || !strings.Contains(err.Error(), test.want) || !strings.HasSuffix(err.Error(), "remove "+sign) {
					t.Fatalf("want %q, and %s named; got %v", test.want, sign, err)
				}
			}
			if problems, err := s.Check(t.Context()); err != nil || !strings.Contains(strings.Join(problems, "\n"), "restore a backup") {
				t.Errorf("want Check to advise a restore; got %q, %v", problems, err)
			}

			afresh, err := sqlite.Open(t.Context(), sqlite.Config{Config: store.Config{URL: address("sqlite", path), Afresh: true}})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(afresh.Init(t.Context()), afresh.Close(), s.Init(t.Context())); err != nil {
				t.Errorf("want a new store on request; got %v", err)
			}
		})
	}
}

func TestACrashDuringTheFirstStartIsNotTakenForAVanishedStore(t *testing.T) {
	for name, leave := range map[string]func(t *testing.T, path string){
		"after the lock": func(*testing.T, string) {},
		"after the file": func(t *testing.T, path string) { write(t, path, "") },
		"in the first transaction": func(t *testing.T, path string) {
			blank(t, path)
			write(t, path+"-wal", "half a frame")
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "core.db")
			write(t, path+".lock", "process 1")
			leave(t, path)
			setUp(t, path)
		})
	}
}

func TestTheFileAloneIsTheWholeStoreAfterItIsClosed(t *testing.T) {
	path, moved := filepath.Join(t.TempDir(), "core.db"), filepath.Join(t.TempDir(), "core.db")
	s := setUp(t, path)
	begun, err := s.BeginTerm(t.Context(), 0)
	if err := errors.Join(err, s.Close(), os.Rename(path, moved)); err != nil {
		t.Fatal(err)
	}
	if found, err := open(t, address("sqlite", moved)).Term(t.Context()); err != nil || found.Term != begun.Term {
		t.Errorf("want term %d in the moved file; got %d, %v", begun.Term, found.Term, err)
	}
}
