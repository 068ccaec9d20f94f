// Package process finds, stops and reaps the processes that the commands of an agent start, even after the agent has restarted.
package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Leader identifies the process of a command, even if its PID is later reused.
type Leader struct {
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // clock ticks since boot
	Boot   string `json:"boot"`
	Cgroup string `json:"cgroup,omitempty"` // the directory of the action's cgroup
	Daemon bool   `json:"daemon,omitempty"` // the command starts a server, which outlives the action
}

// Identify describes the process of a command that has just started. The cgroup may be nil. After an error, the result lacks only the
// start time.
func Identify(pid int, group *Cgroup, daemon bool) (Leader, error) {
	s, err := readStatus(pid)
	leader := Leader{PID: pid, Start: s.start, Boot: machine.BootID(), Daemon: daemon}
	if group != nil {
		leader.Cgroup = group.dir
	}
	return leader, err
}

// Runs reports whether the process is still running.
func (p *Leader) Runs() bool {
	s, err := readStatus(p.PID)
	return err == nil && !s.zombie && s.start == p.Start && p.Boot == machine.BootID()
}

// status holds fields of /proc/PID/stat. See proc(5).
type status struct {
	pid, parent, group, session int
	name                        string
	zombie                      bool
	start                       uint64
}

func readStatus(pid int) (status, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return status{}, err
	}
	// The second field, the command's name in parentheses, may contain any character.
	opened, closed := bytes.IndexByte(raw, '('), bytes.LastIndexByte(raw, ')')
	fields := strings.Fields(string(raw[closed+1:]))
	if opened < 0 || closed < opened || len(fields) < 20 {
		return status{}, fmt.Errorf("read the status of process %d: %q", pid, raw)
	}
	s := status{pid: pid, name: string(raw[opened+1 : closed]), zombie: fields[0] == "Z" || fields[0] == "X"}
	var errs [4]error
	s.parent, errs[0] = strconv.Atoi(fields[1])
	s.group, errs[1] = strconv.Atoi(fields[2])
	s.session, errs[2] = strconv.Atoi(fields[3])
	s.start, errs[3] = strconv.ParseUint(fields[19], 10, 64)
	return s, errors.Join(errs[:]...)
}

// processes lists all processes, including zombies.
func processes() ([]status, error) {
	directory, err := os.Open("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	defer directory.Close()
	names, err := directory.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var all []status
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if s, err := readStatus(pid); err == nil { // an error means that the process has ended
			all = append(all, s)
		}
	}
	return all, nil
}

// signal sends sig to the process, unless another process has reused its PID.
func (s status) signal(sig syscall.Signal) {
	p, err := os.FindProcess(s.pid) // opens a pidfd, which keeps referring to the same process
	if err != nil {
		return
	}
	defer func() { _ = p.Release() }()
	if now, err := readStatus(s.pid); err == nil && now.start == s.start {
		_ = p.Signal(sig)
	}
}

// KillSession kills all processes of a session. That includes other process groups, such as the group that timeout(1) creates. It
// does not wait for the processes, because a process that is stuck on a dead disk never exits.
func KillSession(session int) error {
	const mostRounds = 100 // ends the loop if an unkillable process keeps forking
	_ = syscall.Kill(-session, syscall.SIGKILL)
	killed := map[int]uint64{}
	for range mostRounds { // repeat, because a process may fork before it is killed
		all, err := processes()
		if err != nil {
			return err
		}
		before := len(killed)
		for _, s := range all {
			if s.session == session && killed[s.pid] != s.start {
				killed[s.pid] = s.start
				s.signal(syscall.SIGKILL)
			}
		}
		if len(killed) == before {
			break
		}
	}
	return nil
}

// lineage returns the PIDs of a process and its ancestors. The agent must not kill these, even if an action started the agent.
func lineage(all []status, pid int) map[int]bool {
	parents := map[int]int{}
	for _, s := range all {
		parents[s.pid] = s.parent
	}
	line := map[int]bool{}
	for pid != 0 && !line[pid] {
		line[pid] = true
		pid = parents[pid]
	}
	return line
}

func hasVariable(pid int, mark []byte) bool {
	environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return false
	}
	for variable := range bytes.SplitSeq(environment, []byte{0}) {
		if bytes.Equal(variable, mark) {
			return true
		}
	}
	return false
}

// KillLeftovers arranges to kill any processes that remain in a command's session after the command has exited. It does not block.
// The processes may run until the deadline, because they may be doing short work for the next probe, such as refreshing a file.
func KillLeftovers(session int, deadline time.Time) {
	all, err := processes()
	if err == nil && !slices.ContainsFunc(all, func(s status) bool { return s.session == session }) {
		return
	}
	time.AfterFunc(time.Until(deadline), func() {
		// If a process with this PID exists, the old session has ended and the PID has been reused.
		if _, err := readStatus(session); err != nil {
			_ = KillSession(session) // the call fails only if /proc is unavailable
		}
	})
}

// Exited returns a channel that is closed when a child process exits. It does not reap the child, so the PID is not reused yet.
func Exited(pid int) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	return done
}

// ExitCode returns the exit status as a shell reports it. If a signal killed the process, that is 128 plus the signal number.
func ExitCode(process *os.ProcessState) int {
	if status, ok := process.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return process.ExitCode()
}
