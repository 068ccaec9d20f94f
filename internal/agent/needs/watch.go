package needs

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Watch is what a Result depends on. The zero Watch never changes.
type Watch struct {
	paths     []watchedPath
	known     map[watchedPath]bool
	addresses []watchedAddress
}

type watchedPath struct {
	path string
	// content is true if each write counts. Logs and data directories change all the time, so only their owner and mode count.
	content bool
}

type watchedAddress struct {
	pid int
	ip  netip.Addr
}

const maxWatched = 100

// follow adds the files that decide how the process starts.
func (w *Watch) follow(c *checker) {
	if c.Definition == nil || c.Managed {
		return
	}
	for _, path := range append([]string{fstab, "/etc/group"}, c.Definition.Watch...) {
		w.add(watchedPath{path, true})
	}
}

func (w *Watch) add(p watchedPath) {
	if w.known == nil {
		w.known = map[watchedPath]bool{}
	}
	if !w.known[p] && len(w.paths) < maxWatched && filepath.IsAbs(p.path) {
		w.known[p], w.paths = true, append(w.paths, p)
	}
}

// Reach returns the path by which root reaches what the next start finds at a path.
func (p *Process) Reach(path string) string {
	switch area := p.areaOf(path); {
	case area.Source != "":
		return filepath.Join(area.Source, strings.TrimPrefix(path, area.Path))
	case filepath.IsAbs(path) && machine.HasOtherRoot(p.PID):
		return fmt.Sprintf("/proc/%d/root%s", p.PID, path)
	}
	return path
}

// addPath also watches the owner and the mode of the directory, unless that is one of the system's own.
func (w *Watch) addPath(c *checker, path string, content bool) {
	if info, err := c.inside.Stat(path); err == nil && info.IsDir() {
		content = false
	}
	w.add(watchedPath{c.Reach(path), content})
	if dir := filepath.Dir(path); strings.Count(dir, "/") > 1 && !within(dir, "/usr") {
		w.add(watchedPath{c.Reach(dir), false})
	}
}

// addDirectory watches the names in a directory.
func (w *Watch) addDirectory(c *checker, dir string) { w.add(watchedPath{c.Reach(dir), true}) }

func (w *Watch) addAddress(c *checker, ip netip.Addr) {
	if !ip.IsLoopback() && !ip.IsUnspecified() && len(w.addresses) < maxWatched {
		w.addresses = append(w.addresses, watchedAddress{c.PID, ip})
	}
}

// Stamp returns a value that changes when the Result may have changed. It takes one system call for each path, and reads no file. It
// blocks on a hung mount.
func (w *Watch) Stamp() uint64 {
	stamp := fnv.New64a()
	for _, p := range w.paths {
		var info syscall.Stat_t
		_ = syscall.Stat(p.path, &info) // a missing file has zeros
		if !p.content {
			info.Ctim = syscall.Timespec{}
		}
		fmt.Fprintln(stamp, info.Dev, info.Mode, info.Uid, info.Gid, info.Ctim.Nano())
	}
	for _, a := range w.addresses {
		fmt.Fprintln(stamp, machine.HasAddress(a.pid, a.ip))
	}
	return stamp.Sum64()
}
