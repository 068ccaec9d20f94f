package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
)

// mainPID returns the PID of a unit's main process, in the test's PID namespace.
func (m *Machine) mainPID(ctx context.Context, unit string) (int, error) {
	text, err := m.Run(ctx, "systemctl show -p MainPID --value "+unit)
	if err != nil {
		return 0, err
	}
	inside := strings.TrimSpace(text)
	files, err := filepath.Glob("/proc/[0-9]*/status")
	if err != nil {
		return 0, err
	}
	of, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", m.init))
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		status, err := os.ReadFile(file)
		if err != nil {
			continue // the process has exited
		}
		_, ids, _ := strings.Cut(string(status), "\nNSpid:")
		ids, _, _ = strings.Cut(ids, "\n")
		dir := filepath.Dir(file)
		if fields := strings.Fields(ids); len(fields) != 2 || fields[1] != inside {
			continue
		} else if namespace, err := os.Readlink(filepath.Join(dir, "ns/pid")); err == nil && namespace == of {
			return strconv.Atoi(filepath.Base(dir))
		}
	}
	return 0, fmt.Errorf("unit %s of %s has no process", unit, m.Name)
}

// Signal sends a signal to the main process of a unit.
func (m *Machine) Signal(ctx context.Context, unit string, signal unix.Signal) error {
	pid, err := m.mainPID(ctx, unit)
	if err != nil {
		return err
	}
	return os.NewSyscallError("signal "+unit, unix.Kill(pid, signal))
}

// awaitRestart waits until a unit is active with a main PID other than the given PID.
func (m *Machine) awaitRestart(ctx context.Context, unit string, before int) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		pid, err := m.mainPID(ctx, unit)
		if err == nil && pid != before {
			if state, _ := m.Run(ctx, "systemctl is-active "+unit); strings.TrimSpace(state) == "active" {
				return nil
			}
		}
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("%s is not restarted on %s: %w", unit, m.Name, ctx.Err())
		}
	}
}

// TakeMemory limits the memory of a unit's main process, so that the kernel kills it on its next allocation. Call the returned
// function after the kill, to clean up.
func (m *Machine) TakeMemory(ctx context.Context, unit string) (end func() error, err error) {
	pid, err := m.mainPID(ctx, unit)
	if err != nil {
		return nil, err
	}
	hierarchy, limit := "/sys/fs/cgroup", "memory.max"
	controllers, err := os.ReadFile("/sys/fs/cgroup/cgroup.controllers")
	if err != nil {
		return nil, err
	}
	if strings.Contains(string(controllers), "memory") {
		for _, parent := range []string{hierarchy, groupsOf(hierarchy, m.lab.dir)} {
			err = errors.Join(err, os.WriteFile(filepath.Join(parent, "cgroup.subtree_control"), []byte("+memory"), 0))
		}
	} else { // the memory controller uses cgroup v1
		hierarchy, limit = filepath.Join(m.lab.dir, "memory"), "memory.limit_in_bytes"
		if err = os.MkdirAll(hierarchy, 0o755); err == nil {
			if err = unix.Mount("cgroup", hierarchy, "cgroup", 0, "memory"); errors.Is(err, unix.EBUSY) {
				err = nil // already mounted
			}
		}
	}
	group := filepath.Join(groupsOf(hierarchy, m.lab.dir), m.Name+"-without-memory")
	if err := errors.Join(err, os.MkdirAll(group, 0o755),
		os.WriteFile(filepath.Join(group, limit), []byte("65536"), 0), os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)); err != nil {
		return nil, fmt.Errorf("take the memory of %s: %w", unit, err)
	}
	return func() error { return os.Remove(group) }, nil
}
