package patroni

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// rememberFor is how long a member that has vanished counts as away. Patroni forgets it after its ttl.
const rememberFor = 15 * time.Minute

// known is what earlier looks have seen of a member.
type known struct {
	member *member
	at     time.Time
	trail  driver.LagTracker[int64]
}

// remember notes the members, and returns those that have vanished.
func (p *patroni) remember(c *cluster) (away []*member) {
	for _, m := range c.Members {
		if p.known[m.Name] == nil {
			p.known[m.Name] = new(known)
		}
		p.known[m.Name].member, p.known[m.Name].at = m, c.asked
	}
	maps.DeleteFunc(p.known, func(_ string, k *known) bool { return c.asked.Sub(k.at) > rememberFor })
	for _, name := range slices.Sorted(maps.Keys(p.known)) {
		if m := p.known[name].member; p.known[name].at != c.asked {
			m.status, m.err = nil, errors.New("it has left the cluster")
			away = append(away, m)
		}
	}
	return away
}

// measure returns the lag of a replica that streams, and an error if that is too large.
func (p *patroni) measure(ctx context.Context, c *cluster, m *member) (*agent.Lag, error) {
	leader, address := c.leader.status, m.URL
	now, fresh := m.status, true // with the marks of earlier looks, the answer at hand is mostly enough
	if m == c.self {
		address, fresh = p.api.own+"/patroni", now.applied(leader.Log.Written) // its own lag is reported, so it has to be exact
	}
	lag, behind, err := p.known[m.Name].trail.Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
		History: leader.System + "/" + strconv.Itoa(leader.Timeline), Position: leader.Log.Written, Asked: c.asked,
		Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
			if !fresh {
				now, err = p.api.status(ctx, address)
			}
			fresh = false
			return func(position int64) bool { return now.applied(position) }, err
		}})
	switch {
	case err != nil:
		return nil, fmt.Errorf("its lag cannot be measured: %w", err)
	case behind != "":
		return lag, errors.New(behind)
	}
	return lag, nil
}

// allFail returns the reasons if each of these replicas fails check or is behind, and else "".
func (p *patroni) allFail(ctx context.Context, c *cluster, replicas []*member, check func(*member) error) string {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	reasons := driver.Each(replicas, func(m *member) string {
		if err := check(m); err != nil {
			return err.Error()
		}
		if _, err := p.measure(ctx, c, m); err != nil {
			return m.Name + " is behind"
		}
		return ""
	})
	if slices.Contains(reasons, "") {
		return ""
	}
	return strings.Join(reasons, ", ")
}

// judgePrimary judges a member that runs as a primary. Others has the other members, also those that are away.
func (p *patroni) judgePrimary(ctx context.Context, c *cluster, others []*member, f *driver.Facts) {
	if c.leader != c.self {
		f.Degrade(wire.StatusUnhealthy, "it is a primary without the leader lock")
		f.MarkUnsafe("Patroni is about to demote it")
		return
	}
	if c.settings.strict() && !slices.ContainsFunc(c.self.status.Streams, stream.confirmsCommits) {
		f.Degrade(wire.StatusUnhealthy, "commits wait: synchronous_mode_strict is on, and there is no synchronous standby")
	}
	if err := c.busy(); err != nil {
		f.MarkUnsafe("%s", err)
	}
	switch heirs := c.heirs(others); {
	case len(others) == 0:
		f.Duty = driver.Alone
	case len(heirs) == 0:
		f.Duty = driver.CannotHandOver
	default:
		if why := p.allFail(ctx, c, heirs, c.unfit); why != "" {
			f.MarkUnsafe("no member can take over now: %s", why)
		}
	}
}

// heirs returns the members whose tags let them take over once they are well.
func (c *cluster) heirs(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool {
		cascaded := slices.ContainsFunc(c.Members, func(from *member) bool { return from != c.leader && from.Name == m.Tags["replicatefrom"] && from != m })
		return cascaded || m.priority() == 0 || c.settings.synchronous() && !m.maySync()
	})
}

// judgeReplica measures how far a replica is behind, and judges whether the cluster can spare it. Others has the other replicas.
func (p *patroni) judgeReplica(ctx context.Context, c *cluster, others []*member, f *driver.Facts) {
	if c.Pause {
		f.MarkUnsafe(paused)
	}
	if err := c.self.status.backup(); err != nil {
		f.MarkUnsafe("%s", err)
	}
	if c.self.status.Log.Paused {
		f.MarkUnsafe("somebody has paused its replay, and a restart would resume it")
	}
	if err := c.leaderless(); err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("no leader serves, so it may have writes that no other member has")
		return
	}
	toSelf := c.leader.status.streamTo(c.self.Name)
	f.Attributes["leader"], f.Attributes["sync"] = c.leader.Name, toSelf.confirmsCommits()
	err := c.detached(c.self)
	if err == nil {
		f.Shards[0].Lag, err = p.measure(ctx, c, c.self)
	}
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
	}

	if c.settings.strict() && toSelf.Name != "" && c.self.maySync() {
		standIns := slices.DeleteFunc(slices.Clone(others), func(m *member) bool { return !m.maySync() || m.Tags["replicatefrom"] == c.self.Name })
		if len(standIns) == 0 {
			f.Downtime = "commits wait while it is down, because synchronous_mode_strict is on and no other member can be synchronous"
		} else if why := p.allFail(ctx, c, standIns, c.detached); why != "" {
			f.MarkUnsafe("commits would wait without it: %s", why)
			return
		}
	}
	if err != nil {
		return
	}
	if heirs := c.heirs(others); len(heirs) > 0 && len(c.heirs([]*member{c.self})) > 0 {
		others = heirs // without one of them, nothing could fail over
	}
	if why := p.allFail(ctx, c, others, c.detached); why != "" {
		f.MarkUnsafe("the leader needs it: %s", why)
	}
}
