package keeper

import (
	"time"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

const (
	// shortestPause is the shortest outage in the history. The leader may need that long to detect that one node's report is wrong.
	shortestPause = 2 * time.Second
	// afterWork is how long after work on a node a pause may still be due to that work, because its report can be one status check late.
	afterWork = 6 * time.Second
)

// mayBeDueToWork reports whether an outage began while a run or a hold had a node, or just afterwards.
func (c *kept) mayBeDueToWork(o *record.ShardWrites) bool {
	return o.Since.Sub(c.workedAt) <= afterWork && !c.beforeWork[o.Shard].Equal(*o.Since)
}

// noteOutages remembers which of the current outages are not due to work, because work may begin before they end.
func (c *kept) noteOutages(outages []record.ShardWrites) {
	beforeWork := map[string]time.Time{}
	for _, o := range outages {
		if !c.mayBeDueToWork(&o) {
			beforeWork[o.Shard] = *o.Since
		}
	}
	c.beforeWork = beforeWork
}

// reportOutages gives each outage with an alarm one beginning and one end in the history. The history also gets the
// shorter outages that no work explains, such as that of a failover.
func (k *Keeper) reportOutages(previous, next *record.ConditionRecord, ended []outage.Ended, mayBeDueToWork func(*record.ShardWrites) bool) {
	alarmed := map[string]bool{}
	for _, o := range previous.Outages {
		alarmed[o.Shard] = o.Alarm
	}
	for _, o := range ended {
		switch pause := o.At.Sub(*o.Since); {
		case alarmed[o.Shard]:
			delete(alarmed, o.Shard)
			k.Log.Info("an outage of writes has ended", "cluster", next.Cluster, "shard", o.Shard, "writes", string(o.Writes), "after", pause)
			k.History.OutageEnded(next.Cluster, &o, true)
		case pause >= shortestPause && !mayBeDueToWork(&o.ShardWrites):
			k.History.OutageBegan(next.Cluster, &o.ShardWrites)
			k.History.OutageEnded(next.Cluster, &o, false)
		}
	}
	for _, o := range next.Outages {
		if o.Alarm && !alarmed[o.Shard] {
			k.Log.Warn("a shard takes no writes", "cluster", next.Cluster, "shard", o.Shard, "cause", o.Cause)
			k.History.OutageBegan(next.Cluster, &o)
		}
	}
}
