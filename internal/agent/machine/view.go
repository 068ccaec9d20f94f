package machine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// View is the file system as another process sees it, with the rights of that process's user. Any local user can start a process that
// looks like a server, and a server's user can edit its files. So whatever a process or its files name is read through its View, and
// never as root.
//
// The methods take absolute paths, and fail with ErrHangs if the file system does not answer. The zero View is that of this process.
type View struct {
	root string // such as /proc/17/root; "" for this process's own
	User User
	// Exact is true if a refusal in this View proves that the process would be refused too.
	Exact bool
	// Foreign is true if the View has other rights than the process, because this process is neither root nor the same user.
	Foreign bool
	// sources has the path on the machine of each mount whose source has been replaced or removed.
	sources map[string]string
}

// noRoot is the root of a View that has only mounts.
const noRoot = "/proc/0/root"

// Mounted returns a View of only the mounts of a container, which lasts when that has ended. It refuses a source that is reached through a
// symbolic link, because the user may control that link through another mount.
func Mounted(u User, sources map[string]string) View {
	return View{root: noRoot, User: u, sources: sources}
}

// Remounted returns the View that a container would have after a restart, given the source of each of its mounts. A running container
// still shows a file that has been replaced on the machine.
func (v View) Remounted(sources map[string]string) View {
	replaced := map[string]string{}
	v.sources = nil
	for target, source := range sources {
		inside, _ := v.As(User{}).Stat(target)
		if outside, err := System().Stat(source); inside != nil && (IsAbsent(err) || err == nil && !os.SameFile(inside, outside)) {
			replaced[target] = source
		}
	}
	if len(replaced) > 0 {
		v.sources = map[string]string{}
		for target := range sources {
			v.sources[target] = replaced[target] // another mount may lie inside a replaced one
		}
	}
	return v
}

// Replaced reports whether a path lies in a mount whose source has been replaced or removed.
func (v View) Replaced(path string) bool {
	_, rest := v.locate(path)
	return rest != path
}

// locate returns the directory or file in which a path begins, and the rest of the path.
func (v View) locate(path string) (root, rest string) {
	for target := filepath.Clean(path); len(v.sources) > 0 && len(target) > 1; target = filepath.Dir(target) {
		if source, mounted := v.sources[target]; mounted && source != "" {
			return System().root + source, strings.TrimPrefix(filepath.Clean(path), target)
		} else if mounted {
			break
		}
	}
	return cmp.Or(v.root, "/"), path
}

// ErrNoProcess means that the agent does not see the server's process.
var ErrNoProcess = errors.New("the agent does not see the server's process")

// ViewOf returns the View of a process. The user has the groups of the process, and those that a new login would get.
func ViewOf(pid int) (View, error) {
	u, err := UserOf(pid)
	if err != nil {
		return View{}, ErrNoProcess
	}
	if HasOtherRoot(pid) { // the machine's groups do not count there
		return viewAs(pid, u), nil
	}
	return viewAs(pid, u.withListedGroups()), nil
}

func viewAs(pid int, u User) View {
	v, self := View{root: fmt.Sprintf("/proc/%d/root", pid), User: u, Exact: hasNewCalls() && !u.Privileged}, os.Geteuid()
	if self != 0 {
		own, _ := os.Getgroups()
		own = append(own, os.Getegid())
		v.Foreign = self != u.UID
		v.Exact = v.Exact && !v.Foreign && !slices.ContainsFunc(append(v.User.Groups, u.GID), func(gid int) bool { return !slices.Contains(own, gid) })
	}
	if _, err := os.Stat(v.root + "/"); err != nil {
		v.root, v.Exact = "", false
	}
	return v
}

// hasNewCalls reports whether the kernel has openat2 and faccessat2, as it has from Linux 5.8.
var hasNewCalls = sync.OnceValue(func() bool {
	fd, err := unix.Openat2(unix.AT_FDCWD, "/", &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC})
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return unix.Faccessat2(fd, "", unix.F_OK, unix.AT_EMPTY_PATH|unix.AT_EACCESS) == nil
})

// Outside returns the View that the same user has outside the sandbox of a unit. It lasts when the process has ended.
func (v View) Outside() View {
	v.root, v.sources = "", nil
	if _, err := os.Stat("/proc/1/root/"); err == nil && !HasOtherRoot(1) {
		v.root = "/proc/1/root"
	}
	return v
}

// System returns the View with which the machine's service manager opens files.
func System() View { return View{}.Outside() }

// As returns the View that another user has in the same sandbox. Only root can ask as another user.
func (v View) As(u User) View {
	v.User, v.Exact = u, v.Exact && os.Geteuid() == 0
	return v
}

// ask opens a path as the user, and calls use, which runs with the user's rights too.
func ask[T any](v View, path string, flags int, use func(*os.File) (T, error)) (T, error) {
	return UnlessHung(filepath.Dir(path), func() (result T, err error) {
		top, rest := v.locate(path)
		root, err := unix.Open(top, unix.O_PATH|unix.O_CLOEXEC, 0) // an engine opens the source of a mount as root too
		if err != nil && rest != path {
			return result, &fs.PathError{Op: "open", Path: path, Err: err}
		} else if err != nil {
			return result, ErrNoProcess
		}
		defer unix.Close(root)
		if v.root == noRoot {
			if opened, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", root)); System().root+opened != top {
				return result, &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
			}
		}
		do := func() {
			var file *os.File
			if rest == "" && path != "" { // the user's rights to the source itself still count
				file, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", root), flags&^unix.O_NOFOLLOW, 0)
			} else {
				file, err = openIn(root, rest, flags|unix.O_CLOEXEC)
			}
			if err != nil {
				return
			}
			defer file.Close()
			result, err = use(file)
		}
		if v.User.UID == 0 || os.Geteuid() != 0 {
			do()
		} else if failure := v.User.as(do); failure != nil {
			return result, failure
		}
		return result, err
	})
}

var errRelative = errors.New("the path is relative to an unknown directory")

// openIn resolves even absolute symbolic links inside the root. An older kernel resolves those in this process's root.
func openIn(root int, path string, flags int) (*os.File, error) {
	if !filepath.IsAbs(path) {
		return nil, errRelative
	}
	fd, err := -1, error(unix.EAGAIN)
	for try := 0; try < 100 && (errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR)); try++ { // any rename on the machine can cause EAGAIN
		if hasNewCalls() {
			fd, err = unix.Openat2(root, path, &unix.OpenHow{Flags: uint64(flags), Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
		} else {
			fd, err = unix.Openat(root, "."+path, flags, 0)
		}
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// IsAbsent reports whether an error says that a path does not exist.
func IsAbsent(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }

// Stat follows symbolic links.
func (v View) Stat(path string) (fs.FileInfo, error) {
	return ask(v, path, unix.O_PATH, (*os.File).Stat)
}

// Lstat describes a symbolic link itself.
func (v View) Lstat(path string) (fs.FileInfo, error) {
	return ask(v, path, unix.O_PATH|unix.O_NOFOLLOW, (*os.File).Stat)
}

// Missing reports whether a path certainly does not exist.
func (v View) Missing(path string) bool {
	_, err := v.Stat(path)
	return IsAbsent(err)
}

// ChangeTime returns when a file's content, owner or mode has last changed. Unlike the time of modification, a copy cannot keep it.
func ChangeTime(info fs.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

// Changed returns when a path, or the symbolic link to it, has last changed. It returns zero if that is unknown.
func (v View) Changed(path string) (last time.Time) {
	info, err := v.Lstat(path)
	if err != nil {
		return last
	}
	last = ChangeTime(info)
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err := v.Stat(path); err == nil && ChangeTime(target).After(last) {
			return ChangeTime(target)
		}
	}
	return last
}

// ChangedNear is like Changed, but asks the nearest directory about a path that cannot be reached.
func (v View) ChangedNear(path string) time.Time {
	if v.Replaced(path) { // that has happened while the container ran
		return time.Now()
	}
	for ; filepath.IsAbs(path); path = filepath.Dir(path) {
		if changed := v.Changed(path); !changed.IsZero() || path == "/" {
			return changed
		}
	}
	return time.Time{}
}

// Created returns when a file was made, or zero if its file system does not tell.
func (v View) Created(path string) time.Time {
	created, _ := ask(v, path, unix.O_PATH, func(file *os.File) (time.Time, error) {
		var info unix.Statx_t
		if err := unix.Statx(int(file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &info); err != nil || info.Mask&unix.STATX_BTIME == 0 {
			return time.Time{}, err
		}
		return time.Unix(info.Btime.Sec, int64(info.Btime.Nsec)), nil
	})
	return created
}

func descriptorPath(file *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", file.Fd()) }

// Resolve returns a path without symbolic links.
func (v View) Resolve(path string) (string, error) {
	resolved, err := ask(v, path, unix.O_PATH, func(file *os.File) (string, error) { return os.Readlink(descriptorPath(file)) })
	if v.Replaced(path) && err == nil {
		return path, nil
	}
	if root, _ := os.Readlink(v.root); err == nil && len(root) > 1 { // the process runs in a chroot
		resolved = cmp.Or(strings.TrimPrefix(resolved, root), "/")
	}
	return resolved, err
}

// Readlink returns the target of a symbolic link.
func (v View) Readlink(path string) (string, error) {
	return ask(v, path, unix.O_PATH|unix.O_NOFOLLOW, func(link *os.File) (string, error) {
		target := make([]byte, unix.PathMax)
		size, err := unix.Readlinkat(int(link.Fd()), "", target)
		return string(target[:max(size, 0)]), err
	})
}

// Access returns an error unless the user has the rights, which are a sum of unix.R_OK, W_OK and X_OK. It opens no file for real.
func (v View) Access(path string, rights uint32) error {
	_, err := ask(v, path, unix.O_PATH, func(file *os.File) (bool, error) {
		if !hasNewCalls() {
			return false, nil
		}
		return false, unix.Faccessat2(int(file.Fd()), "", rights, unix.AT_EMPTY_PATH|unix.AT_EACCESS)
	})
	return err
}

// Volume describes the file system that has a path.
func (v View) Volume(path string) (unix.Statfs_t, error) {
	return ask(v, path, unix.O_PATH, func(file *os.File) (volume unix.Statfs_t, err error) {
		err = unix.Fstatfs(int(file.Fd()), &volume)
		return volume, err
	})
}

// Names returns the sorted names in a directory, up to a limit.
func (v View) Names(dir string, limit int) ([]string, error) {
	return ask(v, dir, unix.O_RDONLY|unix.O_DIRECTORY, func(file *os.File) ([]string, error) {
		names, err := file.Readdirnames(limit)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		slices.Sort(names)
		return names, err
	})
}

// Glob returns the paths that match a pattern in the syntax of filepath.Match. It leaves out what the user may not list.
func (v View) Glob(pattern string) (paths []string) {
	const maxNames = 1000
	if !strings.ContainsAny(pattern, "*?[") {
		if _, err := v.Lstat(pattern); err != nil {
			return nil
		}
		return []string{pattern}
	}
	for _, dir := range v.Glob(filepath.Dir(pattern)) {
		names, _ := v.Names(dir, maxNames)
		for _, name := range names {
			if matches, _ := filepath.Match(filepath.Base(pattern), name); matches && len(paths) < maxNames {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	return paths
}

// Read calls read with an open regular file, and with the user's rights. It does not block on a FIFO.
func Read[T any](v View, path string, read func(*os.File, fs.FileInfo) (T, error)) (T, error) {
	return ask(v, path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, func(file *os.File) (none T, _ error) {
		info, err := regular(file)
		if err != nil {
			return none, err
		}
		return read(file, info)
	})
}

// ReadFile is like the function ReadFile.
func (v View) ReadFile(path string) ([]byte, fs.FileInfo, error) {
	type content struct {
		text []byte
		info fs.FileInfo
	}
	c, err := Read(v, path, func(file *os.File, info fs.FileInfo) (content, error) {
		text, err := readLimited(file)
		return content{text, info}, err
	})
	return c.text, c.info, err
}

// ReadAppended returns the lines that a regular file has gained since an earlier Stat, which may be nil, and their offset in the file. If
// the file was replaced or truncated, all its lines count. It reads at most the last limit bytes, and returns no line whose beginning is
// missing.
func (v View) ReadAppended(path string, earlier fs.FileInfo, limit int64) (text []byte, offset int64, err error) {
	type part struct {
		text   []byte
		offset int64
	}
	p, err := Read(v, path, func(file *os.File, info fs.FileInfo) (part, error) {
		from := max(0, info.Size()-limit)
		if os.SameFile(earlier, info) && earlier.Size() <= info.Size() {
			from = max(from, earlier.Size())
		}
		content, err := io.ReadAll(io.NewSectionReader(file, max(0, from-1), limit+1))
		if from == 0 {
			return part{content, 0}, err
		}
		skipped, lines, _ := bytes.Cut(content, []byte("\n")) // the extra byte shows whether a line begins at from
		return part{lines, from + int64(len(skipped))}, err
	})
	return p.text, p.offset, err
}

// Pin calls use with a path that keeps leading to the same file or directory, whatever the user does meanwhile. The View's user finds
// that file, but use runs with the rights of this process.
func (v View) Pin(path string, use func(pinned string) error) error {
	file, err := ask(v, path, unix.O_PATH, func(file *os.File) (*os.File, error) {
		fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(fd), path), err
	})
	if err != nil {
		return err
	}
	defer file.Close()
	return use(descriptorPath(file))
}

// Dial connects to a Unix socket. The server sees the View's user as its peer.
func (v View) Dial(path string) (net.Conn, error) {
	return ask(v, path, unix.O_PATH, func(socket *os.File) (net.Conn, error) {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: descriptorPath(socket)})
		if failure, is := errors.AsType[*net.OpError](err); is {
			failure.Addr = &net.UnixAddr{Net: "unix", Name: path}
		}
		if err != nil {
			return nil, err
		}
		return conn, nil
	})
}
