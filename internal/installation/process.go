package installation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

// Process is a running program. The kernel kills it when this process ends.
type Process struct {
	Cmd  *exec.Cmd
	log  string
	from int64 // the offset in the log file at which this process's output begins
	done chan struct{}
}

// StartProcess starts a program, and appends its output to the given log file. The program inherits this process's environment,
// plus env.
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
	p := &Process{Cmd: exec.Command(program, args...), log: log, from: from, done: make(chan struct{})}
	p.Cmd.Env = append(os.Environ(), env...)
	p.Cmd.Stdout, p.Cmd.Stderr = out, out
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error, 1)
	go func() {
		// The kernel sends Pdeathsig as soon as the parent thread exits. Keep this thread alive until the child has exited
		// (golang.org/issue/27505).
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.Cmd.Start()
		started <- err
		if err == nil {
			_ = p.Cmd.Wait()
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
	_ = p.Cmd.Process.Kill()
	<-p.done
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.Cmd.Process.Pid }

// Done is closed when the program has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Output returns what the program has printed since it was started.
func (p *Process) Output() (string, error) {
	data, err := os.ReadFile(p.log)
	return string(data[min(p.from, int64(len(data))):]), err
}

// LogTail returns the last lines that the program printed.
func (p *Process) LogTail() string {
	data, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}

// Running reports whether the program has started and not ended. A frozen program counts as running. The receiver may be nil.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Until calls try() repeatedly, with a pause between calls, until try() succeeds, ctx ends, or the program ends.
func (p *Process) Until(ctx context.Context, pause time.Duration, try func() error) error {
	for {
		switch err := try(); {
		case err == nil:
			return nil
		case !p.Running():
			return errors.New("it has ended")
		case !retry.Sleep(ctx, pause):
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}
