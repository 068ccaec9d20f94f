package cluster

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Process is a running program. The kernel kills it when this process ends.
type Process struct {
	cmd  *exec.Cmd
	log  string
	from int64 // where its output begins in log
	done chan struct{}
}

// StartProcess runs a program that appends its output to the file log, with env added to this process's environment.
func StartProcess(log string, env []string, program string, args ...string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	from, err := out.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	p := &Process{cmd: exec.Command(program, args...), log: log, from: from, done: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error, 1)
	go func() {
		// The kernel sends Pdeathsig when the thread that started the child ends, so that thread stays until the
		// child has ended (golang.org/issue/27505).
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.cmd.Start()
		started <- err
		if err == nil {
			_ = p.cmd.Wait()
		}
		close(p.done)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	return p, nil
}

// Kill sends SIGKILL and waits until the program has ended.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// Terminate sends SIGTERM and waits until the program has ended. A program that takes longer than timeout is killed, which
// is an error.
func (p *Process) Terminate(timeout time.Duration) error {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
		return nil
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("%s did not end within %s of SIGTERM", p.cmd.Path, timeout)
	}
}

// Reload sends SIGHUP.
func (p *Process) Reload() { _ = p.cmd.Process.Signal(syscall.SIGHUP) }

// Freeze stops the program where it is (SIGSTOP), with its connections open, until Thaw.
func (p *Process) Freeze() { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }

// Thaw continues a frozen program.
func (p *Process) Thaw() { _ = p.cmd.Process.Signal(syscall.SIGCONT) }

// LimitFileSize makes writes beyond this size of any file fail, as on a full disk. 0 removes the limit.
func (p *Process) LimitFileSize(bytes uint64) error {
	if bytes == 0 {
		bytes = unix.RLIM_INFINITY
	}
	limit := unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}
	return unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_FSIZE, &limit, nil)
}

// LimitFiles lets the program open so many more files and connections than it has open. A negative number removes the limit.
func (p *Process) LimitFiles(more int) error {
	var limit unix.Rlimit
	if err := unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_NOFILE, nil, &limit); err != nil {
		return err
	}
	limit.Cur = limit.Max
	if more >= 0 {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.cmd.Process.Pid))
		if err != nil {
			return err
		}
		limit.Cur = uint64(len(open) + more)
	}
	return unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_NOFILE, &limit, nil)
}

// Frozen reports whether the program is stopped, by Freeze or at a failpoint.
func (p *Process) Frozen() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	_, state, _ := strings.Cut(string(stat), ") ") // the name before it is ours
	return err == nil && strings.HasPrefix(state, "T")
}

// Pid is the id of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done is closed when the program has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// ExitCode is that of a program that has ended; -1 if a signal has ended it.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Output returns what the program has printed since it was started.
func (p *Process) Output() (string, error) {
	data, err := os.ReadFile(p.log)
	return string(data[min(p.from, int64(len(data))):]), err
}

// Printed returns an error unless the program has printed a text since it was started.
func (p *Process) Printed(text string) error {
	output, err := p.Output()
	if err == nil && !strings.Contains(output, text) {
		err = fmt.Errorf("it has not printed %q", text)
	}
	return err
}

// Listening returns the local addresses of the program's listening TCP sockets, in the hexadecimal form of /proc.
func (p *Process) Listening() ([]string, error) {
	proc := fmt.Sprintf("/proc/%d/", p.Pid())
	files, err := os.ReadDir(proc + "fd")
	if err != nil {
		return nil, err
	}
	open := map[string]bool{}
	for _, file := range files {
		target, _ := os.Readlink(proc + "fd/" + file.Name()) // it may have been closed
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

// LogTail returns the last lines that the program printed.
func (p *Process) LogTail() string {
	data, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	if len(lines) > 20 {
		lines = lines[len(lines)-20:]
	}
	return strings.Join(lines, "\n")
}
