package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

const (
	// findTimeout bounds the search for a leader.
	findTimeout = 15 * time.Second
	// busyTimeout bounds the search for an agent that executes a command.
	busyTimeout = time.Second
	// rest is the minimum time between two faults of an agent that gets only mild faults.
	rest = 10 * time.Second
	// terminateTimeout bounds how long a program may take to end after SIGTERM.
	terminateTimeout = 60 * time.Second
)

// Config says which processes to break, and how.
type Config struct {
	Installation *cluster.Installation
	LeaseTTL     time.Duration
	// Duration is the time after which no fault begins.
	Duration time.Duration
	// Busy reports whether a node executes a command.
	Busy func(node string) bool
	// Gentle reports whether an agent gets only mild faults, which must never fail its node.
	Gentle func(node string) bool
	// SetProbe sets the duration and the status of a node's probe, until ResetProbe is called.
	SetProbe   func(node string, takes time.Duration, status string) error
	ResetProbe func(node string) error
	Foreign    []*cluster.ForeignAgent
	// ApplyEvent applies a fault or a manual command to a node's datastore.
	ApplyEvent func(harm.Event)
	// StartExtraRun asks the operators to start one more run soon.
	StartExtraRun func()
	Log           func(format string, args ...any)
}

// AgentFault is a period in which a node's agent was broken. If Node is empty, the leader was cut off from all agents.
type AgentFault struct {
	Node     string
	From, To time.Time
}

// Processes injects faults into the processes of an installation.
type Processes struct {
	Config
	*Injector

	agents []AgentFault
	// taken contains the agents that are reserved for a fault, with the earliest time for each agent's next fault. Without a pause
	// between faults, an agent that is stopped repeatedly would seem permanently down.
	taken map[*cluster.Member]time.Time
}

// NewProcesses returns a fault injector for processes, without starting it.
func NewProcesses(config Config) *Processes {
	p := &Processes{Config: config, taken: map[*cluster.Member]time.Time{}}
	p.Injector = NewInjector(p.breakTarget, config.Duration, config.Log)
	return p
}

// Agents returns the agent faults that have been injected so far.
func (p *Processes) Agents() []AgentFault {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.agents)
}

// breakTarget breaks and repairs the fault's target, and returns the target's name.
func (p *Processes) breakTarget(ctx context.Context, f Fault) (string, error) {
	switch f.Target {
	case Leader, Follower:
		return p.breakReplica(ctx, f)
	case EtcdMember, EtcdQuorum:
		etcds := p.Installation.Etcds
		n := 1
		if f.Target == EtcdQuorum {
			n = len(etcds)/2 + 1
		}
		var members []*cluster.Member
		var names string
		for i := range n {
			m := etcds[(f.Nth+i)%len(etcds)]
			members, names = append(members, m), names+" "+m.Name
		}
		return names[1:], p.breakMembers(ctx, f, members...)
	case Primary, Secondary, MongodQuorum:
		return p.breakMongod(ctx, f)
	case NextLeader:
		return p.skewNextLeader(ctx, f)
	case ForeignAgent:
		return p.makeHostile(ctx, f)
	case Datastore:
		return p.breakDatastore(ctx, f), nil
	default:
		m := p.takeAgent(ctx, f)
		defer p.returnAgent(m)
		return m.Name, p.breakMembers(ctx, f, m)
	}
}

// breakDatastore injects a fault into one node's datastore, and returns the node.
func (p *Processes) breakDatastore(ctx context.Context, f Fault) string {
	nodes := slices.DeleteFunc(slices.Clone(p.Installation.Nodes), p.Gentle)
	e := harm.Event{Node: nodes[f.Nth%len(nodes)], Lasts: f.Lasts}
	e.Verb = map[Action]harm.Verb{Kill: harm.Crash, Freeze: harm.Hang, SwitchOver: harm.Switchover, PauseFailover: harm.SwitchOff}[f.Action]
	if f.Action == PauseFailover {
		e.Switch = harm.Failover
		defer p.ApplyEvent(harm.Event{Verb: harm.SwitchOn, Node: e.Node, Switch: e.Switch})
	}
	p.ApplyEvent(e)
	retry.Sleep(ctx, f.Lasts)
	return e.Node
}

// takeAgent reserves and returns an agent that has no other fault.
func (p *Processes) takeAgent(ctx context.Context, f Fault) *cluster.Member {
	for deadline := time.Now().Add(busyTimeout); ; {
		any := f.Target != BusyAgent || time.Now().After(deadline)
		if m := p.freeAgent(f.Nth, any, f.Target == GentleAgent); m != nil {
			return m
		}
		if !retry.Sleep(ctx, 5*time.Millisecond) {
			f.Target = Agent
		}
	}
}

// freeAgent reserves the next agent that has no other fault, or returns nil. The argument "gentle" selects either the agents that
// get only mild faults, or the other agents. Unless the argument "any" is true, the agent must be executing a command.
func (p *Processes) freeAgent(nth int, any, gentle bool) *cluster.Member {
	p.mu.Lock()
	defer p.mu.Unlock()
	agents := p.Installation.Agents
	for i := range agents {
		at := (nth + i) % len(agents)
		m := agents[at]
		node := p.Installation.Nodes[at]
		if time.Now().After(p.taken[m]) && p.Gentle(node) == gentle && (any || p.Busy(node)) {
			p.taken[m] = time.Now().Add(24 * time.Hour)
			return m
		}
	}
	return nil
}

func (p *Processes) returnAgent(m *cluster.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken[m] = time.Time{}
	if p.Gentle(p.node(m)) {
		p.taken[m] = time.Now().Add(rest)
	}
}

// breakMembers breaks and repairs some members at once.
func (p *Processes) breakMembers(ctx context.Context, f Fault, members ...*cluster.Member) error {
	var all sync.WaitGroup
	errs := make([]error, len(members))
	for i, m := range members {
		all.Go(func() { errs[i] = p.breakMember(ctx, f, m) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (p *Processes) breakMember(ctx context.Context, f Fault, m *cluster.Member) error {
	if slices.Contains(p.Installation.Agents, m) {
		defer func(from time.Time) {
			_ = m.WaitServing(ctx) // Repair reports an agent that does not start
			p.recordAgent(p.node(m), from)
		}(time.Now())
	} else if f.Action == Disconnect && f.Peer == failpoint.Agents {
		defer p.recordAgent("", time.Now())
	}
	if !m.Running() {
		p.endedItself(m)
		return m.Launch()
	}
	switch f.Action {
	case Kill:
		m.Kill()
	case Terminate:
		if err := m.Terminate(terminateTimeout); err != nil {
			p.wrong("%s: %v", m.Name, err)
		}
	case Freeze:
		m.Freeze()
		defer m.Thaw()
		retry.Sleep(ctx, f.Lasts)
		return nil
	case SlowProbe:
		return p.changeProbe(ctx, f, p.node(m), "HEALTHY")
	case Sicken:
		return p.changeProbe(ctx, f, p.node(m), "UNHEALTHY")
	case StepClock:
		return stepClock(ctx, f, m)
	case Disconnect:
		if err := m.Disconnect(ctx, f.Peer); err != nil {
			return fmt.Errorf("%w: %w", ErrMissed, err)
		}
		retry.Sleep(ctx, f.Lasts)
		return m.Reconnect(context.WithoutCancel(ctx), f.Peer)
	}
	retry.Sleep(ctx, f.Lasts)
	return m.Launch()
}

// recordAgent records that an agent was broken until now.
func (p *Processes) recordAgent(node string, from time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.agents = append(p.agents, AgentFault{node, from, time.Now()})
}

// endedItself records that a program exited without an injected fault.
func (p *Processes) endedItself(m *cluster.Member) {
	p.wrong("%s ended by itself:\n%s", m.Name, m.LogTail())
}

func (p *Processes) breakReplica(ctx context.Context, f Fault) (string, error) {
	findCtx, cancel := context.WithTimeout(ctx, findTimeout)
	leader, err := p.Installation.Leader(findCtx)
	cancel()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrMissed, err)
	}
	var followers []*cluster.Member
	for _, m := range p.Installation.Replicas {
		if m != leader {
			followers = append(followers, m)
		}
	}
	switch {
	case f.Target == Follower:
		m := followers[f.Nth%len(followers)]
		return m.Name, p.breakMember(ctx, f, m)
	case !f.atPoint():
		return leader.Name, p.breakMember(ctx, f, leader)
	case passedByWinner(f.Point): // the next leader reaches this failpoint, and any replica may become that leader
		return p.breakAtPoint(ctx, f, followers...)
	}
	return p.breakAtPoint(ctx, f, leader)
}

// Repair restarts all programs that have exited, and waits until all programs are serving.
func (p *Processes) Repair(ctx context.Context) error {
	groups := [][]*cluster.Member{p.Installation.Etcds, p.Installation.Replicas, p.Installation.Agents}
	for _, members := range groups {
		for _, m := range members {
			if !m.Running() {
				p.endedItself(m)
				if err := m.Launch(); err != nil {
					return err
				}
			}
		}
	}
	for _, members := range groups {
		for _, m := range members {
			if err := m.WaitServing(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
