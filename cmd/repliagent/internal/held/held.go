// Package held runs a command while its node is held.
package held

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/replicante-io/playbooks/cmd/internal/holder"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// The variables that a command gets. Actions have envRun too, so one rule finds the run around a process.
const (
	EnvConfig = "REPLICANTE_AGENT_CONFIG"
	envRun    = "REPLICANTE_RUN_ID"
)

// shutdownShows is how soon a machine that shuts down has told its processes to end.
const shutdownShows = 3 * time.Second

// Request is a hold, and what to do in it.
type Request struct {
	Hold    record.HoldRequest
	Command []string // none: the node stays held
	Env     []string // of the command
	Config  string   // the agent's file
	Timeout time.Duration
	NoWait  bool
}

// Run acquires a hold, runs the command, and releases the hold unless something else ends it. It returns the command's exit code.
// After an error the command has not run.
func Run(ctx context.Context, h *holder.Holder, r Request) (code int, err error) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a terminal that has gone must not keep the release from being sent
	waiting, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	r.Hold.Command, r.Hold.Inside = len(r.Command) > 0, enclosingRun()
	status, err := h.Acquire(waiting, r.Hold, r.Timeout, r.NoWait, func(status record.HoldStatus) error {
		if !status.Inside {
			h.Say("node %s is held (run %s)", h.Node, status.RunID)
		}
		return nil
	})
	if err != nil || len(r.Command) == 0 {
		return 0, err
	}
	ctx = context.WithoutCancel(ctx) // a signal now is for the command
	alive, dead := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	frees := !status.Inside && status.Hold.Command
	if frees {
		renewing.Go(func() { h.KeepAlive(alive, status.RunID) })
	}
	code, killed := execute(h, r, status.RunID)
	dead()
	renewing.Wait()
	if frees {
		release(ctx, h, status.RunID, code, killed)
	}
	return code, nil
}

// execute runs the command to its end, and passes signals on to it. Killed is true if a signal has ended it, or has reached this process.
func execute(h *holder.Holder, r Request, runID string) (code int, killed bool) {
	cmd := exec.Command(r.Command[0], r.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	config, _ := filepath.Abs(r.Config) // the file has just been read
	cmd.Env = append(r.Env, envRun+"="+runID, EnvConfig+"="+config)
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		h.Say("%s", err)
		return 126, false // as the shell
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			killed = true
			if byKey := s == syscall.SIGINT || s == syscall.SIGQUIT; !byKey || !term.IsTerminal(int(os.Stdin.Fd())) { // a terminal tells the command itself
				_ = cmd.Process.Signal(s) // it may just have ended
			}
		case <-ended:
			if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
				return 128 + int(status.Signal()), true
			}
			return cmd.ProcessState.ExitCode(), killed
		}
	}
}

// release frees the node after its command, unless a reboot is going to. A command that has failed by itself has probably ordered none.
func release(ctx context.Context, h *holder.Holder, runID string, code int, killed bool) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	reboot, err := h.AwaitsReboot(ctx, runID)
	if reboot && (code == 0 || killed || !retry.Sleep(ctx, shutdownShows)) {
		h.Say("node %s stays held until its machine has rebooted, and it is healthy", h.Node)
		return
	}
	if err == nil {
		_, err = h.Release(ctx, record.ReleaseRequest{RunID: runID})
	}
	if err != nil {
		h.WarnStillHeld(err)
		return
	}
	h.Say("node %s is released; its hold ends when it is healthy", h.Node)
}

// enclosingRun returns the run whose action or hold has started this process, or "". The control plane checks that the run still has the node,
// so a stale value does no harm.
func enclosingRun() string {
	const longest = 64
	if run := inherited(envRun); len(run) <= longest {
		return run
	}
	return ""
}

// InAction reports whether an action has started this process. A hold would have set both variables.
func InAction() bool { return inherited(envRun) != "" && inherited(EnvConfig) == "" }

// inherited returns a variable of the environment. It also asks the ancestors, because sudo clears that.
func inherited(name string) string {
	const most = 64
	value := os.Getenv(name)
	for pid, i := os.Getppid(), 0; value == "" && pid > 1 && i < most; pid, i = parent(pid), i+1 {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // without the right to read it, the process has none
		for variable := range bytes.SplitSeq(environment, []byte{0}) {
			if rest, found := bytes.CutPrefix(variable, []byte(name+"=")); found {
				value = string(rest)
			}
		}
	}
	return value
}

// parent returns the parent of a process, or 0.
func parent(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nPPid:")
	line, _, _ := strings.Cut(rest, "\n")
	ppid, _ := strconv.Atoi(strings.TrimSpace(line))
	return ppid
}
