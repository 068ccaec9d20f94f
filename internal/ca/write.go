package ca

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// WriteFile writes a file in one step, which a loss of power does not undo. A file that exists keeps its mode and owner. A new one gets the
// owner of its directory when root writes it: the service that the directory belongs to has to be able to read it.
func WriteFile(path string, content []byte, mode fs.FileMode) error {
	like := filepath.Dir(path)
	if before, err := os.Stat(path); err == nil {
		mode, like = before.Mode().Perm(), path
	}
	return atomicfile.WritePrepared(path, content, mode, func(draft string) error { return GiveOwner(draft, like) })
}

// MakeDirectory makes a directory that is missing, and those above it. Each gets the owner of the one above it when root makes it, and lets the
// group in if that one does; it lets nobody else in.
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
	if err := os.Mkdir(path, 0o700|info.Mode().Perm()&0o050); err != nil {
		return err
	}
	return GiveOwner(path, above)
}

// GiveOwner gives a file of root the owner and the group of another one.
func GiveOwner(path, like string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	now, err := ownerOf(path)
	if err != nil {
		return err
	}
	owner, err := ownerOf(like)
	if err != nil || now == owner { // on some network disks root can give nothing away, and makes files for others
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
	status := info.Sys().(*syscall.Stat_t) // as on every Unix
	return owner{int(status.Uid), int(status.Gid)}, nil
}
