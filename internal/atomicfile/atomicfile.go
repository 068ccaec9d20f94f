// Package atomicfile replaces a file in one step. A reader sees the old content or the new, and a loss of power does not undo a write that
// has returned. If the path is a link, the link is replaced.
package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Write makes or replaces a file. It belongs to the caller, and has the mode whatever the umask is.
func Write(path string, content []byte, mode fs.FileMode) error {
	return WritePrepared(path, content, mode, func(string) error { return nil })
}

// WritePrepared is Write, but first calls prepare with the path of the draft, for instance to give it an owner.
func WritePrepared(path string, content []byte, mode fs.FileMode, prepare func(draft string) error) error {
	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name()) // it is gone after the rename
	_, err = draft.Write(content)
	if err := errors.Join(err, prepare(draft.Name()), draft.Chmod(mode), draft.Sync(), draft.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
