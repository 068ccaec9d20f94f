package redis

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Cluster and Sentinel list a dead member until they are told to forget it. The functions here report such a member if it makes a restart
// wait. They use the servers' own timers, so a restart of the agent changes nothing.

// goneAfter is longer than a restart or an ordinary reboot.
const goneAfter = 15 * time.Minute

// reportGone reports a member that has long been down. That is then the cause of the obstacles with the given keys.
func reportGone(f *driver.Facts, lister string, who *reason.Reason, remedy string, explains ...record.ReasonKey) {
	f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonStaleMember, "%s still lists %s, which has been down for over %.0f minutes", lister, who, goneAfter.Minutes()).
		Advise("Bring it back. If it is gone for good, %s.", remedy))
	f.Obstacles = slices.Clone(f.Obstacles)
	for i, o := range f.Obstacles {
		if slices.Contains(explains, o.Key) {
			f.Obstacles[i].Key, f.Obstacles[i].Subject = record.ReasonStaleMember, who.Value().Subject
		}
	}
}

func reportGoneReplica(f *driver.Facts, lister string, replica *reason.Reason, remedy string) {
	reportGone(f, lister, reason.Errorf("the replica %s", replica).On("replica"), remedy, record.ReasonLastCopy, record.ReasonNeededForWrites)
}

// judgeGone reports the dead members for which this server waits. The argument "needed" is true for a replica that its primary cannot spare.
func judgeGone(a *answers, needed bool, f *driver.Facts) {
	if a.Cluster != nil {
		a.Cluster.judgeGone(time.UnixMicro(a.Own.Info.number("server_time_usec")), needed, f)
	} else if a.Sentinel != nil && a.Sentinel.Group != nil {
		a.Sentinel.Group.judgeGone(needed, f)
	}
}

func (c *cluster) judgeGone(now time.Time, needed bool, f *driver.Facts) {
	gone := func(m member) bool {
		return m.down() && m.lastContact > 0 && now.Sub(time.UnixMilli(m.lastContact)) > goneAfter
	}
	var awaited []member
	if needed {
		awaited = c.downReplicas(c.self.primary)
	} else if f.HandOverMode == driver.CanHandOver && !slices.ContainsFunc(c.promotable(), func(m member) bool { return !gone(m) && c.Priorities[m.address] != "0" }) {
		awaited = c.promotable()
	}
	for _, m := range awaited {
		if gone(m) {
			reportGoneReplica(f, "the cluster", reason.Text(m.address).About(m.missing()), m.forget())
		}
	}
	for _, m := range c.members {
		if c.self.firstSlot >= 0 && m.firstSlot >= 0 && gone(m) {
			reportGone(f, "the cluster", reason.Errorf("the primary %s", m.address).About(m.missing()).On("primary"),
				"give its slots to another member, and then "+m.forget()+". Only a replica of it has their keys", record.ReasonQuorumAtRisk)
		}
	}
}

func (g *group) judgeGone(needed bool, f *driver.Facts) {
	gone := func(entry fields) bool { return entry.number("s-down-time") > goneAfter.Milliseconds() }
	if needed || f.HandOverMode == driver.CanHandOver && len(slices.DeleteFunc(g.promotable(), gone)) == 0 {
		for _, entry := range g.Replicas {
			if gone(entry) {
				reportGoneReplica(f, "Sentinel", reason.Errorf("%s", reason.Down(entry.address())), g.reset())
			}
		}
	}
	if g.obstacle() != nil && !flagged(g.Primary, "failover_in_progress") {
		for _, entry := range g.Sentinels {
			if gone(entry) {
				reportGone(f, "Sentinel", reason.Errorf("the Sentinel at %s", entry.address()).On("Sentinel").Lacking(1), g.reset(), record.ReasonQuorumAtRisk)
			}
		}
	}
}
