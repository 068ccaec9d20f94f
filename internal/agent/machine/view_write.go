package machine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// WriteFile replaces a file as the View's user, and returns once the change is on disk.
func (v View) WriteFile(path string, content []byte, mode fs.FileMode) error {
	return v.changeDirectory(path, func(dir int, name string) error {
		draft := name + ".new"
		fd, err := unix.Openat(dir, draft, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, uint32(mode))
		if err != nil {
			return err
		}
		file := os.NewFile(uintptr(fd), path)
		_, err = file.Write(content)
		if err := errors.Join(err, file.Chmod(mode), file.Sync(), file.Close()); err != nil {
			return err
		}
		return unix.Renameat(dir, draft, dir, name)
	})
}

// Remove deletes a file as the View's user, and returns once the change is on disk. A missing file is no error.
func (v View) Remove(path string) error {
	return v.changeDirectory(path, func(dir int, name string) error {
		if err := unix.Unlinkat(dir, name, 0); !errors.Is(err, unix.ENOENT) {
			return err
		}
		return nil
	})
}

func (v View) changeDirectory(path string, change func(dir int, name string) error) error {
	_, err := ask(v, filepath.Dir(path), unix.O_RDONLY|unix.O_DIRECTORY, func(dir *os.File) (bool, error) {
		if err := change(int(dir.Fd()), filepath.Base(path)); err != nil {
			return false, &fs.PathError{Op: "change", Path: path, Err: err}
		}
		return true, dir.Sync()
	})
	return err
}
