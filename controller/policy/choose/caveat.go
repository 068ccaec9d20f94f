package choose

import (
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Concerns reports whether a node's caveat applies to a step.
func Concerns(caveat *record.Caveat, step *playbook.Step, fact *record.Node) bool {
	effect, _ := EffectOf(step, fact)
	return caveat.AppliesTo(step.CaveatKind(), effect, fact.Status)
}

// forbidding returns the first of a node's caveats that forbids the step, or nil.
func forbidding(run *record.Run, step *playbook.Step, fact *record.Node) *record.Caveat {
	for _, caveat := range fact.Upkeep.AllCaveats() {
		if caveat.Forbids(run) && Concerns(&caveat, step, fact) {
			return &caveat
		}
	}
	return nil
}

// addUpkeep adds the known facts of an Upkeep to the expression variable `node`. The argument u may be nil.
func addUpkeep(node map[string]any, u *record.Upkeep) {
	if u == nil {
		return
	}
	if u.MemberID != "" {
		node["member_id"] = u.MemberID
	}
	if u.StoreStartTS != nil && u.RestartUnknown == "" || u.NeedsRestart != "" {
		node["needs_restart"] = u.NeedsRestart != ""
	}
	if u.BootTS != nil || u.NeedsReboot != "" {
		node["needs_reboot"] = u.NeedsReboot != ""
	}
	if count, known := u.PendingUpdates(); known {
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
