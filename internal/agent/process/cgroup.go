package process

import (
	"bufio"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// Cgroup is a cgroup v2 that contains all processes of one action, even those that cannot be found by session, parent or
// environment. Only the service manager moves a process out of it. The methods of a nil Cgroup do nothing.
type Cgroup struct{ dir string }

const cgroupPrefix = "replicante-action-"

// OwnCgroup returns the directory of the agent's own cgroup v2, or "" if there is none. Tests replace it to run without cgroups.
var OwnCgroup = sync.OnceValue(func() string {
	mount, root := cgroupMount()
	if mount == "" {
		return ""
	}
	lines, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(lines)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			below, err := filepath.Rel(root, path)
			if err != nil || strings.HasPrefix(below, "..") {
				return ""
			}
			return filepath.Join(mount, below)
		}
	}
	return ""
})

// cgroupMount returns the mount point of cgroup v2, and the cgroup that is mounted there. See proc_pid_mountinfo(5).
func cgroupMount() (mount, root string) {
	file, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return "", ""
	}
	defer file.Close()
	for scanner := bufio.NewScanner(file); scanner.Scan(); {
		of, kind, _ := strings.Cut(scanner.Text(), " - ")
		if fields := strings.Fields(of); strings.HasPrefix(kind, "cgroup2 ") && len(fields) >= 5 {
			return fields[4], fields[3]
		}
	}
	return "", ""
}

func cgroupOf(id string) *Cgroup {
	if own := OwnCgroup(); own != "" {
		return &Cgroup{dir: filepath.Join(own, cgroupPrefix+id)}
	}
	return nil
}

// StartInCgroup creates a cgroup for an action below the agent's cgroup, and starts a command in it. It returns a nil cgroup if
// either step is not possible.
func StartInCgroup(id string, start func(*syscall.SysProcAttr) error) (*Cgroup, error) {
	c := cgroupOf(id)
	if c == nil {
		return nil, nil
	}
	if err := os.Mkdir(c.dir, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.Open(c.dir)
	if err == nil {
		err = start(&syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())})
		_ = dir.Close()
	}
	if err != nil {
		c.Remove()
		return nil, err
	}
	return c, nil
}

// processes returns the PIDs in the cgroup and its descendants.
func (c *Cgroup) processes() map[int]bool {
	if c == nil {
		return nil
	}
	found := map[int]bool{}
	_ = filepath.WalkDir(c.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return nil
		}
		raw, _ := os.ReadFile(filepath.Join(path, "cgroup.procs"))
		for line := range strings.Lines(string(raw)) {
			if pid, err := strconv.Atoi(strings.TrimSpace(line)); err == nil {
				found[pid] = true
			}
		}
		return nil
	})
	return found
}

// Kill kills every process in the cgroup, including processes that are being forked.
func (c *Cgroup) Kill() {
	if c != nil {
		_ = os.WriteFile(filepath.Join(c.dir, "cgroup.kill"), []byte("1"), 0)
	}
}

// Remove removes the cgroup and its descendants. They must contain no processes.
func (c *Cgroup) Remove() {
	if c == nil {
		return
	}
	var dirs []string
	_ = filepath.WalkDir(c.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return
		}
	}
}
