package condition

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// judgeWrites continues the outages of the previous result. An outage becomes a finding by the rule of a run's alarm, so a hand-over and
// announced downtime do not.
func (j *judge) judgeWrites(previous []record.ShardWrites) {
	before, alarmed := map[string]record.ShardWrites{}, map[string]*problem{}
	for _, o := range previous {
		before[o.Shard] = o
	}
	j.result.WritesUnknown = len(j.Shards) == 0
	for _, id := range slices.Sorted(maps.Keys(j.Shards)) {
		s, old := j.Shards[id], before[id]
		j.result.WritesUnknown = j.result.WritesUnknown || s.State == record.WritesUnknown
		if s.State != record.WritesDown {
			continue
		}
		if old.Since != nil && s.EndedAt.After(*old.Since) { // that was another outage
			old = record.ShardWrites{}
		}
		s.Continue(&old, j.Announced[id], j.At)
		j.result.Outages = append(j.result.Outages, s.ShardWrites)
		if s.Alarm {
			alarmed[id] = outageOf(j.node(s.Node), &s.ShardWrites)
			alarmed[id].since = *s.Since
		} else {
			j.result.WritesExcused = true
		}
	}
	if len(alarmed) == 0 {
		return
	}
	for _, n := range j.Nodes {
		if p := alarmed[n.WriteShard()]; p != nil && n.InWriteShard() {
			if p.others == nil {
				j.add(p)
			}
			p.others = append(p.others, n.NodeID)
		}
	}
}

// outageOf returns the problem of a shard that takes no writes. The node that has reported the cause is nil if it is forgotten.
func outageOf(reporter *record.Node, s *record.ShardWrites) *problem {
	p := because(record.FindingWritesDown, reporter)
	if reporter != nil {
		p = because(p.code, reporter, reporter.WritesReasons()...)
		if s.Presumed {
			p = because(p.code, reporter, outage.LostPrimary(reporter)...)
		}
		if reporter.AgentSilent() {
			p.data["last_report"] = true
		}
	}
	p.shard, p.data["node"] = s.Shard, s.Node
	if s.Presumed {
		p.data["presumed"] = true
	}
	return p.saying(s.Cause, s.Advice)
}

// judgeSplits adds a finding for each split that cannot be a hand-over.
func (j *judge) judgeSplits() {
	sides := map[string]*record.Side{}
	for _, n := range j.Nodes {
		if side := n.Side(); side != nil {
			sides[n.NodeID] = side
		}
	}
	for _, split := range record.FindSplits(sides) {
		if !split.Settled {
			continue
		}
		for _, node := range slices.Concat(split.Sides...) {
			p := with(record.FindingShardSplit, j.node(node), split.Data())
			p.shard = split.Shard
			j.add(p)
		}
	}
}
