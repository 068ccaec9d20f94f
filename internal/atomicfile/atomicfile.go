// Package atomicfile replaces files atomically. A reader sees either the old or the new content, and a completed write survives a
// power failure. If the path is a symbolic link, the link itself is replaced.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// Write creates or replaces a file. The file is owned by the calling user, and gets the given mode regardless of the umask.
func Write(path string, content []byte, mode fs.FileMode) error {
	return WritePrepared(path, content, mode, func(string) error { return nil })
}

// WritePrepared creates or replaces a file. Before the rename, it calls prepare with the path of the temporary file, for example to
// set the owner.
func WritePrepared(path string, content []byte, mode fs.FileMode, prepare func(draft string) error) error {
	return replace(path, mode, func(draft *os.File) error {
		if _, err := draft.Write(content); err != nil {
			return err
		}
		return prepare(draft.Name())
	})
}

// Copy creates or replaces a file with content that need not fit into memory. It calls prepare as WritePrepared does.
func Copy(path string, content io.Reader, mode fs.FileMode, prepare func(draft string) error) error {
	removeAbandoned(filepath.Dir(path))
	return replace(path, mode, func(draft *os.File) error {
		if _, err := io.Copy(draft, content); err != nil {
			return err
		}
		return prepare(draft.Name())
	})
}

// Stream creates or replaces a file with what write() produces.
func Stream(path string, mode fs.FileMode, write func(io.Writer) error) error {
	removeAbandoned(filepath.Dir(path))
	return replace(path, mode, func(draft *os.File) error { return write(draft) })
}

func replace(path string, mode fs.FileMode, fill func(draft *os.File) error) error {
	draft, err := os.CreateTemp(filepath.Dir(path), draftPrefix()+strconv.Itoa(os.Getpid())+"-")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer os.Remove(draft.Name()) // does nothing after a successful rename
	if err := errors.Join(fill(draft), draft.Chmod(mode), draft.Sync(), draft.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	return SyncDirectory(filepath.Dir(path))
}

// draftPrefix begins the names of this machine's drafts, because several machines may share a directory. The writer's PID follows.
var draftPrefix = sync.OnceValue(func() string {
	host, _ := os.Hostname() // it only tells machines apart
	return ".draft@" + host + "@"
})

// removeAbandoned removes the drafts of processes that were killed. Only large files are worth that search.
func removeAbandoned(dir string) {
	entries, _ := os.ReadDir(dir) // the write reports a missing directory
	for _, entry := range entries {
		var pid int
		if rest, ours := strings.CutPrefix(entry.Name(), draftPrefix()); !ours {
			continue
		} else if _, err := fmt.Sscanf(rest, "%d-", &pid); err != nil {
			continue
		}
		if writer, err := os.FindProcess(pid); err == nil && errors.Is(writer.Signal(syscall.Signal(0)), os.ErrProcessDone) {
			_ = os.Remove(filepath.Join(dir, entry.Name())) // it may belong to another user
		}
	}
}

// UnusedName returns the first name of the form PREFIX-N that no file has.
func UnusedName(prefix string) string {
	for n := 1; ; n++ {
		name := fmt.Sprintf("%s-%d", prefix, n)
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// SyncDirectory makes the new and the renamed entries of a directory survive a power failure.
func SyncDirectory(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
