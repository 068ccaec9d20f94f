package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// OpenFile is a file that a process holds open.
type OpenFile struct {
	Path            string
	Deleted         bool
	Writes, Appends bool
	mount           string
}

// OpenFiles returns the first files that a process has opened by itself, and how many descriptors it has in all.
func OpenFiles(pid, limit int) (files []OpenFile, descriptors int) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil, 0
	}
	numbers, _ := p.FileDescriptors() // the list is empty if this user may not inspect the process
	for _, fd := range numbers {
		if len(files) == limit {
			break
		}
		link, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, fd))
		if fd <= 2 || !filepath.IsAbs(link) || strings.HasPrefix(link, "/memfd:") {
			continue
		}
		if info, err := p.FDInfo(strconv.Itoa(int(fd))); err == nil {
			flags, _ := strconv.ParseInt(info.Flags, 8, 64)
			f := OpenFile{Writes: flags&unix.O_ACCMODE != unix.O_RDONLY, Appends: flags&unix.O_APPEND != 0, mount: info.MntID}
			f.Path, f.Deleted = strings.CutSuffix(link, deleted)
			files = append(files, f)
		}
	}
	return files, len(numbers)
}

// DeletedFiles returns the former paths of all deleted files that a process has open.
func DeletedFiles(pid int) (paths []string) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	links, _ := p.FileDescriptorTargets() // the list is empty if this user may not inspect the process
	for _, link := range links {
		if path, gone := strings.CutSuffix(link, deleted); gone {
			paths = append(paths, path)
		}
	}
	return paths
}

// UsesDetachedMount reports whether a process still has files on a mount that was removed, as by umount -l.
func UsesDetachedMount(pid int, files []OpenFile) bool {
	mounts, err := procfs.GetProcMounts(pid)
	attached := map[string]bool{}
	for _, m := range mounts {
		attached[strconv.Itoa(m.MountID)] = true
	}
	var cwd unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/cwd", pid), unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &cwd) == nil && cwd.Mask&unix.STATX_MNT_ID != 0 {
		files = append([]OpenFile{{mount: fmt.Sprint(cwd.Mnt_id)}}, files...)
	}
	for _, f := range files {
		if err == nil && !f.Deleted && !attached[f.mount] {
			return true
		}
	}
	return false
}

// Mapped returns the paths of the program and the libraries that a process has loaded, whether or not they still exist.
func Mapped(pid int) (paths []string) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	maps, _ := p.ProcMaps() // the list is empty if this user may not inspect the process
	seen := map[string]bool{}
	for _, m := range maps {
		if path := strings.TrimSuffix(m.Pathname, deleted); m.Perms.Execute && filepath.IsAbs(path) && !seen[path] {
			seen[path], paths = true, append(paths, path)
		}
	}
	return paths
}
