package kafka

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// judgeWrites reports whether all partitions take writes with acks=all. Every broker judges the whole cluster, because its report of
// "up" overrules the other brokers. A broker whose metadata may be stale reports nothing.
func judgeWrites(a answers, q *quorumHealth, f *driver.Facts) {
	if _, err := q.measure(a.Node.ID); err != nil || !a.Node.Broker || addressOf(a.Cluster, a.Node.ID) == "" {
		return
	}
	var leaderless, short []*partition
	var down, outOfSync shortage // the other brokers that leaderless and short lack
	missing := map[int32]bool{}
	// Kafka needs several seconds to replace a dead leader.
	doubt := slices.ContainsFunc(a.Partitions, func(p partition) bool { return p.Leader >= 0 && q.silence(p.Leader) > maxSilence })
	for _, p := range slices.Concat(a.Partitions, a.Degraded) {
		switch spare := len(p.Replicas) - len(p.Adding) - p.MinInSync; {
		case p.MinInSync > 0 && p.Leader >= 0 && (len(p.InSync) >= p.MinInSync || spare < 0): // writable, or never had enough replicas
			continue
		case p.MinInSync == 0 || spare <= 0: // the plan announces the outage of a partition without a spare replica
			doubt = true
			continue
		case p.Leader < 0:
			leaderless = append(leaderless, new(p))
			// Only an eligible replica can lead. It is among those that are down, but the driver cannot tell which one it is.
			silent := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return q.silence(id) <= maxSilence })
			down.add(silent, len(silent))
		default:
			short = append(short, new(p))
			outOfSync.add(slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == a.Node.ID || !p.lacks(id) }), p.MinInSync-len(p.InSync))
		}
		for _, id := range p.Replicas {
			if p.lacks(id) {
				missing[id] = true
			}
		}
	}
	advice := "Check these brokers, and bring them back: " + join(slices.Sorted(maps.Keys(missing)), ", ") + "."
	switch {
	case len(leaderless) > 0:
		f.WritesDown(reason.New(record.ReasonUnassigned, "There is no leader for %s.", summarize(leaderless)).About(down.members(q)...).
			Advise("%s An unclean leader election can lose acknowledged writes.", advice))
	case len(short) > 0:
		f.WritesDown(reason.New(record.ReasonTooFewReplicas, "Writes with acks=all fail for %s, because fewer replicas than min.insync.replicas are in sync.",
			summarize(short)).About(outOfSync.members(q)...).Lacking(outOfSync.enough()).Advise("%s", advice))
	case !doubt:
		f.WritesUp()
	}
}
