package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxLatePasses limits how often a run starts another pass for skipped nodes that now need a restart or a reboot, because each pass adds
// to the run's record.
const maxLatePasses = 10

func hasFinalCheck(v *View) bool { return v.Spec.FinalCheck > 0 && !v.Simulated }

// StartHealthDue reports whether the run has to record which nodes are unhealthy, because it is about to open its first stage.
func StartHealthDue(v *View) bool {
	return hasFinalCheck(v) && !v.Pass.AfterOutcome() &&
		!slices.ContainsFunc(v.Run.Stages, func(st record.RunStage) bool { return st.StartTS != nil && !st.Pass.AfterOutcome() })
}

// UnwellNodes returns the nodes that are not HEALTHY in a status check of all nodes.
func UnwellNodes(r *ledger.Records, seen *Facts) []*ledger.Node {
	return r.Filter(func(n *ledger.Node) bool { return observed(n, seen).Status != record.StatusHealthy })
}

// observed returns a node's facts from a status check. An agent's answer counts even if the node's etcd key is gone.
func observed(n *ledger.Node, seen *Facts) *record.Node {
	if fact := seen.Node(n.ID()); fact != nil {
		return fact
	}
	return currentStatus(n)
}

// FinalCheckDue reports whether only the final check is left before the run is DONE. Call it when the pass has no stage left.
func FinalCheckDue(v *View) bool {
	if !hasFinalCheck(v) || v.Run.Outcome != "" || v.Run.Counts[record.NodeAdded] > 0 || len(RemainingStages(v.Records)) > 0 {
		return false
	}
	state, _ := RunEnd(v.Records, record.RunDone)
	return state == record.RunDone
}

// FinalVerdict is the result of one poll of the final check.
type FinalVerdict struct {
	Outcome Outcome
	Wait    *record.Wait  // set if Outcome is Wait
	Err     *record.Error // set if Outcome is Fail
}

// FinalCheck decides from a status check of all nodes whether the run has done its job. Nodes get the time in spec.final_check to
// recover. A healthy node that is still settling never fails this check: Lasting limits that wait.
func FinalCheck(r *ledger.Records, seen *Facts) FinalVerdict {
	var problems []any
	for _, split := range findSplits(r) { // the last node may have returned as a second primary
		if !r.Run.Overrides(record.RuleSplit) {
			problems = append(problems, map[string]any{"node": split.Stray(), "split": map[string]any(split.Data())})
		}
	}
	for _, shard := range lostWrites(r) {
		problems = append(problems, map[string]any{"node": shard.Node, "writes": map[string]any(outageData(&shard))})
	}
	for _, n := range r.Nodes {
		if problem := finalProblem(r, n, observed(n, seen)); problem != nil {
			problems = append(problems, problem)
		}
	}
	wait := record.Wait{For: record.WaitFinalCheck, Since: r.Now, Until: r.After(r.Spec.FinalCheck)}
	if begun := r.Run.FinalCheck; begun != nil {
		wait.Since, wait.Until = begun.Since, begun.Until
	}
	if len(problems) > 0 {
		wait.Data = record.WaitData(record.Document{"nodes": int64(len(problems))}, record.KeyNamed.Is(problems[:min(len(problems), MaxNamed)]))
	}
	switch {
	case len(problems) > 0 && r.Due(wait.Until):
		record.KeyTimeout.Set(wait.Data, r.Spec.FinalCheck)
		return FinalVerdict{Outcome: Fail, Err: &record.Error{Code: record.CodeFinalCheck, Data: wait.Data}}
	case len(problems) > 0 || len(r.Lost()) > 0:
		return FinalVerdict{Outcome: Wait, Wait: &wait}
	}
	return FinalVerdict{Outcome: Open}
}

// finalProblem returns why a node does not pass the final check, or nil.
func finalProblem(r *ledger.Records, n *ledger.Node, fact *record.Node) map[string]any {
	if exempt(r, n) {
		return nil
	}
	if wasHealthy := !n.UnwellAtStart || n.PassedHealthy() != nil; wasHealthy && fact.Status != record.StatusHealthy {
		return WithStatus(map[string]any{"node": n.ID()}, fact)
	}
	for _, need := range needs {
		if why := fact.Upkeep.Needs(need); why != "" && hasRestarted(r, n, need) {
			return map[string]any{"node": n.ID(), "need": string(need), "why": record.CleanText(why, maxReasonText)}
		}
	}
	return nil
}

// exempt reports whether somebody else is responsible for a node, because it is held, disabled or forgotten.
func exempt(r *ledger.Records, n *ledger.Node) bool { return r.HoldOn(n) != nil || n.Withdrawn() }

// hasRestarted reports whether the run has restarted or rebooted a node. A reboot includes a restart. An UNKNOWN action counts, because
// a reboot often ends before its agent can report.
func hasRestarted(r *ledger.Records, n *ledger.Node, need record.Effect) bool {
	return slices.ContainsFunc(n.Actions, func(a record.Action) bool {
		if a.State == record.ActionFailed || a.Pass == record.PassMaintenance || a.Pass.AfterOutcome() {
			return false
		}
		return slices.ContainsFunc(r.SpecOf(a.Stage).Steps, func(step playbook.Step) bool {
			effect, _ := EffectOf(&step, &n.Fact)
			return step.Name == a.Step && (effect == need || effect == record.EffectReboot)
		})
	})
}

// LateNodes returns the nodes that the run has skipped because they needed no restart or reboot, but that need it now, and their
// stage. It returns no nodes if the playbook has several stages, because one stage may depend on the others.
func LateNodes(v *View, seen *Facts) (stage string, late []*ledger.Node) {
	stages := ledger.MainPass(v.Spec).Stages
	if len(stages) != 1 || stages[0].Pick != nil || v.Passes(record.PassRemaining) >= maxLatePasses {
		return "", nil
	}
	return stages[0].Name, v.Filter(func(n *ledger.Node) bool {
		if n.State != record.NodeSkipped || NeededLater(n) == nil || n.LastBatch() != nil || n.Removed() || exempt(v.Records, n) {
			return false
		}
		matches, err := v.Matches(stages[0].Targets, n, seen)
		return matches && err == nil
	})
}
