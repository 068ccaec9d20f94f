package opensearch

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// judgeUnassigned reports the copies that stay unassigned until a person acts.
func judgeUnassigned(a *answers, shards []shard, f *driver.Facts) {
	var (
		unplaced []string // indices with a copy that no node can take
		last     []string // those of them that have their only copy of a shard on this node
	)
	colour := "yellow"
	for _, s := range shards {
		switch why := a.Explained[s.id()]; {
		case !s.has(shardCopy.unassigned) || a.recovers(s):
		case why.Obstacle == "disk_threshold":
			f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonDiskFull, "a copy of %s stays unassigned, because a disk is too full", s.id()).On(lowWatermark).Advise(makeRoom))
		case why.Obstacle == "max_retry":
			f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonUnassigned, "the cluster has given up assigning a copy of %s", s.id()).On(why.Obstacle).
				Advise("GET _cluster/allocation/explain shows the failure. Remove its cause, and send POST _cluster/reroute?retry_failed."))
		case !a.lacksCopy(s) && !a.inTransition():
			unplaced = append(unplaced, s.index)
			if s.primary().unassigned() {
				colour = "red"
			}
			elsewhere := s.has(func(c shardCopy) bool {
				return !c.SearchOnly && (c.Node != "" && c.Node != a.ID || a.State.lacksNodeOf(c))
			})
			if why.Lasting && s.primary().Node == a.ID && s.hasReplicas() && !elsewhere {
				last = append(last, s.index)
			}
		}
	}
	if len(unplaced) > 0 {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonUnassigned, "the cluster stays %s, because no node can take some copies of these indices: %s",
			colour, machine.Some(slices.Compact(unplaced))).On("layout").
			Advise("add a node, lower number_of_replicas, or loosen the allocation rules"))
	}
	if len(last) > 0 {
		f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonLastCopy, "it has the last started copy of %s, and no other node may take a replica", machine.Some(slices.Compact(last))).
			Advise("Loosen the rule that GET _cluster/allocation/explain names. Or set number_of_replicas to 0, and accept that the index is offline during a restart."))
	}
}

// inTransition reports whether a restart or an upgrade may be the reason that no node can take a copy.
func (a *answers) inTransition() bool {
	for id := range a.State.Nodes {
		if a.Answering[id].Version != a.Own.Version {
			return true
		}
	}
	return a.State.Settings["persistent"].Lease != ""
}
