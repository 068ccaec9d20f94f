// Package atomicfile replaces files atomically. A reader sees either the old or the new content, and a completed write survives a
// power failure. If the path is a symbolic link, the link itself is replaced.
package atomicfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Write creates or replaces a file. The file is owned by the calling user, and gets the given mode regardless of the umask.
func Write(path string, content []byte, mode fs.FileMode) error {
	return WritePrepared(path, content, mode, func(string) error { return nil })
}

// WritePrepared creates or replaces a file. Before the rename, it calls prepare with the path of the temporary file, for example to
// set the owner.
func WritePrepared(path string, content []byte, mode fs.FileMode, prepare func(draft string) error) error {
	return Copy(path, bytes.NewReader(content), mode, prepare)
}

// Copy creates or replaces a file with content that need not fit into memory. It calls prepare as WritePrepared does.
func Copy(path string, content io.Reader, mode fs.FileMode, prepare func(draft string) error) error {
	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name()) // does nothing after a successful rename
	_, err = io.Copy(draft, content)
	if err := errors.Join(err, prepare(draft.Name()), draft.Chmod(mode), draft.Sync(), draft.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	return SyncDirectory(filepath.Dir(path))
}

// SyncDirectory makes the new and the renamed entries of a directory survive a power failure.
func SyncDirectory(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
