package ca

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// WriteFile writes a file atomically and durably. An existing file keeps its mode and owner. If root creates a new file, the file
// gets the owner of its directory, so that the service that owns the directory can read it.
func WriteFile(path string, content []byte, mode fs.FileMode) error {
	like := filepath.Dir(path)
	if before, err := os.Stat(path); err == nil {
		mode, like = before.Mode().Perm(), path
	}
	return atomicfile.WritePrepared(path, content, mode, func(draft string) error { return GiveOwner(draft, like) })
}

// MakeDirectory creates a directory and any missing parents. Each new directory inherits its parent's read and search permissions
// for the group, and is closed to other users. If root creates it, it also inherits its parent's owner.
func MakeDirectory(path string) error {
	above := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || above == path {
		return err
	}
	if err := MakeDirectory(above); err != nil {
		return err
	}
	info, err := os.Stat(above)
	if err != nil {
		return err
	}
	mode := 0o700 | info.Mode()&(0o050|fs.ModeSetgid)
	if err := os.Mkdir(path, mode); err != nil {
		return err
	}
	if err := os.Chmod(path, mode); err != nil { // a strict umask would lock the service out
		return err
	}
	return GiveOwner(path, above)
}

// GiveOwner copies the owner and group of the file "like" to path. It does nothing unless the process runs as root.
func GiveOwner(path, like string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	now, err := ownerOf(path)
	if err != nil {
		return err
	}
	owner, err := ownerOf(like)
	if err != nil || now == owner { // avoid a needless chown: some network file systems map root to another user and forbid it
		return err
	}
	return os.Lchown(path, owner.uid, owner.gid)
}

type owner struct{ uid, gid int }

func ownerOf(path string) (owner, error) {
	info, err := os.Stat(path)
	if err != nil {
		return owner{}, err
	}
	status := info.Sys().(*syscall.Stat_t) // succeeds on every Unix
	return owner{int(status.Uid), int(status.Gid)}, nil
}
