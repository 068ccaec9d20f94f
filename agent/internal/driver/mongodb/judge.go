package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// idleGap is the longest time between two entries in the oplog of an idle primary. Every 10 s it writes one, unless there has been a write.
const idleGap = 20 * time.Second

// describe adds what follows from the configuration of the set, and from the member's state.
func (v *view) describe(own *hello, f *driver.Facts) {
	s := v.set
	if !s.id.IsZero() {
		f.Marks = []string{s.id.Hex()}
	}
	f.MemberID = s.self.Host
	for _, m := range s.all {
		f.Members = append(f.Members, record.Member{ID: m.Host})
	}
	f.Attributes = map[string]any{"set": own.SetName, "members": len(s.all), "votes": s.self.Votes, "priority": s.self.Priority,
		"hidden": s.self.Hidden, "delay_seconds": int(s.self.delay().Seconds())}
	f.Shards = []agent.Shard{{ID: own.SetName, Role: f.Role, MinHealthyCopies: s.writeMajority()}}
	if s.self.hasData() && !s.self.acknowledges() {
		f.Shards[0].Role = roleObserver
	}
	if s.self.votes() && count(s.all, member.acknowledges) < count(s.all, member.votes) {
		f.Shards = append(f.Shards, agent.Shard{ID: own.SetName + "-votes", Lag: driver.Seconds(0), MinHealthyCopies: s.majority()})
	}
	f.Downtime = s.downtime()
	switch {
	case !own.leads():
	case slices.ContainsFunc(s.others, member.electable):
		f.Duty = driver.CanHandOver
	case slices.ContainsFunc(s.others, member.hasData):
		f.Duty = driver.CannotHandOver
	default:
		f.Duty = driver.Alone
	}
	switch {
	case own.serves():
	case v.status.State == stateInitialSync:
		f.Degrade(wire.StatusJoining, "it is starting, or copying the data of the set")
		f.MarkUnsafe("an initial sync would begin again")
	case v.status.State == stateRollback:
		f.Degrade(wire.StatusUnhealthy, "it is rolling back writes that the primary lacks")
		f.MarkUnsafe("it is rolling back")
	default:
		f.Degrade(wire.StatusUnhealthy, "it is RECOVERING, and serves no reads")
	}
	for _, other := range v.status.Members {
		if other.State == stateInitialSync && other.SyncSource == own.Me {
			f.MarkUnsafe("%s is copying its data from this member", other.Name)
		}
	}
}

// downtime returns what clients notice of this member's stop, even if all others are well.
func (s *set) downtime() string {
	switch {
	case len(s.others) == 0:
		return "it is the only member of its set"
	case s.self.votes() && count(s.others, member.votes) < s.majority():
		return "without its vote the set has no majority, and so no primary"
	case s.self.acknowledges() && count(s.others, member.acknowledges) < s.writeMajority():
		return fmt.Sprintf("writes with w: majority wait until it is back: they need %d voters that have the data without a delay", s.writeMajority())
	}
	return ""
}

// judge measures this member and all other voters against the primary. Asked is a time before the member's own hello.
func (m *mongodb) judge(ctx context.Context, own *hello, s *set, asked time.Time, f *driver.Facts) {
	trails := map[string]*driver.LagTracker[position]{}
	for _, one := range s.all {
		trails[one.Host] = cmp.Or(m.trails[one.Host], new(driver.LagTracker[position]))
	}
	m.trails = trails

	primary, err := m.askPrimary(ctx, own)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		if own.Primary != "" {
			f.MarkUnsafe("%s", err)
			return
		}
	} else if own.Writable {
		f.Shards[0].Lag = driver.Seconds(0)
	} else if own.Secondary {
		f.Shards[0].Lag, err = m.measure(ctx, s.self, primary, asked, func(ctx context.Context) (*hello, error) { return m.hello(ctx, m.config.Address) })
		if err != nil {
			f.Degrade(wire.StatusUnhealthy, "%s", err)
		}
	}
	if !s.self.votes() {
		return
	}
	s.object(own, f, driver.Each(s.others, func(other member) (h health) {
		if !other.votes() {
			return h
		}
		theirs, err := m.ask(ctx, own, other.Host)
		h = health{votes: err == nil, problem: err}
		if err == nil && primary != nil && theirs.Secondary && other.acknowledges() {
			_, h.problem = m.measure(ctx, other, primary, asked, func(ctx context.Context) (*hello, error) {
				if theirs.LastWrite.OpTime.reaches(primary.LastWrite.OpTime) {
					return theirs, nil
				}
				return m.ask(ctx, own, other.Host)
			})
		}
		return h
	}))
}

// measure returns the lag of a secondary beyond its delay, and an error if that is too much or not known.
func (m *mongodb) measure(ctx context.Context, of member, primary *hello, asked time.Time, read func(context.Context) (*hello, error)) (*agent.Lag, error) {
	if of.delay() > 0 { // a trail would know nothing until the agent has run for as long as the delay
		now, err := read(ctx)
		if err != nil {
			return nil, err
		}
		lag := time.Duration(int64(primary.LastWrite.OpTime.Time.T)-int64(now.LastWrite.OpTime.Time.T))*time.Second - of.delay()
		if lag > m.config.MaxLag+idleGap {
			err = fmt.Errorf("it is %s further behind its primary than its delay of %s", lag, of.delay())
		}
		return driver.Seconds(lag), err
	}
	lag, behind, err := m.trails[of.Host].Measure(ctx, m.config.MaxLag, driver.Measurement[position]{
		History: primary.SetName, Position: primary.LastWrite.OpTime, Asked: asked,
		Applied: func(ctx context.Context) (func(position) bool, error) {
			now, err := read(ctx)
			return now.LastWrite.OpTime.reaches, err
		}})
	if behind != "" {
		err = errors.New(behind)
	}
	return lag, err
}

// health is how another member is. One that lags has a problem, but still votes.
type health struct {
	votes   bool
	problem error
}

// object objects while the others could do more for the set than they do now, and it needs that. Healths are in the order of s.others.
func (s *set) object(own *hello, f *driver.Facts, healths []health) {
	var voting, well []member
	var problems []string
	for i, h := range healths {
		if h.votes {
			voting = append(voting, s.others[i])
		}
		if h.problem != nil {
			problems = append(problems, fmt.Sprintf("%s (%s)", s.others[i].Host, h.problem))
		} else {
			well = append(well, s.others[i])
		}
	}
	lacks := func(have []member, need int, matches func(member) bool) bool {
		return count(have, matches) < min(need, count(s.others, matches))
	}
	switch names := strings.Join(problems, ", "); {
	case lacks(voting, s.majority(), member.votes):
		f.MarkUnsafe("a primary needs %d votes, and cannot count on %s", s.majority(), names)
	case s.self.acknowledges() && lacks(well, s.writeMajority(), member.acknowledges):
		f.MarkUnsafe("majority writes need %d members, and cannot count on %s", s.writeMajority(), names)
	case own.leads() && lacks(well, 1, member.electable):
		f.MarkUnsafe("no member can take its role: %s", names)
	}
}
