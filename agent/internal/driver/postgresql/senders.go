package postgresql

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// rememberFor is how long a primary whose last standby has gone still counts as one with replicas.
const rememberFor = time.Hour

// judgePrimary judges a primary by what it knows of its standbys. So it also sees those without an agent.
func (p *postgresql) judgePrimary(ctx context.Context, own *server, asked time.Time, f *driver.Facts) {
	standbys, needed := own.standbys(), own.synchronous().needed
	if len(standbys) > 0 {
		p.followed = asked
	}
	f.Duty = driver.Alone
	if needed > 0 || len(own.Slots) > 0 || asked.Sub(p.followed) < rememberFor {
		f.Duty = driver.CannotHandOver
	}
	confirming := 0
	for _, to := range own.Senders {
		if to.Priority > 0 && to.State == "streaming" {
			confirming++
		}
	}
	if confirming < needed {
		f.Degrade(wire.StatusUnhealthy, "commits wait: %d of the %d synchronous standbys that they need are connected", confirming, needed)
		f.MarkUnsafe("it has commits that no standby has confirmed")
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	_, behind := p.sortSenders(ctx, own, asked, standbys)
	for _, to := range behind {
		f.MarkUnsafe("standby %s is behind or silent, and a shutdown would wait for it", to)
	}
}

// sortSenders tells the senders of a primary whose other end has received what the primary had max_lag ago from the rest. A member that hangs
// stays in pg_stat_replication until wal_sender_timeout, with the lag that it last reported.
func (p *postgresql) sortSenders(ctx context.Context, primary *server, asked time.Time, senders []sender) (well, behind []sender) {
	trails := map[int]*driver.LagTracker[int64]{}
	for _, to := range senders {
		trails[to.PID] = cmp.Or(p.senderTrails[to.PID], new(driver.LagTracker[int64]))
	}
	p.senderTrails = trails
	keepsUp := driver.Each(senders, func(to sender) bool {
		if to.State != "streaming" {
			return false
		}
		var now *server
		_, late, err := trails[to.PID].Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
			History: primary.history(), Position: primary.Flushed, Asked: asked,
			Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
				if now == nil {
					now = primary // with the marks of earlier looks, the answer at hand is mostly enough
				} else {
					now, err = readServer(ctx, p.servers.Get(primary.address))
				}
				return func(position int64) bool {
					return slices.ContainsFunc(now.Senders, func(s sender) bool { return s.PID == to.PID && s.Flushed >= position })
				}, err
			}})
		return late == "" && err == nil
	})
	for i, to := range senders {
		if keepsUp[i] {
			well = append(well, to)
		} else {
			behind = append(behind, to)
		}
	}
	return well, behind
}

// judgeSpare judges whether a primary can spare a standby that streams from it.
func (p *postgresql) judgeSpare(ctx context.Context, own, primary *server, asked time.Time, f *driver.Facts) {
	relevant := slices.DeleteFunc(slices.Clone(primary.Senders), func(to sender) bool { return !to.Replays && to.Priority == 0 })
	well, behind := p.sortSenders(ctx, primary, asked, relevant)
	var self sender
	if at := primary.find(own, well); at >= 0 {
		self, well = well[at], slices.Delete(slices.Clone(well), at, at+1)
	} else if at := primary.find(own, behind); at >= 0 {
		self, behind = behind[at], slices.Delete(slices.Clone(behind), at, at+1)
	} else {
		f.Degrade(wire.StatusUnhealthy, "its primary does not list it as %s in pg_stat_replication", own.name())
		return
	}
	f.Attributes["synchronous"] = self.Priority > 0

	if self.Priority > 0 {
		confirming := len(slices.DeleteFunc(slices.Clone(well), func(to sender) bool { return to.Priority == 0 }))
		awaited := primary.awaited(behind)
		switch needed := primary.synchronous().needed; {
		case confirming >= needed:
		case confirming+len(awaited) >= needed:
			f.MarkUnsafe("commits would wait without it, because these synchronous standbys are away or behind: %s", strings.Join(awaited, ", "))
			return
		default:
			f.Downtime = "commits wait while it is down, because synchronous_standby_names has no standby to spare"
		}
	}
	missing := primary.idleSlots()
	for _, to := range behind {
		if to.Replays {
			missing = append(missing, to.String())
		}
	}
	if f.Status == wire.StatusHealthy && len(missing) > 0 && !slices.ContainsFunc(well, func(to sender) bool { return to.Replays }) {
		f.MarkUnsafe("it is the last standby that keeps up; away or behind: %s", strings.Join(missing, ", "))
	}
}

// find returns the index of a standby's sender, or -1. Without a slot it is known by its name. Namesakes are alike to synchronous_standby_names,
// so any of them will do.
func (s *server) find(standby *server, senders []sender) int {
	if at := slices.IndexFunc(s.Slots, func(one slot) bool { return one.Name == standby.Receiver.Slot }); at >= 0 {
		return slices.IndexFunc(senders, func(to sender) bool { return to.PID == s.Slots[at].PID })
	}
	return slices.IndexFunc(senders, func(to sender) bool { return to.Replays && sameName(standby.name(), to.Name) })
}

// sameName reports whether a server lists a name in this way. It cuts long names, and replaces what is not ASCII.
func sameName(given, listed string) bool {
	const longest = 63
	if at := strings.IndexFunc(given, func(r rune) bool { return r < ' ' || r > '~' }); at >= 0 {
		return strings.HasPrefix(listed, given[:min(at, longest)])
	}
	return listed == given[:min(len(given), longest)]
}

// awaited names the standbys that could confirm commits once they are back or have caught up.
func (s *server) awaited(behind []sender) (names []string) {
	var absent []string
	listed := s.synchronous().names
	for _, name := range listed {
		if name != "*" && !slices.ContainsFunc(s.Senders, func(to sender) bool { return to.Priority > 0 && strings.EqualFold(to.Name, name) }) {
			absent = append(absent, name)
		}
	}
	if slots := s.idleSlots(); slices.Contains(listed, "*") && len(slots) > len(absent) {
		absent = slots
	}
	for _, to := range behind {
		if to.Priority > 0 {
			names = append(names, to.String())
		}
	}
	return append(names, absent...)
}

// idleSlots names the members that have a slot and are away.
func (s *server) idleSlots() (names []string) {
	for _, one := range s.Slots {
		if one.PID == 0 {
			names = append(names, "the user of slot "+one.Name)
		}
	}
	return names
}
