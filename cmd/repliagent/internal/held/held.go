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

// These environment variables are set for a held command. The agent also sets envRun for actions, so enclosingRun works for both.
const (
	EnvConfig = "REPLICANTE_AGENT_CONFIG"
	envRun    = "REPLICANTE_RUN_ID"
)

// shutdownSignalTimeout is how long to wait for the SIGTERM that shows that the machine is shutting down.
const shutdownSignalTimeout = 3 * time.Second

// Request describes a hold, and the command to run during the hold.
type Request struct {
	Hold    record.HoldRequest
	Command []string // if empty, the node stays held after Run returns
	Env     []string // the command's environment
	Config  string   // path of the agent's config file
	Timeout time.Duration
	NoWait  bool
	Granted func() // called when the request has got a hold of its own
}

// Result is how a held command has ended.
type Result struct {
	Code  int
	Began time.Time
	Freed bool // true if the hold has ended with the command, so that the server should run again
}

// Run acquires a hold, and runs the command. It releases the hold, unless the hold belongs to an
// outer caller or lasts until a reboot. If Run returns an error, the command has not run.
func Run(ctx context.Context, h *holder.Holder, r Request) (Result, error) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // survive a closed output, so that the release is still sent
	waiting, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	r.Hold.Command, r.Hold.Inside = len(r.Command) > 0, enclosingRun()
	status, err := h.Acquire(waiting, r.Hold, r.Timeout, r.NoWait, func(status record.HoldStatus) error {
		if !status.Inside {
			h.Say("node %s is held (run %s)", h.Node, status.RunID)
			r.Granted()
		}
		return nil
	})
	if err != nil || len(r.Command) == 0 {
		return Result{}, err
	}
	ctx = context.WithoutCancel(ctx) // from here on, signals are forwarded to the command
	alive, dead := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	frees := !status.Inside && status.Hold.Command
	began := time.Now()
	code, killed := execute(h, r, status.RunID, func(pid int) {
		if frees {
			renewing.Go(func() { h.KeepAlive(alive, status.RunID) })
			renewing.Go(func() { h.NoteCommand(alive, status.RunID, pid) })
		}
	})
	dead()
	renewing.Wait()
	return Result{code, began, frees && release(ctx, h, status.RunID, code, killed)}, nil
}

// execute runs the command, and forwards signals to it. The result "killed" is true if a signal ended the command, or if this
// process received a signal meanwhile.
func execute(h *holder.Holder, r Request, runID string, started func(pid int)) (code int, killed bool) {
	cmd := exec.Command(r.Command[0], r.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	config, _ := filepath.Abs(r.Config) // the path is valid, because the file has just been read
	cmd.Env = append(r.Env, envRun+"="+runID, EnvConfig+"="+config)
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		h.Say("%s", err)
		return 126, false // the shell's code for "cannot execute"
	}
	started(cmd.Process.Pid)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			killed = true
			// A terminal sends keyboard signals to the command directly, so they are not forwarded.
			if byKey := s == syscall.SIGINT || s == syscall.SIGQUIT; !byKey || !term.IsTerminal(int(os.Stdin.Fd())) {
				_ = cmd.Process.Signal(s) // the command may have just exited
			}
		case <-ended:
			if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
				return 128 + int(status.Signal()), true
			}
			return cmd.ProcessState.ExitCode(), killed
		}
	}
}

// release releases the node after the command has ended, unless the hold lasts until a reboot. Even such a hold is released if the
// command failed and no shutdown signal arrives, because the machine is then probably not rebooting. It returns false if
// the hold lasts until a reboot.
func release(ctx context.Context, h *holder.Holder, runID string, code int, killed bool) bool {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	reboot, err := h.AwaitsReboot(ctx, runID)
	if reboot && (code == 0 || killed || !retry.Sleep(ctx, shutdownSignalTimeout)) {
		h.Say("node %s stays held until it has rebooted and is healthy", h.Node)
		return false
	}
	if err == nil {
		_, err = h.Release(ctx, record.ReleaseRequest{RunID: runID})
	}
	if err != nil {
		h.WarnStillHeld(err)
	} else {
		h.Say("node %s is released; the hold ends once the node is healthy", h.Node)
	}
	return true
}

// enclosingRun returns the ID of the run whose action or hold started this process, or "". A stale ID is harmless, because the
// control plane verifies that the run still owns the node.
func enclosingRun() string {
	const longest = 64
	if run := inherited(envRun); len(run) <= longest {
		return run
	}
	return ""
}

// InAction reports whether an action started this process. An action sets only envRun, while a hold also sets EnvConfig.
func InAction() bool { return inherited(envRun) != "" && inherited(EnvConfig) == "" }

// inherited returns the value of an environment variable. It also searches the ancestor processes, because sudo clears the
// environment.
func inherited(name string) string {
	const most = 64
	value := os.Getenv(name)
	for pid, i := os.Getppid(), 0; value == "" && pid > 1 && i < most; pid, i = parent(pid), i+1 {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // an unreadable environment counts as empty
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
