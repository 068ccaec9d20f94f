package unit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/escape"
)

// StaysDown implements supervisor.Supervisor.
func (s *Supervisor) StaysDown(ctx context.Context) (*supervisor.Fault, error) {
	starts, err := s.Systemd.StartsAtBoot(ctx, s.Name)
	if err != nil || starts {
		return nil, err
	}
	state, verb := "would not start at boot", "run systemctl enable"
	if u, err := s.Systemd.Unit(ctx, s.Name); err == nil && u.Masked {
		state, verb = "is masked, and "+state, "run systemctl unmask"
	} else if err == nil && !u.Loaded {
		state, verb = "is gone or has an error, and "+state, "see systemctl status"
	}
	return &supervisor.Fault{Setting: s.Name, Cause: s.String() + " " + state, Advice: verb + " " + escape.Shell(s.Name), When: supervisor.AtBoot}, nil
}

// Boot implements supervisor.Boot.
type Boot struct{ Systemd *units.Manager }

var errNoAnswer = errors.New("systemd does not answer")

// End implements supervisor.Boot.
func (b Boot) End(ctx context.Context) (time.Duration, error) {
	end, err := b.Systemd.BootEnd(ctx)
	if err != nil {
		return 0, errNoAnswer
	}
	return end, nil
}

// Mount implements supervisor.Boot.
func (b Boot) Mount(ctx context.Context, point string) (supervisor.Mount, error) {
	m, err := b.Systemd.Mount(ctx, point)
	if err != nil {
		return supervisor.Mount{}, errNoAnswer
	}
	fromTable := m.Source == "/etc/fstab"
	return supervisor.Mount{FromTable: fromTable, OwnFile: m.File != "" && !fromTable && !strings.HasPrefix(m.File, "/run/systemd/transient/"), Noticed: m.File == "",
		Mounted: m.Mounted, ByManager: m.BySystemd, AtBoot: func() bool { return b.mayStart(ctx, m.Name) }}, nil
}

func (b Boot) mayStart(ctx context.Context, name string) bool {
	starts, err := b.Systemd.StartsAtBoot(ctx, name)
	return starts || err != nil
}

// Starts implements supervisor.Boot.
func (b Boot) Starts(ctx context.Context, matches func(supervisor.Command) bool) bool {
	names, err := b.Systemd.Idle(ctx)
	return err != nil || slices.ContainsFunc(names, func(name string) bool {
		s, err := Read(ctx, b.Systemd, name)
		return err != nil || slices.ContainsFunc(s.Start, matches) && b.mayStart(ctx, name)
	})
}

// MayOvertake implements supervisor.Boot. It follows After through other units, such as network-online.target.
func (b Boot) MayOvertake(ctx context.Context, service, other string) bool {
	const maxUnits = 100
	if starts, err := b.Systemd.StartsAtBoot(ctx, other); err != nil || !starts {
		return false
	}
	awaited := []string{service}
	for i := 0; i < len(awaited); i++ {
		all, err := b.Systemd.Properties(ctx, awaited[i])
		after := units.Property[[]string](all, "After")
		if err != nil || i == maxUnits || slices.Contains(after, other) {
			return false
		}
		for _, name := range after {
			// No unit that adds an address comes before the basic system.
			if !slices.Contains(awaited, name) && name != "basic.target" && name != "sysinit.target" && (strings.HasSuffix(name, ".service") || strings.HasSuffix(name, ".target")) {
				awaited = append(awaited, name)
			}
		}
	}
	return true
}
