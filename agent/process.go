package agent

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// process identifies the process of a command, even if its PID is later reused.
type process struct {
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // clock ticks since boot
	Boot   string `json:"boot"`
	Cgroup string `json:"cgroup,omitempty"` // the directory of the action's cgroup
	Daemon bool   `json:"daemon,omitempty"` // see Command.Daemon
}

// runs reports whether the process is still running.
func (p *process) runs() bool {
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

// identify returns the PID, start time and boot ID of an existing process.
func identify(pid int) (process, error) {
	s, err := readStatus(pid)
	return process{PID: pid, Start: s.start, Boot: machine.BootID()}, err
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

// killSession kills all processes of a session. That includes other process groups, such as the group that timeout(1) creates. It
// does not wait for the processes, because a process that is stuck on a dead disk never exits.
func killSession(session int) error {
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
