package mongodb

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// keepsRole reports whether a member would stay the primary. Any member with a higher priority would take the role from it.
func (s *set) keepsRole(m member) bool {
	return m.electable() && !slices.ContainsFunc(s.all, func(other member) bool { return other.electable() && other.Priority > m.Priority })
}

func (s *set) switchoverLimits() (limits record.Switchover) {
	if !slices.ContainsFunc(s.others, s.keepsRole) {
		return record.Switchover{Impossible: "the primary has the highest priority, so MongoDB would give the role back; change the priorities instead"}
	}
	for _, m := range s.others {
		if !m.electable() {
			limits.Bar(m.Host, "that member is an arbiter, or has the priority 0")
		} else if !s.keepsRole(m) {
			limits.Bar(m.Host, "a member with a higher priority would take the role from that member")
		}
	}
	return limits
}

// SwitchOver implements driver.Switcher.
func (m *mongodb) SwitchOver(ctx context.Context, notes driver.Notes, to string) error {
	return m.handOver(ctx, notes, func(primary *client, own *hello, s *set) error {
		if to == "" {
			return m.resignFor(ctx, primary, own, s, m.preferred(ctx, s), notes)
		}
		return m.resignFor(ctx, primary, own, s, []string{to}, notes)
	})
}

// resignFor makes one of the wanted members the primary. A step-down cannot name a successor, so the driver freezes the other candidates.
// If the agent dies, the freeze expires by itself.
func (m *mongodb) resignFor(ctx context.Context, primary *client, own *hello, s *set, wanted []string, notes driver.Notes) (err error) {
	const electionSeconds = 5
	successor, err := m.chooseSuccessor(ctx, own, s, wanted)
	if err != nil {
		return driver.NotBegun(err)
	}
	rivals := filter(s.others, func(other member) bool { return other.electable() && other.Host != successor })
	defer func() { err = errors.Join(err, m.freeze(ctx, rivals, 0, notes)) }()
	if err := m.freeze(ctx, rivals, catchUpSeconds+electionSeconds, notes); err != nil {
		return driver.NotBegun(err)
	}
	if err := m.resign(ctx, primary); err != nil {
		return err
	}
	if err := m.stepUp(ctx, successor, electionSeconds*time.Second); err != nil { // any primary is now better than none
		return driver.Warn(notes, reason.Errorf("%s has not won its election: %w", reason.Named(successor), err))
	}
	return nil
}

// chooseSuccessor returns a member that has caught up, and would keep the role. If members are wanted, it considers only those.
func (m *mongodb) chooseSuccessor(ctx context.Context, own *hello, s *set, wanted []string) (string, error) {
	reasons := []error{errors.New("no wanted member can take over")}
	for _, other := range filter(s.others, func(other member) bool {
		return s.keepsRole(other) && (wanted == nil || slices.Contains(wanted, other.Host))
	}) {
		err := m.awaitCaughtUp(ctx, own, other)
		if err == nil {
			return other.Host, nil
		}
		reasons = append(reasons, reason.Errorf("%s: %w", blame(other.Host, err), err))
	}
	return "", reason.Errorf("%w", errors.Join(reasons...)).Lacking(min(1, len(reasons)-1))
}
