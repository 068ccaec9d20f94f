package choose

import (
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Concerns reports whether a node's caveat applies to a step.
func Concerns(caveat *record.Caveat, step *playbook.Step, fact *record.Node) bool {
	effect, _ := EffectOf(step, fact)
	status := fact.Status
	if caveat.Code == record.CodeDataLoss && fact.SplitSide != nil { // in a split brain, even an unreachable node may have writes that the others lack
		status = record.StatusUnknown
	}
	return caveat.AppliesTo(step.CaveatKind(), effect, status)
}

// blockingCaveat returns the first of a node's caveats that forbids the step, or nil.
func blockingCaveat(run *record.Run, step *playbook.Step, fact *record.Node) *record.Caveat {
	for _, caveat := range fact.Upkeep.AllCaveats() {
		if caveat.Forbids(run) && Concerns(&caveat, step, fact) {
			return &caveat
		}
	}
	return nil
}

// addUpkeep adds the known facts of an Upkeep to the expression variable `node`. If the agent is silent, only the needs that it
// has reported are known.
func addUpkeep(node map[string]any, fact *record.Node) {
	u, current := fact.Upkeep, fact.Status != record.StatusUnreachable
	if u == nil {
		return
	}
	if id := fact.SuccessorID(); id != "" {
		node["member_id"] = id
	}
	if current && u.StoreStartTS != nil && u.RestartUnknown == "" || u.NeedsRestart != "" {
		node["needs_restart"] = u.NeedsRestart != ""
	}
	if current && u.BootTS != nil || u.NeedsReboot != "" {
		node["needs_reboot"] = u.NeedsReboot != ""
	}
	if count, known := u.PendingUpdates(); known && (current || count > 0) {
		node["pending_updates"] = int64(count)
	}
	var codes []any
	for _, caveat := range u.Caveats {
		codes = append(codes, caveat.Code)
	}
	if codes != nil {
		node["caveats"] = codes
	}
}
