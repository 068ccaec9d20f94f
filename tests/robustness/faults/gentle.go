package faults

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// node is the node of an agent.
func (p *Processes) node(agent *cluster.Member) string {
	return p.Installation.Nodes[slices.Index(p.Installation.Agents, agent)]
}

// changeProbe makes a node's probe report the given status after a delay of f.By. The change lasts until the fault ends.
func (p *Processes) changeProbe(ctx context.Context, f Fault, node, status string) error {
	if err := p.SetProbe(node, f.By, status); err != nil {
		return err
	}
	retry.Sleep(ctx, f.Lasts)
	return p.ResetProbe(node)
}

func stepClock(ctx context.Context, f Fault, m *cluster.Member) error {
	if err := m.StepClock(ctx, f.By); err != nil {
		return fmt.Errorf("%w: %w", ErrMissed, err)
	}
	retry.Sleep(ctx, f.Lasts)
	return m.StepClock(context.WithoutCancel(ctx), 0)
}

// skewNextLeader shifts the followers' clocks, and kills the leader. The new leader's clock is set back during its term.
func (p *Processes) skewNextLeader(ctx context.Context, f Fault) (string, error) {
	findCtx, cancel := context.WithTimeout(ctx, findTimeout)
	leader, err := p.Installation.Leader(findCtx)
	cancel()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrMissed, err)
	}
	for _, m := range p.Installation.Replicas {
		if m == leader {
			continue
		}
		if err := m.StepClock(ctx, f.By); err != nil {
			return "", fmt.Errorf("%w: %w", ErrMissed, err)
		}
		defer func() {
			if err := m.StepClock(context.WithoutCancel(ctx), 0); err != nil {
				p.wrong("%v", err)
			}
		}()
	}
	leader.Kill()
	findCtx, cancel = context.WithTimeout(ctx, findTimeout)
	_, _ = p.Installation.Leader(findCtx)
	cancel()
	retry.Sleep(ctx, f.Lasts)
	return leader.Name, leader.Launch()
}

// makeHostile makes a third-party agent send values that are too large, or that cannot be stored.
func (p *Processes) makeHostile(ctx context.Context, f Fault) (string, error) {
	if len(p.Foreign) == 0 {
		return "", ErrMissed
	}
	agent := p.Foreign[f.Nth%len(p.Foreign)]
	defer p.recordAgent(agent.Node, time.Now())
	values := cluster.HostileValues()
	names := slices.Sorted(maps.Keys(values))
	name := names[f.Nth%len(names)]
	// If etcd is down, the node's key is not updated, but the agent's responses still contain the value.
	if err := agent.SetHostile(ctx, values[name]); err != nil {
		p.Log("%v", err)
	}
	retry.Sleep(ctx, f.Lasts)
	if err := agent.SetHostile(context.WithoutCancel(ctx), ""); err != nil {
		p.Log("%v", err)
	}
	return agent.Node + " with " + name, nil
}
