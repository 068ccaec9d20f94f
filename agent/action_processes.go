package agent

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// minPollInterval and maxPollInterval are the first and the longest interval between checks for ended processes.
	minPollInterval = 10 * time.Millisecond
	maxPollInterval = 200 * time.Millisecond
)

// actionProcesses finds the processes of one action. A process belongs to the action if it is in the action's cgroup, session or
// process group, has the action's ID in its environment, or is a child of such a process.
//
// If the agent has a Reaper, orphans also belong to the action, unless they come from a probe or a read-only command. Processes that
// a service manager starts do not belong to the action.
type actionProcesses struct {
	mark   []byte   // the environment variable with the action's ID, as NAME=value
	cgroup *cgroup  // nil if the action has no cgroup
	leader *process // the process of the command; nil if it is not known
	reaper *Reaper
	// found maps the PID of each process found so far to its start time. sessions holds the IDs of the action's sessions.
	found    map[int]uint64
	sessions map[int]bool
}

func newActionProcesses(id string, leader *process, c *cgroup, reaper *Reaper) *actionProcesses {
	p := &actionProcesses{mark: []byte(envActionID + "=" + id), cgroup: c, leader: leader, reaper: reaper,
		found: map[int]uint64{}, sessions: map[int]bool{}}
	if leader != nil && leader.Boot != machine.BootID() {
		p.leader = nil
	}
	return p
}

// find returns the processes of the action that have not ended.
func (p *actionProcesses) find() ([]status, error) {
	// Read the agent's children before listing all processes. Otherwise a listed child might not be recognized as the agent's own.
	own := p.reaper.ownChildren()
	all, err := processes()
	if err != nil {
		return nil, err
	}
	marked := p.marked(all)
	p.addSessions(all, marked)
	kept := lineage(all, os.Getpid())
	inCgroup := p.cgroup.processes()
	parents := map[int]bool{}
	member := func(s status) bool {
		return inCgroup[s.pid] || marked[s.pid] || p.sessions[s.session] || p.sessions[s.group] || parents[s.parent] ||
			p.found[s.pid] == s.start || p.orphan(s, own)
	}
	var left []status
	for more := true; more; { // children may be listed before their parents
		more = false
		for _, s := range all {
			if !s.zombie && !kept[s.pid] && !parents[s.pid] && member(s) {
				parents[s.pid], more = true, true
				p.found[s.pid] = s.start
				left = append(left, s)
			}
		}
	}
	return left, nil
}

// marked returns the processes that have the action's ID in their environment.
func (p *actionProcesses) marked(all []status) map[int]bool {
	marked := map[int]bool{}
	for _, s := range all {
		if !s.zombie && (p.leader == nil || s.start >= p.leader.Start) && hasVariable(s.pid, p.mark) {
			marked[s.pid] = true
		}
	}
	return marked
}

// addSessions records the session of the action's command and the sessions of the processes that have the action's ID in their
// environment. It skips a session whose leader is an unrelated program.
func (p *actionProcesses) addSessions(all []status, marked map[int]bool) {
	foreign := map[int]bool{}
	for _, s := range all {
		if s.pid == s.session && !s.zombie && !marked[s.pid] {
			foreign[s.pid] = true
		}
	}
	if p.leader != nil {
		// The kernel does not reuse a session leader's PID while the session still has a process.
		reused := slices.ContainsFunc(all, func(s status) bool { return s.pid == p.leader.PID && s.start != p.leader.Start })
		p.sessions[p.leader.PID] = !reused
	}
	for _, s := range all {
		if marked[s.pid] && !foreign[s.session] {
			p.sessions[s.session] = true
		}
	}
}

// orphan reports whether a process appears to be an orphaned descendant of the action.
func (p *actionProcesses) orphan(s status, own map[int]bool) bool {
	return p.reaper != nil && s.parent == os.Getpid() && !own[s.pid] && p.leader != nil && s.start >= p.leader.Start &&
		!hasVariable(s.pid, []byte(envProbe+"=1")) && !hasVariable(s.pid, []byte(envExec+"=1"))
}

func (p *actionProcesses) signalGroup(sig syscall.Signal) {
	if p.leader != nil && p.sessions[p.leader.PID] {
		_ = syscall.Kill(-p.leader.PID, sig)
	}
}

// stop sends SIGTERM to the processes, and SIGKILL after KillGrace. It returns when no process is left or ctx ends. If processes
// survive SIGKILL, stop() logs a warning and marks the task as waiting. The task t is nil for a read-only command, and for an action
// that was started before the agent restarted.
func (a *Agent) stop(ctx context.Context, id string, t *task, p *actionProcesses) error {
	const killTimeout = 2 * time.Second
	start, warned := time.Now(), false
	sig := syscall.SIGTERM
	terminated := map[int]uint64{}
	wait := minPollInterval
	for {
		left, err := p.find()
		if err == nil && len(left) == 0 {
			return nil
		}
		if sig == syscall.SIGTERM && time.Since(start) >= a.cfg.KillGrace {
			sig, wait = syscall.SIGKILL, minPollInterval
		}
		if len(terminated) == 0 || sig == syscall.SIGKILL {
			p.signalGroup(sig) // signal the group first, to reach processes that were forked since find
		}
		if sig == syscall.SIGKILL {
			p.cgroup.kill()
		}
		for _, s := range left {
			if sig == syscall.SIGKILL || terminated[s.pid] != s.start {
				terminated[s.pid] = s.start
				s.signal(sig)
			}
		}
		if !warned && (err != nil || time.Since(start) > a.cfg.KillGrace+killTimeout) {
			warned = true
			a.log.Warn("an action's processes have not exited; the action cannot finish until they exit", "action", id,
				"processes", describe(left), "error", err)
			if t != nil {
				a.showWait(t, "its processes were killed, but are still running: "+describe(left))
			}
		}
		if !retry.Sleep(ctx, wait) {
			return ctx.Err()
		}
		wait = min(wait*2, maxPollInterval, max(minPollInterval, a.cfg.KillGrace/4))
	}
}

// describe lists the names and PIDs of the first few processes, and counts the rest.
func describe(left []status) string {
	const most = 5
	var names []string
	for _, s := range left[:min(len(left), most)] {
		names = append(names, fmt.Sprintf("%s (%d)", s.name, s.pid))
	}
	if len(left) > most {
		names = append(names, fmt.Sprintf("and %d more", len(left)-most))
	}
	return strings.Join(names, ", ")
}
