package machine

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// deleted is the suffix that /proc adds to the path of a removed or replaced file.
const deleted = " (deleted)"

// Unnamed is what /proc shows for a file that was a mount of its own in a sandbox, and has been replaced since.
const Unnamed = "/"

// kernelStart returns the kernel's boot time. It is read only once, because the value shifts whenever the clock is set.
var kernelStart = sync.OnceValue(func() time.Time {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return time.Time{}
	}
	stat, err := fs.Stat()
	if err != nil {
		return time.Time{}
	}
	return time.Unix(int64(stat.BootTime), 0).UTC()
})

func statOf(pid int) (procfs.ProcStat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}

// tick is the time unit of /proc on all architectures that Go supports.
const tick = 10 * time.Millisecond

// StartedExactly returns when a process started according to the current clock, or nil if the process does not exist. Started can
// be up to a second early, but always gives the same result for a process.
func StartedExactly(pid int) *time.Time {
	stat, err := statOf(pid)
	boot := bootTime(time.Now)
	if err != nil || boot.IsZero() {
		return nil
	}
	return new(boot.Add(time.Duration(stat.Starttime) * tick))
}

// bootTime subtracts the uptime from the clock, or returns zero. If a busy machine interrupts the agent between reading the two, the
// result is too early. So the latest of several results counts.
func bootTime(clock func() time.Time) (latest time.Time) {
	for range 3 {
		var uptime unix.Timespec
		now := clock()
		if unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) != nil {
			return time.Time{}
		}
		if boot := now.Add(-time.Duration(uptime.Nano())); boot.After(latest) {
			latest = boot
		}
	}
	return latest
}

// Started returns the time at which a process started, or nil if the process does not exist.
func Started(pid int) *time.Time {
	stat, err := statOf(pid)
	if err != nil || kernelStart().IsZero() {
		return nil
	}
	return new(kernelStart().Add(time.Duration(stat.Starttime) * tick))
}

// StartID returns a unique ID for a process, or "" if the process does not exist. Unlike Started, it does not depend on the clock.
func StartID(pid int) string {
	stat, err := statOf(pid)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%.8s-%d-%d", BootID(), pid, stat.Starttime)
}

// Process identifies a process, even if its PID is reused later. The zero value is no process.
type Process struct {
	PID   int
	start uint64
}

// Find returns the running process with this PID, or the zero Process. A zombie does not count as running.
func Find(pid int) Process {
	stat, err := statOf(pid)
	if err != nil || stat.State == "Z" && stat.NumThreads <= 1 {
		return Process{}
	}
	return Process{pid, stat.Starttime}
}

// Runs reports whether the process is still running.
func (p Process) Runs() bool { return p.PID != 0 && Find(p.PID) == p }

// Parent returns the PID of a process's parent, or 0.
func Parent(pid int) int {
	stat, _ := statOf(pid) // after an error, the PID is 0
	return stat.PPID
}

// Launches reports whether a process does nothing but wait for a JVM that it has started. Servers in Java often have such a launcher.
func Launches(launcher, pid int) bool {
	if program, _ := Program(pid); filepath.Base(program) != "java" || Parent(pid) != launcher {
		return false
	}
	all, err := procfs.AllProcs()
	return err == nil && !slices.ContainsFunc(all, func(p procfs.Proc) bool { return p.PID != pid && Parent(p.PID) == launcher })
}

// Gone reports whether no process has a PID. It is cheaper than Find.
func Gone(pid int) bool { return pid > 0 && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

// Stderr returns the regular file to which a process writes its standard error, or "".
func Stderr(pid int) string {
	link := fmt.Sprintf("/proc/%d/fd/2", pid)
	path, _ := os.Readlink(link)
	open, _ := os.Stat(link)
	if named, err := os.Stat(path); err != nil || !named.Mode().IsRegular() || !os.SameFile(named, open) {
		return ""
	}
	return path
}

// Program returns the path of a process's program, and whether that file has been replaced since the process started.
func Program(pid int) (path string, replaced bool) {
	link, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	path, replaced = strings.CutSuffix(link, deleted)
	return strings.TrimSuffix(path, ".dpkg-new"), replaced
}

// Name returns the name by which a process was started. The executable may have another name: Debian's redis-server is a symlink.
func Name(pid int) string {
	stat, _ := statOf(pid)
	return stat.Comm
}

// Replaced lists the program and library files that were replaced on disk after the process loaded them.
func Replaced(pid int) (files []string, err error) {
	maps, err := os.Open(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return nil, err
	}
	defer maps.Close()
	add := func(path string) {
		path, gone := strings.CutSuffix(path, deleted)
		path = strings.TrimSuffix(path, ".dpkg-new")
		if path == Unnamed {
			path = Name(pid)
		}
		if gone && isInstalled(path) && !slices.Contains(files, path) {
			files = append(files, path)
		}
	}
	lines := bufio.NewScanner(maps)
	for lines.Scan() {
		line := lines.Text()
		if at := strings.Index(line, " /"); at > 0 && strings.HasSuffix(line, deleted) && strings.Contains(strings.Fields(line)[1], "x") {
			add(line[at+1:])
		}
	}
	if program, _ := Program(pid); filepath.Base(program) == "java" { // Java keeps its JAR files open instead of mapping them
		for _, path := range openFiles(pid) {
			if strings.HasSuffix(path, ".jar"+deleted) {
				add(path)
			}
		}
	}
	return files, lines.Err()
}

// isInstalled reports whether a path could belong to a package. It excludes shared memory and temporary code, which programs also map.
func isInstalled(path string) bool {
	return !slices.ContainsFunc([]string{"/dev/", "/memfd:", "/SYSV", "/[", "/tmp/", "/var/tmp/", "/run/"}, func(prefix string) bool {
		return strings.HasPrefix(path, prefix)
	})
}

func openFiles(pid int) []string {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	targets, _ := p.FileDescriptorTargets()
	return targets
}

// InGroup reports whether a process is in the given systemd cgroup or in one of its descendants.
func InGroup(pid int, group string) bool {
	listed, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for line := range strings.Lines(string(listed)) {
		if group != "" && strings.Contains(strings.TrimSpace(line)+"/", group+"/") {
			return true
		}
	}
	return false
}

// Service returns the systemd service that a process is in, or "".
func Service(pid int) (unit string) {
	listed, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for _, part := range strings.FieldsFunc(string(listed), func(r rune) bool { return r == '/' || r == '\n' }) {
		if strings.HasSuffix(part, ".service") {
			unit = part
		}
	}
	return unit
}

// MayInspect reports whether this process runs as root, or as the user of the process with the given PID.
func MayInspect(pid int) bool {
	u, err := UserOf(pid)
	return os.Geteuid() == 0 || err == nil && u.UID == os.Geteuid()
}

// Named returns the processes that have one of the names.
func Named(names ...string) (pids []int) {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if name, _ := p.Comm(); slices.Contains(names, name) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// AnyRuns reports whether a process has one of the names.
func AnyRuns(names ...string) bool { return Named(names...) != nil }

// StartedBetween returns the running processes with one of the names that have started between two times. It skips workers, whose
// parent has such a name too.
func StartedBetween(from, to time.Time, names ...string) (pids []int) {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		stat, err := p.Stat()
		if err != nil || !slices.Contains(names, stat.Comm) || slices.Contains(names, Name(stat.PPID)) {
			continue
		}
		if started := StartedExactly(p.PID); started != nil && started.After(from) && started.Before(to) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// Listens reports whether a process listens on a TCP port.
func Listens(pid int) bool {
	all, _ := tcpListeners(ownProc)
	return slices.ContainsFunc(openFiles(pid), func(target string) bool { return all[target].IsValid() })
}

// Instances returns the other processes that run the same program as pid. It skips workers, whose parent runs that program too.
func Instances(pid int) (others []int) {
	if IsContainerProxy(pid) { // its other instances belong to any port or container
		return nil
	}
	own := identity(pid)
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if own == "" || p.PID == pid || identity(p.PID) != own {
			continue
		}
		if stat, err := p.Stat(); err == nil && identity(stat.PPID) != own {
			others = append(others, p.PID)
		}
	}
	return others
}

// identity returns the name of a process's program, plus the script or class for an interpreter. It ignores the program's directory,
// so different installed versions have the same identity.
func identity(pid int) string {
	path, _ := Program(pid)
	if path == "" {
		return ""
	}
	name := filepath.Base(path)
	if !isInterpreter(name) {
		return name
	}
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	args := strings.Split(string(line), "\x00")
	for i := 1; i < len(args); i++ {
		if slices.Contains([]string{"-cp", "-classpath", "--class-path", "--module-path", "--add-modules", "--add-opens", "--add-exports"}, args[i]) {
			i++
		} else if !strings.HasPrefix(args[i], "-") {
			return name + " " + args[i]
		}
	}
	return name
}

func isInterpreter(name string) bool {
	return slices.Contains([]string{"java", "python", "node", "perl", "ruby", "sh", "bash", "dash"}, strings.TrimRight(name, "0123456789."))
}
