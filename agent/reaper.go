package agent

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
)

// reapInterval is the minimum interval between two scans for exited processes.
const reapInterval = 100 * time.Millisecond

// Reaper adopts the orphaned descendants of this process and reaps them when they exit. This prevents zombies, even if the agent is
// PID 1 in a container. Use it only in a process that runs a single agent and nothing else.
type Reaper struct {
	mu  sync.Mutex
	own map[int]bool // the PIDs of commands and probes, which their callers reap
}

// NewReaper makes this process the subreaper of its descendants.
func NewReaper() (*Reaper, error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("register the agent as a child subreaper: %w", err)
	}
	return &Reaper{own: map[int]bool{}}, nil
}

// Run reaps adopted processes until ctx ends.
func (r *Reaper) Run(ctx context.Context) error {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)
	for {
		r.reap()
		select {
		case <-ctx.Done():
			return nil
		case <-ended:
		}
		if !retry.Sleep(ctx, reapInterval) {
			return nil
		}
	}
}

func (r *Reaper) reap() {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, err := processes()
	if err != nil {
		return
	}
	for _, s := range all {
		if s.zombie && s.parent == os.Getpid() && !r.own[s.pid] {
			_, _ = unix.Wait4(s.pid, nil, unix.WNOHANG, nil)
		}
	}
}

// RunCommand runs a command and waits for it. Use it instead of command.Run, or the reaper could consume the command's exit status.
// r may be nil.
func (r *Reaper) RunCommand(command *exec.Cmd) error {
	if err := r.start(command); err != nil {
		return err
	}
	return r.wait(command)
}

// start starts a command and keeps the reaper from reaping it. The caller must call wait. r may be nil.
func (r *Reaper) start(command *exec.Cmd) error {
	if r == nil {
		return command.Start()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := command.Start(); err != nil {
		return err
	}
	r.own[command.Process.Pid] = true
	return nil
}

func (r *Reaper) wait(command *exec.Cmd) error {
	err := command.Wait()
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.own, command.Process.Pid)
	}
	return err
}

// ownChildren returns the PIDs of the commands that were started and have not been waited for.
func (r *Reaper) ownChildren() map[int]bool {
	own := map[int]bool{}
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		for pid := range r.own {
			own[pid] = true
		}
	}
	return own
}
