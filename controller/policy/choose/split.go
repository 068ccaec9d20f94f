package choose

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A shard is split (split brain) if it accepts writes on several sides. Each side has writes that the other side lacks. A restart or a
// hand-over can make one side follow the other, and so discard those writes. Only a person can choose the side that survives. Until then,
// a run stops no node of the cluster, because the nodes of other shards may vote on the split shard.

func findSplits(r *ledger.Records) []record.Split {
	sides := map[string]*record.Side{}
	for _, n := range r.Nodes {
		if n.Fact.Upkeep == nil && n.Fact.SplitSide == nil {
			continue
		}
		if side := currentStatus(n).Side(); side != nil {
			sides[n.ID()] = side
		}
	}
	return record.FindSplits(sides)
}

// Splits returns the shards that take writes on several sides.
func (v *View) Splits() []record.Split { return v.state().splits }

// splitRuleApplies reports whether a split may block the current stage.
func (v *View) splitRuleApplies() bool {
	return !v.Simulated && mayBlock(v.Records) && !v.Run.Overrides(record.RuleSplit) && len(v.Splits()) > 0
}

// splitBlocker returns the split that keeps the current stage from touching a node, or nil.
func (v *View) splitBlocker(n *ledger.Node) *shortage {
	if !v.splitRuleApplies() {
		return nil
	}
	stage, splits := v.StageSpec(), v.Splits()
	handsOver := slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool { return step.HandsOver() })
	strays := slices.ContainsFunc(splits, func(s record.Split) bool { return slices.Contains(s.Strays, n.ID()) })
	if !handsOver && !MayStopNode(stage, &n.Fact) || TraitsOf(v.Records).MayRepair && (strays || knownNotServing(n)) {
		return nil
	}
	settled := slices.IndexFunc(splits, func(s record.Split) bool { return s.Settled })
	return &shortage{node: n, rule: record.RuleSplit, split: &splits[max(settled, 0)]}
}

// leftMajority returns the split in which a node takes writes apart from a larger side, or nil. Such a node is not back in its cluster,
// however healthy it looks by itself.
func (v *View) leftMajority(n *ledger.Node) *record.Split {
	if !v.splitRuleApplies() {
		return nil
	}
	for i, split := range v.Splits() {
		if slices.Contains(split.Strays, n.ID()) && !slices.Contains(split.Strays, split.Sides[0][0]) {
			return &v.Splits()[i]
		}
	}
	return nil
}

func splitData(r *ledger.Records, split *record.Split) record.Document {
	data := split.Data()
	record.KeyCause.Set(data, record.CauseSplit)
	if split.Silent != "" {
		data["cluster"] = r.Run.Cluster
	}
	return data
}

// keepSplitShown returns the wait to show in place of next, which may be nil. If a node falls silent during a split, the stage waits for
// that node first. The run goes on showing the split, because any other wait would resolve its incident.
func keepSplitShown(v *View, next *record.Wait) *record.Wait {
	old := v.Run.Waiting
	forNodes := []record.WaitReason{record.WaitNode, record.WaitGuard, record.WaitHealth, record.WaitAgent, record.WaitFacts}
	if !old.IsSplit() || next.IsSplit() || next != nil && !slices.Contains(forNodes, next.For) ||
		!v.Progresses() || v.Ending() || !v.StageOpen() || v.BatchOpen() || anyHold(v.Records) || !v.splitRuleApplies() {
		return next
	}
	at := slices.IndexFunc(v.Splits(), func(s record.Split) bool { return s.Settled })
	if at < 0 {
		return next
	}
	shown := *old
	shown.Data = maps.Clone(old.Data)
	delete(shown.Data, "silent_ts")
	maps.Copy(shown.Data, splitData(v.Records, &v.Splits()[at]))
	return &shown
}

// withSplit adds a split to a wait for anything else. The wait may be nil.
func withSplit(v *View, w *record.Wait) *record.Wait {
	if w == nil || w.Cause() == record.CauseSplit || v.Simulated {
		return w
	}
	at := slices.IndexFunc(v.Splits(), func(s record.Split) bool { return s.Settled })
	shown := *w
	shown.Data = record.Document{}
	maps.Copy(shown.Data, w.Data)
	switch {
	case at >= 0 && !v.Ended():
		record.KeySplit.Set(shown.Data, splitData(v.Records, &v.Splits()[at]))
	case record.KeySplit.In(w.Data):
		record.KeySplit.Delete(shown.Data)
	default:
		return w
	}
	return &shown
}

// SilentSides returns the nodes that count in a split only by their last report.
func SilentSides(v *View) (ids []string) {
	for _, split := range v.Splits() {
		if split.Silent != "" {
			ids = append(ids, split.Silent)
		}
	}
	return ids
}
