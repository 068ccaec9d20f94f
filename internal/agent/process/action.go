package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/retry"
)

// These environment variables mark the processes of an action, of the probe and of a read-only command. The last two have the value 1.
const (
	EnvActionID = "REPLICANTE_ACTION_ID"
	EnvProbe    = "REPLICANTE_PROBE"
	EnvExec     = "REPLICANTE_EXEC"
)

const (
	// minPollInterval and maxPollInterval are the first and the longest interval between checks for ended processes.
	minPollInterval = 10 * time.Millisecond
	maxPollInterval = 200 * time.Millisecond
)

// Action finds the processes of one action. A process belongs to the action if it is in the action's cgroup, session or
// process group, has the action's ID in its environment, or is a child of such a process.
//
// If the agent has a Reaper, orphans also belong to the action, unless they come from a probe or a read-only command. Processes that
// a service manager starts do not belong to the action.
type Action struct {
	mark   []byte  // the environment variable with the action's ID, as NAME=value
	Cgroup *Cgroup // nil if the action has no cgroup
	leader *Leader // the process of the command; nil if it is not known
	reaper *Reaper
	// found maps the PID of each process found so far to its start time. sessions holds the IDs of the action's sessions.
	found    map[int]uint64
	sessions map[int]bool
}

// NewAction returns the processes of the action with the given ID. The other arguments may be nil.
func NewAction(id string, leader *Leader, c *Cgroup, reaper *Reaper) *Action {
	p := &Action{mark: []byte(EnvActionID + "=" + id), Cgroup: c, leader: leader, reaper: reaper,
		found: map[int]uint64{}, sessions: map[int]bool{}}
	if leader != nil && leader.Boot != machine.BootID() {
		p.leader = nil
	}
	return p
}

// Recovered returns the processes of an action that began before the agent restarted. The leader is nil if it was not recorded.
func Recovered(id string, leader *Leader) *Action {
	group := cgroupOf(id)
	if leader != nil && leader.Cgroup != "" {
		group = &Cgroup{dir: leader.Cgroup}
	}
	return NewAction(id, leader, group, nil)
}

// find returns the processes of the action that have not ended.
func (p *Action) find() ([]status, error) {
	// Read the agent's children before listing all processes. Otherwise a listed child might not be recognized as the agent's own.
	own := p.reaper.ownChildren()
	all, err := processes()
	if err != nil {
		return nil, err
	}
	marked := p.marked(all)
	p.addSessions(all, marked)
	kept := lineage(all, os.Getpid())
	inCgroup := p.Cgroup.processes()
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
func (p *Action) marked(all []status) map[int]bool {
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
func (p *Action) addSessions(all []status, marked map[int]bool) {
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
func (p *Action) orphan(s status, own map[int]bool) bool {
	return p.reaper != nil && s.parent == os.Getpid() && !own[s.pid] && p.leader != nil && s.start >= p.leader.Start &&
		!hasVariable(s.pid, []byte(EnvProbe+"=1")) && !hasVariable(s.pid, []byte(EnvExec+"=1"))
}

func (p *Action) signalGroup(sig syscall.Signal) {
	if p.leader != nil && p.sessions[p.leader.PID] {
		_ = syscall.Kill(-p.leader.PID, sig)
	}
}

// Wait waits until no process is left, and returns false if ctx ends first. After each check that finds processes or fails, it calls
// running with a description.
func (p *Action) Wait(ctx context.Context, running func(left string)) bool {
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		switch left, err := p.find(); {
		case err != nil:
			running(err.Error())
		case len(left) > 0:
			running(describe(left))
		default:
			return true
		}
		if !retry.Sleep(ctx, wait) {
			return false
		}
	}
}

// Stop sends SIGTERM to the processes, and SIGKILL after the grace period. It returns when no process is left or ctx ends. It calls
// stuck once if processes survive SIGKILL or cannot be listed.
func (p *Action) Stop(ctx context.Context, grace time.Duration, stuck func(left string, err error)) error {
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
		if sig == syscall.SIGTERM && time.Since(start) >= grace {
			sig, wait = syscall.SIGKILL, minPollInterval
		}
		if len(terminated) == 0 || sig == syscall.SIGKILL {
			p.signalGroup(sig) // signal the group first, to reach processes that were forked since find
		}
		if sig == syscall.SIGKILL {
			p.Cgroup.Kill()
		}
		for _, s := range left {
			if sig == syscall.SIGKILL || terminated[s.pid] != s.start {
				terminated[s.pid] = s.start
				s.signal(sig)
			}
		}
		if !warned && (err != nil || time.Since(start) > grace+killTimeout) {
			warned = true
			stuck(describe(left), err)
		}
		if !retry.Sleep(ctx, wait) {
			return ctx.Err()
		}
		wait = min(wait*2, maxPollInterval, max(minPollInterval, grace/4))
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
