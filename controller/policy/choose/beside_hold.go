package choose

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// A rollback or a cleanup does not wait for nodes that are down, because it may repair them. A hold is different: its holder was told
// that the cluster can spare the node. So neither pass stops a serving node whose shard would lack copies because of a hold.

// holdRuleApplies reports whether the rule at the top of this file applies to the current stage.
func holdRuleApplies(v *View) bool {
	return v.Pass.AfterOutcome() && !v.Simulated && !v.Run.Overrides(record.RuleCopies)
}

// stopsAfterOutcome reports whether a rollback or a cleanup takes a serving node out of service. A cleanup step with an unknown effect
// does not count, because a cleanup usually switches something back on.
func stopsAfterOutcome(v *View, n *ledger.Node) bool {
	stage := v.StageSpec()
	return holdRuleApplies(v) && serves(n) && (stopsNode(stage.Steps, &n.Fact) || v.Pass.Kind == record.PassRollback && MayStopNode(stage, &n.Fact))
}

// withHeld returns the locked nodes together with the held nodes, if holdRuleApplies is true. The locked nodes may already include a hold
// that has not been reported to the run yet.
func withHeld(v *View, locked map[string]reservation.Holder) map[string]reservation.Holder {
	if !holdRuleApplies(v) || len(v.Holds) == 0 {
		return locked
	}
	all := map[string]reservation.Holder{}
	for _, h := range v.Holds {
		all[h.Node] = reservation.Holder{RunID: h.RunID, Hold: h}
	}
	maps.Copy(all, locked)
	return all
}

// holdBlocker returns a shard that could spare a node only if its held copies were in service, or nil.
func (a *admission) holdBlocker(n *ledger.Node) *shortage {
	if len(a.held) == 0 || !stopsAfterOutcome(a.view, n) {
		return nil
	}
	for _, own := range copiesOn(n) {
		held := slices.DeleteFunc(slices.Clone(a.held), func(other *ledger.Node) bool {
			return !slices.ContainsFunc(copiesOn(other), func(s record.Shard) bool { return s.ID == own.ID })
		})
		if left, needed := a.copies.shard(own.ID).serving-1, a.copies.needed(own.ID); left < needed && left+len(held) >= needed {
			return &shortage{node: n, rule: record.RuleCopies, shard: own.ID, held: slices.MinFunc(held, ledger.CompareNodes)}
		}
	}
	return nil
}

// downNodesFirst returns the pending nodes of a rollback whose servers are down, and whose shards cannot spare another copy. If there are
// none, it returns all pending nodes. A hold that a person has given up can leave such a node, and the usual order would then take the
// shard out of service.
func downNodesFirst(v *View, pending []*ledger.Node) []*ledger.Node {
	left := newCopies(v, nil)
	missed := slices.DeleteFunc(slices.Clone(pending), func(n *ledger.Node) bool {
		if currentStatus(n).Status != record.StatusUnavailable || v.HoldOn(n) != nil {
			return true
		}
		return !slices.ContainsFunc(copiesOn(n), func(s record.Shard) bool {
			return left.needed(s.ID) > 0 && left.shard(s.ID).serving == left.needed(s.ID)
		})
	})
	if len(missed) == 0 {
		return pending
	}
	return missed
}
