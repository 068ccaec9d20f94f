package redis

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// In Redis 7.0.13 to 7.2.3, a replica may wrongly mark a slot that its primary has just received as given up. Once promoted, it drops that
// slot with its keys. No command shows the mark, and only a restart clears it. See https://github.com/redis/redis/pull/12564.

// slotRange has the first and the last slot of a range.
type slotRange [2]int

// shardSlots is what the driver remembers of the slots of its server's shard.
type shardSlots struct {
	Ranges []slotRange `json:",omitempty"`
	// GainedAt is when the driver first saw the slots that the shard has last received. It is zero if the shard has received none.
	GainedAt time.Time `json:",omitzero"`
}

// with returns the memory after a status check. If the shard is new to the driver, the argument toldOfMoves decides. It is true if the
// server has got CLUSTER SETSLOT since its start.
func (s shardSlots) with(c *cluster, toldOfMoves bool, now time.Time) shardSlots {
	owner := c.owner()
	if owner == nil {
		return s
	}
	anyRange := func(relates func(is, was slotRange) bool) func(slotRange) bool {
		return func(is slotRange) bool {
			return slices.ContainsFunc(s.Ranges, func(was slotRange) bool { return relates(is, was) })
		}
	}
	overlaps := anyRange(func(is, was slotRange) bool { return is[0] <= was[1] && was[0] <= is[1] })
	isOld := anyRange(func(is, was slotRange) bool { return was[0] <= is[0] && is[1] <= was[1] })
	next := shardSlots{Ranges: owner.ranges, GainedAt: s.GainedAt}
	if (toldOfMoves || slices.ContainsFunc(owner.ranges, overlaps)) && slices.ContainsFunc(owner.ranges, func(is slotRange) bool { return !isOld(is) }) {
		next.GainedAt = now
	}
	return next
}

// check returns an error if a replica could drop slots after its promotion.
func (s shardSlots) check(replica *server, address string, now time.Time) error {
	r := replica.release()
	affected := r.Product == flavorRedis && !release.Older(r.Version, "7.0.13") && release.Older(r.Version, "7.2.4")
	started := now.Add(-time.Duration(replica.Info.number("uptime_in_seconds")-1) * time.Second) // the uptime is rounded either way
	if !affected || s.GainedAt.IsZero() || !started.Before(s.GainedAt) {
		return nil
	}
	return reason.New(record.ReasonNoCandidate, "replica %s has not restarted since a resharding, so Redis %s could delete slots when it takes over", reason.Named(address), r.Version).
		On("resharding").Advise("restart that replica first")
}

// checkAllAfterResharding checks each connected replica that answers, because a user's command may choose any of them.
func (r *redis) checkAllAfterResharding(ctx context.Context, own *server) error {
	slots := recall(r.config).Slots
	if slots.GainedAt.IsZero() {
		return nil
	}
	return errors.Join(driver.Each(own.replicaAddresses(), func(address string) error {
		replica, err := readInfo(ctx, r.servers.Get(address))
		if err != nil {
			return nil
		}
		return slots.check(replica, address, time.Now())
	})...)
}
