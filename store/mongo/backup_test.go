//go:build integration

package mongo_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

func backUp(t *testing.T, s *mongo.Store) []byte {
	t.Helper()
	var file bytes.Buffer
	must(t, s.Backup(t.Context(), &file))
	return file.Bytes()
}

func restoring(file io.ReadSeeker, copyTo string) mongo.Restore {
	return mongo.Restore{Backup: file, CopyTo: copyTo, Check: func(record.Term, bool) error { return nil }, Begin: func(record.Term) error { return nil }}
}

func restore(ctx context.Context, s *mongo.Store, file []byte) error {
	_, err := s.Restore(ctx, restoring(bytes.NewReader(file), ""))
	return err
}

func everything(t *testing.T, db *driver.Database) map[string][]bson.M {
	all := map[string][]bson.M{}
	for _, c := range store.Collections {
		all[c.Name] = contents(t, db, c.Name)
	}
	return all
}

func termOf(t *testing.T, s *mongo.Store) record.Term {
	t.Helper()
	term, err := s.Term(t.Context())
	must(t, err)
	return term
}

func TestARestoreIntoANewStoreKeepsEverythingAndOutranksTheFormerStore(t *testing.T) {
	t.Parallel()
	source, want := emptyTarget(t, longRetention)
	populate(t, source)
	_, err := want.Collection("playbook_runs").UpdateMany(t.Context(), bson.M{}, bson.M{"$set": bson.M{"of_a_newer_version": 1}})
	must(t, err)
	target, got := emptyTarget(t, store.Config{})
	must(t, target.ReserveCopy(t.Context(), ""), restore(t.Context(), target, backUp(t, source)))

	problems, err := target.Check(t.Context())
	if err != nil || len(problems) > 0 || !reflect.DeepEqual(everything(t, want), everything(t, got)) {
		t.Errorf("want the same records, and no problems; got %v, %v", problems, err)
	}
	former, restored := termOf(t, source), termOf(t, target)
	if _, err := source.BeginTerm(t.Context(), restored.Term); !errors.Is(err, store.ErrTermOutOfRange) {
		t.Errorf("want a term that the former store cannot reach; got %v", err)
	}
	if restored.Term = former.Term; restored != former {
		t.Errorf("want %+v; got %+v", former, restored)
	}
}

func TestARefusedRestoreChangesNothing(t *testing.T) {
	t.Parallel()
	s, db := emptyTarget(t, longRetention)
	populate(t, s)
	other, _ := emptyTarget(t, longRetention)
	populate(t, other)
	file, before := backUp(t, s), everything(t, db)

	wantError(t, restore(t.Context(), s, backUp(t, other)), "has had a leader")
	wantError(t, restore(t.Context(), s, []byte("SQLite format 3")), "not a backup")
	for size := len(file) - 1; size >= 0; size -= 1 + (len(file)-size)/3 {
		flipped := bytes.Clone(file)
		flipped[max(size, 10)] ^= 0x40 // gzip's header has bytes without a meaning
		if restore(t.Context(), s, file[:size]) == nil || size < len(file)-20 && restore(t.Context(), s, flipped) == nil {
			t.Fatalf("want a file refused that is cut or damaged at byte %d of %d", size, len(file))
		}
	}
	refused := restoring(bytes.NewReader(file), "")
	refused.Check = func(record.Term, bool) error { return errors.New("a process runs") }
	_, err := s.Restore(t.Context(), refused)
	wantError(t, err, "a process runs")
	_, err = s.Restore(t.Context(), restoring(bytes.NewReader(file), filepath.Join(t.TempDir(), "missing", "copy")))
	wantError(t, err, "no copy of the former store")
	if termOf(t, s).Term != 1 || !reflect.DeepEqual(before, everything(t, db)) {
		t.Error("want the store unchanged")
	}
}

// readOnce fails when the restore begins to write.
type readOnce struct{ io.Reader }

func (readOnce) Seek(int64, int) (int64, error) { return 0, errors.New("the disk has failed") }

func TestAnInterruptedRestoreIsRefusedAndItsRepeatKeepsTheTerm(t *testing.T) {
	t.Parallel()
	s, db := emptyTarget(t, longRetention)
	populate(t, s)
	file, before := backUp(t, s), everything(t, db)
	later, err := s.BeginTerm(t.Context(), 40)
	must(t, err, s.Create(t.Context(), later.Term, newRun(2)))

	_, err = s.Restore(t.Context(), restoring(readOnce{bytes.NewReader(file)}, ""))
	wantError(t, err, "Repeat this command")
	if _, err := s.BeginTerm(t.Context(), 0); !errors.Is(err, mongo.ErrUnfinishedCopy) || s.Backup(t.Context(), io.Discard) == nil {
		t.Fatalf("want neither a leader nor a backup of an unfinished store; got %v", err)
	}
	must(t, restore(t.Context(), s, file))
	if term := termOf(t, s); term.Term != later.Term || !reflect.DeepEqual(before, everything(t, db)) {
		t.Errorf("want the records of the backup, and term %d; got term %d", later.Term, term.Term)
	}
}

func TestARepeatedRestoreUsesItsFirstCopyUntilTheStoreHasHadALeader(t *testing.T) {
	t.Parallel()
	s, _ := emptyTarget(t, longRetention)
	populate(t, s)
	ctx, dir := t.Context(), t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	must(t, store.SaveBinding(ctx, s, 1, record.Binding{ID: "leaver"}, nil))
	file := backUp(t, s)
	must(t, store.DeleteBinding(ctx, s, 1, "leaver", nil))
	_, err := s.Restore(ctx, restoring(readOnce{bytes.NewReader(file)}, first))
	wantError(t, err, "Repeat this command")

	must(t, os.Rename(first, second)) // as on another machine
	_, err = s.Restore(ctx, restoring(bytes.NewReader(file), second))
	wantError(t, err, "Repeat this command on that machine")
	must(t, os.Rename(second, first))
	for _, want := range []string{first, first, second} {
		if want == second {
			_, err := s.BeginTerm(ctx, 0)
			must(t, err)
		}
		result, err := s.Restore(ctx, restoring(bytes.NewReader(file), second))
		must(t, err)
		bindings, err := store.Bindings(ctx, s)
		if err != nil || result.Copy != want || slices.ContainsFunc(bindings, func(b record.Binding) bool { return b.ID == "leaver" }) {
			t.Fatalf("want the binding removed, and the copy %s; got %+v, %+v, %v", want, result, bindings, err)
		}
	}
}

// writing changes the store whenever the backup writes.
type writing struct {
	bytes.Buffer
	change func()
}

func (w *writing) Write(p []byte) (int, error) {
	w.change()
	return w.Buffer.Write(p)
}

func TestABackupHasTheStoreOfOneMoment(t *testing.T) {
	t.Parallel()
	s, db := emptyTarget(t, longRetention)
	populate(t, s)
	before := everything(t, db)
	file := &writing{change: func() { must(t, s.Create(t.Context(), 1, newRun(1))) }}
	target, restored := emptyTarget(t, longRetention)
	must(t, s.Backup(t.Context(), file), restore(t.Context(), target, file.Bytes()))
	if diff := cmp.Diff(before, everything(t, restored)); diff != "" {
		t.Errorf("want none of the runs that began during the backup:\n%s", diff)
	}
	_, err := s.BackupSurvivor(t.Context(), io.Discard)
	wantError(t, err, "is the primary")
}
