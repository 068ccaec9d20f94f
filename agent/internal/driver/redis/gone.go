package redis

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// Cluster and Sentinel list a dead member until they are told to forget it. The functions here report such a member if it makes a restart
// wait. They use the servers' own timers, so a restart of the agent changes nothing.

// goneAfter is longer than a restart or an ordinary reboot.
const goneAfter = 15 * time.Minute

func reportGone(f *driver.Facts, lister, who, remedy string) {
	f.NeedsOperator(driver.Unsafe, fmt.Sprintf("%s still lists %s, which has been down for over %.0f minutes", lister, who, goneAfter.Minutes()),
		"Bring it back. If it is gone for good, "+remedy+".")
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
			reportGone(f, "the cluster", "the replica "+m.address, m.forget())
		}
	}
	for _, m := range c.members {
		if c.self.firstSlot >= 0 && m.firstSlot >= 0 && gone(m) {
			reportGone(f, "the cluster", "the primary "+m.address, "give its slots to another member, and then "+m.forget()+". Only a replica of it has their keys")
		}
	}
}

func (g *group) judgeGone(needed bool, f *driver.Facts) {
	gone := func(entry fields) bool { return entry.number("s-down-time") > goneAfter.Milliseconds() }
	report := func(role string, entries []fields) {
		for _, entry := range entries {
			if gone(entry) {
				reportGone(f, "Sentinel", role+entry.address(), g.reset())
			}
		}
	}
	if needed || f.HandOverMode == driver.CanHandOver && len(slices.DeleteFunc(g.promotable(), gone)) == 0 {
		report("the replica ", g.Replicas)
	}
	if g.obstacle() != nil && !flagged(g.Primary, "failover_in_progress") {
		report("the Sentinel at ", g.Sentinels)
	}
}
