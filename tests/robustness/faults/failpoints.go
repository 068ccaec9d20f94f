package faults

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// pointTimeout bounds how long a failpoint is armed.
const pointTimeout = 8 * time.Second

// passedByWinner reports whether a replica reaches the failpoint right after winning an election.
func passedByWinner(point string) bool {
	return point == failpoint.Elected || point == failpoint.Claimed
}

// breakAtPoint arms a failpoint in the given replicas. It waits until one replica is killed or frozen there, and then repairs that
// replica.
func (p *Processes) breakAtPoint(ctx context.Context, f Fault, members ...*cluster.Member) (string, error) {
	do := "kill"
	if f.Action == StopAtPoint {
		do = "stop"
	}
	var armed []*cluster.Member
	for _, m := range members {
		if m.Running() && m.Arm(ctx, f.Point, f.Nth, do) == nil {
			armed = append(armed, m)
		}
	}
	defer func() { p.disarm(context.WithoutCancel(ctx), f.Point, armed) }()
	if passedByWinner(f.Point) {
		for _, m := range p.Installation.Replicas {
			if slices.Contains(members, m) {
				continue
			}
			m.Kill() // kill the leader, so that another replica wins the election
			defer func() {
				if err := m.Launch(); err != nil {
					p.wrong("%v", err)
				}
			}()
		}
	}
	if f.Point == failpoint.Creating || f.Point == failpoint.Created {
		p.StartExtraRun()
	}
	for deadline := time.Now().Add(pointTimeout); ; {
		for i, m := range armed {
			killed, stopped := !m.Running(), m.Frozen()
			if !killed && !stopped {
				continue
			}
			p.disarm(ctx, f.Point, append(armed[:i:i], armed[i+1:]...))
			armed = nil
			if stopped {
				defer m.Thaw()
				findCtx, cancel := context.WithTimeout(ctx, 4*p.LeaseTTL)
				_, _ = p.Installation.Leader(findCtx) // wait for a new leader; the frozen replica cannot respond
				cancel()
			}
			retry.Sleep(ctx, f.Lasts)
			if killed {
				return m.Name, m.Launch()
			}
			return m.Name, nil
		}
		if time.Now().After(deadline) || !retry.Sleep(ctx, 10*time.Millisecond) {
			return "", fmt.Errorf("%w: the point was not passed", ErrMissed)
		}
	}
}

// disarm disarms a failpoint. A replica that was killed or stopped meanwhile is repaired at once.
func (p *Processes) disarm(ctx context.Context, point string, members []*cluster.Member) {
	for _, m := range members {
		if m.Running() && !m.Frozen() {
			_ = m.Disarm(ctx, point)
		}
		m.Thaw()
		if !m.Running() {
			if err := m.Launch(); err != nil {
				p.wrong("%v", err)
			}
		}
	}
}
