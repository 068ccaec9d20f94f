// Package machine reads what Linux says about this machine and its processes. It changes nothing, and starts no program.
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
// It is that of the first process, if that may be read. A container that boots has its own, but the sandbox of a unit in it shows the host's.
var BootID = sync.OnceValue(func() string {
	const file = "/proc/sys/kernel/random/boot_id"
	text, err := os.ReadFile("/proc/1/root" + file)
	if err != nil {
		text, _ = os.ReadFile(file)
	}
	return strings.TrimSpace(string(text))
})

// booted is when the first process started, which also fits a container. It is nil if /proc hides that process.
var booted = sync.OnceValue(func() *time.Time {
	if started := Started(1); started != nil {
		return started
	}
	if since := kernelStart(); !since.IsZero() {
		return &since
	}
	return nil
})

// Facts are about the machine and one process.
type Facts struct {
	Booted      *time.Time
	NeedsReboot string     // why; "" if no reboot is due
	Started     *time.Time // of the process; nil if it cannot be read
	Outdated    string     // why the process is older than its files; "" if it is not
}

// keepFor is how long a Watch answers with the same facts. Reading the memory map of a large process takes milliseconds.
const keepFor = 10 * time.Second

// Watch reads Facts, but not more often than needed.
type Watch struct {
	mu    sync.Mutex // no other lock is taken under it
	pid   int
	read  time.Time
	facts Facts
}

// Forget makes the next look a fresh one. W may be nil.
func (w *Watch) Forget() {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.read = time.Time{}
	}
}

// Status returns the facts of the machine, and of a process unless pid is 0.
func (w *Watch) Status(pid int) Facts {
	w.mu.Lock()
	defer w.mu.Unlock()
	if pid == w.pid && time.Since(w.read) < keepFor {
		return w.facts
	}
	w.pid, w.read, w.facts = pid, time.Now(), Facts{Booted: booted()}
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
	return "the process is older than " + Some(files)
}

// Some names the first few of a list.
func Some(names []string) string {
	const most = 3
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

func runningKernel() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // it fails only for a bad pointer
	return unix.ByteSliceToString(name.Release[:])
}

// needsReboot returns why a machine needs a reboot, or "". A kernel counts only if it was installed since the boot: if an earlier one was passed
// over, the next boot would pass it over again.
func needsReboot(root, running string, booted time.Time) string {
	kernels, _ := filepath.Glob(filepath.Join(root, "boot/vmlinuz-*"))
	for _, file := range slices.Backward(kernels) {
		version := strings.TrimPrefix(filepath.Base(file), "vmlinuz-")
		info, err := os.Stat(file)
		if err != nil || !kernelVersion.MatchString(version) || record.CompareIDs(version, running) < 0 {
			continue
		}
		if changed := info.Sys().(*syscall.Stat_t).Ctim; time.Unix(changed.Unix()).After(booted) {
			return "kernel " + version + " was installed after the boot of " + running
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
