package restartimpact

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// mayTakeUp reports whether a run restarts a replica that may keep a primary's duty afterwards. The primary's agent checks again before
// the hand-over.
func mayTakeUp(harm record.Harm, primary *record.Node, restarted []record.Node, reports map[string]*record.StartReport) bool {
	return slices.ContainsFunc(restarted, func(n record.Node) bool {
		return n.NodeID != primary.NodeID && (n.Status == record.StatusUnavailable ||
			slices.ContainsFunc(reports[n.NodeID].Changes, func(c record.SettingChange) bool { return c.Name == harm.Setting }))
	})
}

// ForSwitchover asks a primary's agent what its hand-over would lose. The argument to is a member's ID, or "" for any member.
func ForSwitchover(ctx context.Context, a agents, run *record.Run, primary record.Node, to string) (result Result) {
	var found []finding
	restarts := primary.Upkeep != nil && primary.Upkeep.Switchover != nil && primary.Upkeep.Switchover.Restarts
	report := Ask(ctx, a, []record.Node{primary})[primary.NodeID]
	switch report.NotCheckedKey {
	case record.ReasonAgentUnreachable:
		result.Forecast = record.NewForecast(map[string]*record.StartReport{primary.NodeID: notChecked(report.NotCheckedKey, report.NotChecked)})
	case record.ReasonNoHandOver: // a switchover does not wait
		cause := (&record.Harm{Kind: record.HarmNoHandOver, Cause: record.AsSentence(report.NotChecked)}).Data(primary.NodeID)
		result.Warnings = append(result.Warnings, record.Error{Code: record.CodeMayFail,
			Data: record.Document{"error": map[string]any{"code": record.CodeBadStart, "data": map[string]any(cause)}}})
	}
	for _, harm := range report.HandingOverTo(to).Harms {
		if harm.Kind.OfHandOver() || restarts {
			found = append(found, finding{primary.NodeID, harm})
		}
	}
	result.addHarms(found, map[string]Stop{primary.NodeID: {Action: record.ActionHandOver, Check: run.StartCheck()}})
	return result
}
