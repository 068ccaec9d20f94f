package sqlite

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/replicante-io/playbooks/store"
)

// Silently replacing a lost store would be unsafe: the new store would accept the certificates of disabled nodes, and would contain
// no runs or holds. So a missing or uninitialized file is refused if neighbouring files show that a store existed.

const (
	// usedSuffix names an empty marker file that Init creates once the store is set up. The lock file is no substitute, because it
	// also exists after a crash during the very first start.
	usedSuffix = ".used"
	// LastCommitSuffix names the file in which a replica may record its latest commit. Earlier versions leave no other marker.
	LastCommitSuffix = ".last-commit"
)

func markUsed(path string) error {
	mark, err := openOrCreate(path + usedSuffix)
	if err != nil {
		return err
	}
	return mark.Close()
}

// CheckNotVanished fails if a store once existed at path but its file is now missing or empty. It changes nothing.
func CheckNotVanished(path string) error {
	// Check for a leftover WAL file now, because SQLite deletes it when it opens an empty database.
	switch info, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist):
		return checkNeverUsed(path, "missing", "-wal")
	case err == nil && info.Mode().IsRegular() && info.Size() == 0:
		return checkNeverUsed(path, "empty", "-wal")
	}
	return nil
}

// checkNeverUsed fails if a marker file exists next to the database file. The suffixes argument names further files that count as
// markers.
func checkNeverUsed(path, state string, suffixes ...string) error {
	var signs []string
	for _, suffix := range append([]string{usedSuffix, LastCommitSuffix}, suffixes...) {
		if _, err := os.Lstat(path + suffix); err == nil {
			signs = append(signs, path+suffix)
		}
	}
	if len(signs) == 0 {
		return nil
	}
	return &vanishedError{path, state, signs}
}

// vanishedError reports that a store's file has been lost. It wraps store.ErrUnusable.
type vanishedError struct {
	path, state string
	signs       []string
}

func (e *vanishedError) Unwrap() error { return store.ErrUnusable }

func (e *vanishedError) Error() string {
	return fmt.Sprintf(`%s is %s, but a store was in use there.
Put the file back, or restore a backup: see "Restore the store" in docs/operations/backup.md.
A new store lacks the old runs, holds, logins, documents and disabled nodes: see "Start with an empty store" on that page.
To begin afresh, remove %s`, filepath.Base(e.path), e.state, strings.Join(e.signs, " "))
}
