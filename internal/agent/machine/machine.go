// Package machine reads information about this machine and its processes from Linux. It changes nothing, and starts no program.
package machine

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/record"
)

// BootID changes with each boot of the machine. It is "" if the kernel does not report it.
//
// It prefers the boot ID that PID 1 sees. A system container has its own boot ID, but a sandboxed unit inside it sees the host's.
var BootID = sync.OnceValue(func() string {
	const file = "/proc/sys/kernel/random/boot_id"
	text, err := os.ReadFile("/proc/1/root" + file)
	if err != nil {
		text, _ = os.ReadFile(file)
	}
	return strings.TrimSpace(string(text))
})

// Booted returns the start time of PID 1, which is also correct in a container. If /proc hides that process, it returns the kernel's
// boot time, or nil if that is unknown too.
var Booted = sync.OnceValue(func() *time.Time {
	if started := Started(1); started != nil {
		return started
	}
	if since := kernelStart(); !since.IsZero() {
		return &since
	}
	return nil
})

// Facts describes the machine and one process.
type Facts struct {
	Booted       *time.Time
	ControlPlane bool       // see HasControlPlane
	NeedsReboot  string     // why a reboot is needed, or ""
	Started      *time.Time // when the process started; nil if unknown
	Outdated     string     // lists the files that were replaced since the process started; empty if there are none
}

// keepFor is how long a Watch caches its facts. Reading the memory map of a large process takes milliseconds.
const keepFor = 10 * time.Second

// Watch reads Facts and caches them.
type Watch struct {
	mu    sync.Mutex // no other lock is taken while mu is held
	pid   int
	read  time.Time
	facts Facts
}

// Forget clears the cache. w may be nil.
func (w *Watch) Forget() {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.read = time.Time{}
	}
}

// Status returns the facts of the machine. If pid is not 0, it adds the facts of that process.
func (w *Watch) Status(pid int) Facts {
	w.mu.Lock()
	defer w.mu.Unlock()
	if pid == w.pid && time.Since(w.read) < keepFor {
		return w.facts
	}
	w.pid, w.read, w.facts = pid, time.Now(), Facts{Booted: Booted(), ControlPlane: HasControlPlane()}
	if w.facts.Booted != nil {
		w.facts.NeedsReboot = needsReboot("/", runningKernel(), *w.facts.Booted)
	}
	if pid == 0 {
		return w.facts
	}
	if files, err := Replaced(pid); err == nil {
		w.facts.Started, w.facts.Outdated = Started(pid), outdated(files)
	}
	return w.facts
}

func outdated(files []string) string {
	if len(files) == 0 {
		return ""
	}
	return "the server has not been restarted since the update of " + Some(files)
}

// Some joins the first three names, and adds "and more" if there are others.
func Some(names []string) string {
	const most = 3
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

func runningKernel() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // the call fails only for a bad pointer
	return unix.ByteSliceToString(name.Release[:])
}

// needsReboot returns why a machine needs a reboot, or "". It ignores kernels that were installed before the last boot. The boot
// loader did not choose them then, so it would not choose them next time.
func needsReboot(root, running string, booted time.Time) string {
	kernels, _ := filepath.Glob(filepath.Join(root, "boot/vmlinuz-*"))
	for _, file := range slices.Backward(kernels) {
		version := strings.TrimPrefix(filepath.Base(file), "vmlinuz-")
		info, err := os.Stat(file)
		if err != nil || !kernelVersion.MatchString(version) || record.CompareIDs(version, running) < 0 {
			continue
		}
		if changed := info.Sys().(*syscall.Stat_t).Ctim; time.Unix(changed.Unix()).After(booted) {
			return "kernel " + version + " was installed after the machine booted with kernel " + running
		}
	}
	if _, err := os.Stat(filepath.Join(root, "run/reboot-required")); err != nil {
		return ""
	}
	listed, _ := os.ReadFile(filepath.Join(root, "run/reboot-required.pkgs"))
	if packages := strings.Fields(string(listed)); len(packages) > 0 {
		slices.Sort(packages)
		return "packages ask for it: " + Some(slices.Compact(packages))
	}
	return "/run/reboot-required exists"
}

var kernelVersion = regexp.MustCompile(`^\d+\.\d+`)
