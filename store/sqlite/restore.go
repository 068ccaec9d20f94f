package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A restore prepares the new file as NAME.restoring, renames the former file, and then gives the new file its name. The new file has
// the table "restored", which names the copy of the former store.

// fileSuffixes are those of a database and its write-ahead log. The database comes first: replicore refuses a missing file, but would
// use one that lacks its log.
var fileSuffixes = []string{"", "-wal", "-shm"}

// Restore replaces the store at path, which may be missing or damaged, with a backup, by the rule of store.Restored.Reconcile. It refuses a
// store that is in use. It checks the backup, and calls begin() with its terms record, before it changes anything.
//
// If keep is true, the former file stays under another name. Until the store has had a leader, a repeat uses that first copy.
func Restore(ctx context.Context, path string, backup io.Reader, keep bool, begin func(record.Term) error) (result store.Restored, err error) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	held, err := lock(path)
	if err != nil {
		return result, fmt.Errorf("%s: %w", path, err)
	}
	defer func() { _ = held.Close() }()
	prepared, aside, source := path+".restoring", atomicfile.UnusedName(path+".old"), path
	if first := firstCopy(ctx, path, prepared); first != "" {
		result.Copy, source = first, first
	} else if keep && exists(path) {
		result.Copy = aside
	}
	var term record.Term
	if err := atomicfile.Copy(prepared, backup, 0o600, func(draft string) error {
		return errors.Join(giveToOwnerOfDirectory(draft), withConnection(draft, func(db *sql.DB) (err error) {
			if term, err = checkBackup(ctx, db); err != nil {
				return err
			}
			return reconcile(ctx, db, term, source, &result)
		}))
	}); err != nil {
		return result, err
	}
	if err := begin(term); err != nil {
		if exists(path) { // otherwise a repeat needs that file
			_ = os.Remove(prepared)
		}
		return result, err
	}
	for _, suffix := range fileSuffixes {
		if err := os.Rename(path+suffix, aside+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return result, err
		}
	}
	if err := atomicfile.SyncDirectory(filepath.Dir(path)); err != nil {
		return result, err
	}
	if err := os.Rename(prepared, path); err != nil {
		return result, err
	}
	if result.Copy != aside {
		for _, suffix := range fileSuffixes {
			_ = os.Remove(aside + suffix) // it may be missing
		}
	}
	return result, atomicfile.SyncDirectory(filepath.Dir(path))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// firstCopy returns the copy that an earlier restore has made, or "" if there is none or the store has had a leader since.
func firstCopy(ctx context.Context, path, prepared string) (first string) {
	restored := path
	if !exists(path) { // that restore was interrupted
		restored = prepared
	}
	var name string
	if withConnection(restored, func(db *sql.DB) error {
		term, err := termOfFile(ctx, db)
		return errors.Join(err, db.QueryRowContext(ctx, "SELECT copy FROM restored WHERE term = ?", term.Term).Scan(&name))
	}) != nil {
		return ""
	}
	first = filepath.Join(filepath.Dir(path), name)
	if !exists(first) {
		return ""
	}
	return first
}

func checkBackup(ctx context.Context, db *sql.DB) (record.Term, error) {
	term, err := termOfFile(ctx, db)
	if err != nil {
		return term, err
	}
	var verdict string
	if err := db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&verdict); err != nil || verdict != "ok" {
		return term, errors.Join(fmt.Errorf("the backup is damaged: %s", verdict), err)
	}
	return term, nil
}

// reconcile turns a checked backup into the new store. The former store is in the file source.
func reconcile(ctx context.Context, db *sql.DB, term record.Term, source string, result *store.Restored) error {
	backup, err := readCompared(ctx, db)
	if err != nil {
		return err
	}
	var former *store.Compared
	result.Unread = store.ErrNoFormerStore
	if exists(source) {
		result.Unread = withConnection(source, func(db *sql.DB) error {
			found, err := termOfFile(ctx, db)
			if err != nil {
				return err
			} else if found.Installation != term.Installation {
				return store.ErrNoFormerStore
			}
			former, err = readCompared(ctx, db)
			return err
		})
	}
	to := restoredFile{ctx, db}
	if err := errors.Join(to.exec("BEGIN"), to.exec("DROP TABLE IF EXISTS restored"), result.Reconcile(to, backup, former, record.Now())); err != nil {
		return err
	}
	if result.Copy != "" {
		if err := to.exec("CREATE TABLE restored AS SELECT ? AS copy, ? AS term", filepath.Base(result.Copy), term.Term); err != nil {
			return err
		}
	}
	return errors.Join(to.exec("COMMIT"), to.exec("PRAGMA journal_mode = WAL")) // a backup has lost that mode
}

func readCompared(ctx context.Context, db *sql.DB) (*store.Compared, error) {
	compared := new(store.Compared)
	for _, table := range store.ComparedTables {
		rows, err := db.QueryContext(ctx, fmt.Sprintf("SELECT doc FROM %s_data", table))
		if lacksTable(err) { // an earlier version has written the file
			continue
		} else if err != nil {
			return nil, err
		}
		for err == nil && rows.Next() {
			err = compared.Add(table, func(into any) error { return scanJSON(rows, into) })
		}
		if err := errors.Join(err, rows.Err(), rows.Close()); err != nil {
			return nil, fmt.Errorf("read %s: %w", table, err)
		}
	}
	return compared, nil
}

// restoredFile changes the records of a file that is not yet a store.
type restoredFile struct {
	ctx context.Context
	db  *sql.DB
}

func (f restoredFile) exec(statement string, args ...any) error {
	_, err := f.db.ExecContext(f.ctx, statement, args...)
	return err
}

func (f restoredFile) Put(key store.Key, value any) error {
	if err := f.exec(tableOf(key.Table).definition()); err != nil { // the backup of an earlier version may lack the table
		return err
	}
	return putRecord(f.exec, key, value)
}

func (f restoredFile) Delete(key store.Key) error {
	return f.exec("DELETE "+fromKey(key), keyValues(key)...)
}
