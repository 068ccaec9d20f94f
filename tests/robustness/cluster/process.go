package cluster

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/freeport"
	"github.com/replicante-io/playbooks/internal/installation"
)

// Process is a running program that a test can signal, limit and inspect.
type Process struct {
	*installation.Process
	control
}

// control provides the process operations that only tests need.
type control struct {
	process func() *installation.Process // a function, because a Member gets a new process at each start
}

// StartProcess starts a program, and appends its output to the given log file. env is added to the inherited environment.
func StartProcess(log string, env []string, program string, args ...string) (*Process, error) {
	p, err := installation.StartProcess(log, env, program, args...)
	if err != nil {
		return nil, err
	}
	return &Process{p, control{func() *installation.Process { return p }}}, nil
}

// FreePort returns a port on loopback that is reserved until this process ends.
func FreePort() (int, error) { return freeport.Reserve() }

// Terminate sends SIGTERM, and waits for the program to exit. After timeout, it kills the program and returns an error.
func (c control) Terminate(timeout time.Duration) error {
	_ = c.process().Cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-c.process().Done():
		return nil
	case <-time.After(timeout):
		c.process().Kill()
		return fmt.Errorf("%s did not end within %s of SIGTERM", c.process().Cmd.Path, timeout)
	}
}

// Reload sends SIGHUP.
func (c control) Reload() { _ = c.process().Cmd.Process.Signal(syscall.SIGHUP) }

// Freeze stops the program where it is (SIGSTOP), with its connections open, until Thaw.
func (c control) Freeze() { _ = c.process().Cmd.Process.Signal(syscall.SIGSTOP) }

// Thaw continues a frozen program.
func (c control) Thaw() { _ = c.process().Cmd.Process.Signal(syscall.SIGCONT) }

// LimitFileSize simulates a full disk by limiting the size of the files that the program writes. 0 removes the limit.
func (c control) LimitFileSize(bytes uint64) error {
	if bytes == 0 {
		bytes = unix.RLIM_INFINITY
	}
	limit := unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}
	return unix.Prlimit(c.process().Cmd.Process.Pid, unix.RLIMIT_FSIZE, &limit, nil)
}

// LimitFiles limits how many additional file descriptors the program can open. A negative number removes the limit.
func (c control) LimitFiles(more int) error {
	var limit unix.Rlimit
	if err := unix.Prlimit(c.process().Cmd.Process.Pid, unix.RLIMIT_NOFILE, nil, &limit); err != nil {
		return err
	}
	limit.Cur = limit.Max
	if more >= 0 {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.process().Cmd.Process.Pid))
		if err != nil {
			return err
		}
		limit.Cur = uint64(len(open) + more)
	}
	return unix.Prlimit(c.process().Cmd.Process.Pid, unix.RLIMIT_NOFILE, &limit, nil)
}

// Frozen reports whether the program is stopped, by Freeze or at a failpoint.
func (c control) Frozen() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.process().Cmd.Process.Pid))
	_, state, _ := strings.Cut(string(stat), ") ") // our program names contain no parentheses
	return err == nil && strings.HasPrefix(state, "T")
}

// ExitCode returns the exit code of a program that has exited, or -1 if a signal killed it.
func (c control) ExitCode() int { return c.process().Cmd.ProcessState.ExitCode() }

// Printed returns an error unless the program has printed a text since it was started.
func (c control) Printed(text string) error {
	output, err := c.process().Output()
	if err == nil && !strings.Contains(output, text) {
		err = fmt.Errorf("it has not printed %q", text)
	}
	return err
}

// Listening returns the local addresses of the program's listening TCP sockets, in the hexadecimal form of /proc.
func (c control) Listening() ([]string, error) {
	proc := fmt.Sprintf("/proc/%d/", c.process().Pid())
	files, err := os.ReadDir(proc + "fd")
	if err != nil {
		return nil, err
	}
	open := map[string]bool{}
	for _, file := range files {
		target, _ := os.Readlink(proc + "fd/" + file.Name()) // the descriptor may have been closed in the meantime
		open[target] = true
	}
	var addresses []string
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, err := os.ReadFile(proc + table)
		if err != nil && !os.IsNotExist(err) { // a kernel may lack IPv6
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			const local, state, inode, listens = 1, 3, 9, "0A"
			if fields := strings.Fields(line); len(fields) > inode && fields[state] == listens && open["socket:["+fields[inode]+"]"] {
				addresses = append(addresses, fields[local])
			}
		}
	}
	return addresses, nil
}
