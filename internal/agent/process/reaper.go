package process

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/retry"
)

// reapInterval is the minimum interval between two scans for exited processes.
const reapInterval = 100 * time.Millisecond

// Reaper adopts the orphaned descendants of this process and reaps them when they exit. This prevents zombies, even if the agent is
// PID 1 in a container. Use it only in a process that runs a single agent and nothing else.
type Reaper struct {
	mu     sync.Mutex
	own    map[int]bool // the PIDs of commands and probes, which their callers reap
	failed []Orphan     // the last few adopted processes that have failed
}

// Orphan is a process that a command has left behind, such as a server that was started in the background.
type Orphan struct {
	Name    string
	Started time.Time
	// Failure says how the process has ended, such as "exited with status 1". It is empty while the process runs.
	Failure string
}

func orphanOf(s status) Orphan {
	return Orphan{Name: s.name, Started: *cmp.Or(machine.StartedExactly(s.pid), &time.Time{})}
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
			r.reapOrphan(s)
		}
	}
}

func (r *Reaper) reapOrphan(s status) {
	const kept = 32
	orphan := orphanOf(s)
	var end unix.WaitStatus
	_, _ = unix.Wait4(s.pid, &end, unix.WNOHANG, nil)
	switch {
	case end.Signaled():
		orphan.Failure = fmt.Sprintf("been ended by signal %d", end.Signal())
	case end.ExitStatus() > 0:
		orphan.Failure = fmt.Sprintf("exited with status %d", end.ExitStatus())
	default:
		return
	}
	r.failed = append(r.failed[max(0, len(r.failed)+1-kept):], orphan)
}

// Orphans returns the adopted processes that are running, and the last few that have failed. r may be nil.
func (r *Reaper) Orphans() []Orphan {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all, err := processes()
	if err != nil {
		return nil // returning only r.failed would suggest that no orphan is still running
	}
	orphans := slices.Clone(r.failed)
	for _, s := range all {
		if !s.zombie && s.parent == os.Getpid() && !r.own[s.pid] {
			orphans = append(orphans, orphanOf(s))
		}
	}
	return orphans
}

// RunCommand runs a command and waits for it. Use it instead of command.Run, or the reaper could consume the command's exit status.
// r may be nil.
func (r *Reaper) RunCommand(command *exec.Cmd) error {
	if err := Start(r, command); err != nil {
		return err
	}
	return Wait(r, command)
}

// Start starts a command and keeps the reaper from reaping it. The caller must call Wait. r may be nil.
//
// Start and Wait are not methods, because package agent exports Reaper with all its methods.
func Start(r *Reaper, command *exec.Cmd) error {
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

// Wait waits for a command that Start has started. r may be nil.
func Wait(r *Reaper, command *exec.Cmd) error {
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
