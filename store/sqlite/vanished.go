package sqlite

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/replicante-io/playbooks/store"
)

// A new store in the place of a lost one would accept the certificates of disabled nodes, and know no run and no hold. So a file that is missing
// or not set up is refused if the files beside it show that there was a store.

const (
	// usedSuffix names an empty file that Init leaves beside a store, once that is complete. The lock cannot serve: it is also there after a crash
	// during the very first start.
	usedSuffix = ".used"
	// LastCommitSuffix names the file in which a replica may note its latest commit. Earlier versions have left only that.
	LastCommitSuffix = ".last-commit"
)

func markUsed(path string) error {
	mark, err := openOrCreate(path + usedSuffix)
	if err != nil {
		return err
	}
	return mark.Close()
}

// CheckNotVanished fails if the file at path is missing or has no bytes, although there was a store. It changes nothing.
func CheckNotVanished(path string) error {
	// SQLite deletes the log of such a file when it opens it.
	switch info, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist):
		return checkNeverUsed(path, "missing", "-wal")
	case err == nil && info.Mode().IsRegular() && info.Size() == 0:
		return checkNeverUsed(path, "empty", "-wal")
	}
	return nil
}

// checkNeverUsed fails if one of the files is there that a store leaves beside path, or one with another of these suffixes.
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

// vanishedError is a store.ErrUnusable.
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
