package choose

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

var (
	namedLikeRestart = regexp.MustCompile(`(^|[^a-z])(restart|reboot|upgrade|update|patch|bounce|deploy|install|maintenance|recycle)([^a-z]|$)`)
	namedLikeStop    = regexp.MustCompile(`(^|[^a-z])(stop|shutdown)([^a-z]|$)`)
)

// EffectOf returns what a step does to a node, based on the agent's declaration or on the step's wait_for. Without either, EffectOf
// guesses from the name of the action. The effect is empty if the name gives no hint.
func EffectOf(step *playbook.Step, fact *record.Node) (effect record.Effect, guessed bool) {
	switch declared := fact.Effects[step.Action]; {
	case declared.TakesOut():
		return declared, false
	case step.AwaitedEffect() != "":
		return step.AwaitedEffect(), false
	case declared != "" || step.IsWait() || record.IsTestAction(step.Action):
		return record.EffectNone, false
	}
	if name := namedLikeRestart.FindStringSubmatch(step.Action); name != nil && name[2] == string(record.EffectReboot) {
		return record.EffectReboot, true
	} else if name != nil {
		return record.EffectRestart, true
	}
	if namedLikeStop.MatchString(step.Action) {
		return record.EffectStop, true
	}
	return "", false
}

// stopsNode reports whether one of the steps is known, or guessed, to take a node out of service.
func stopsNode(steps []playbook.Step, fact *record.Node) bool {
	return slices.ContainsFunc(steps, func(step playbook.Step) bool {
		effect, _ := EffectOf(&step, fact)
		return effect.TakesOut()
	})
}

// MayStopNode reports whether a stage may take a node out of service. If the stage has a health check, a step with an unknown effect
// is assumed to stop the node.
func MayStopNode(stage *playbook.Stage, fact *record.Node) bool {
	return slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool {
		effect, _ := EffectOf(&step, fact)
		return effect.TakesOut() || effect == "" && stage.Health != nil
	})
}

// stepsRun filters steps, and returns only the steps that have started an action on the node in the entry's stage.
func stepsRun(n *ledger.Node, entry *record.NodeStage, steps []playbook.Step) []playbook.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(step playbook.Step) bool {
		return !slices.ContainsFunc(n.Actions, func(a record.Action) bool {
			return a.Stage == entry.Name && a.Step == step.Name && a.Pass != record.PassMaintenance && !a.Refused()
		})
	})
}

// LacksAction reports whether the run skips a step because the node's agent has no driver, or does not allow the action. It also
// returns true for a follow-up step that has nothing to examine.
func LacksAction(r *ledger.Records, n *ledger.Node, step *playbook.Step) bool {
	if step.IsFollowUp() {
		return !slices.Contains(n.Fact.Kinds, step.Action) || !startUnchecked(r, n)
	}
	return TraitsOf(r).OptionalActions && step.Action != "" && !slices.Contains(n.Fact.Kinds, step.Action)
}

// LostStep returns the index of a step that a node has to repeat because its agent has lost the step's result, or -1. A step that
// the agent no longer offers is not repeated, because the run would skip the step and return to it in an endless loop.
func LostStep(r *ledger.Records, n *ledger.Node) int {
	a := n.LastAction()
	if !TraitsOf(r).RepeatsLostSteps || a == nil || !a.ResultLost(&n.Fact) {
		return -1
	}
	return slices.IndexFunc(r.StageSpec().Steps, func(step playbook.Step) bool { return step.Name == a.Step && !LacksAction(r, n, &step) })
}

// TookOut reports whether this run may have stopped a node, and has not seen it recover since.
func TookOut(r *ledger.Records, n *ledger.Node) bool {
	if diedAfterStart(n) {
		return true
	}
	for i := range slices.Backward(n.Stages) {
		entry, stage := &n.Stages[i], *r.SpecOf(n.Stages[i].Name)
		if entry.Pass == record.PassRollback {
			stage.Steps = stage.Rollback
		}
		ran := stepsRun(n, entry, stage.Steps)
		if len(ran) == 0 {
			continue
		}
		last, _ := EffectOf(&ran[len(ran)-1], &n.Fact)
		if entry.Well || last != record.EffectStop && cameBack(entry, &stage, &n.Fact) {
			return false
		}
		if stopsNode(ran, &n.Fact) || !stopsNode(stage.Steps, &n.Fact) && MayStopNode(&playbook.Stage{Steps: ran, Health: stage.Health}, &n.Fact) {
			return true
		}
	}
	return false
}

// cameBack reports whether the run has seen a node up again after the steps that stopped it. The evidence is a health check or a wait_for.
func cameBack(entry *record.NodeStage, stage *playbook.Stage, fact *record.Node) bool {
	if entry.State == record.NodeStageDone && stage.Health != nil || entry.StartID != "" && entry.StartID != entry.Start {
		return true
	}
	done := min(entry.Step, len(stage.Steps))
	for i, step := range slices.Backward(stage.Steps[:done]) {
		if step.AwaitedEffect() != "" {
			staysDown := step.Reboots() && slices.ContainsFunc(stage.Steps[:i], func(before playbook.Step) bool {
				effect, _ := EffectOf(&before, fact)
				return effect == record.EffectStop
			})
			return !staysDown && !stopsNode(stage.Steps[i+1:], fact)
		}
	}
	return false
}

// isDown reports whether a node's datastore is down or hangs, or its agent is silent.
func isDown(n *ledger.Node) bool {
	fact := currentStatus(n)
	return fact.Status == record.StatusUnavailable || fact.Status == record.StatusUnreachable || fact.Hangs
}

// serves reports whether a node may still have clients, even if it is not HEALTHY.
func serves(n *ledger.Node) bool {
	return !isDown(n) && n.Fact.Status != record.StatusJoining && n.Fact.Status != record.StatusNotInCluster && n.Fact.Status != ""
}

// lastRole returns the current role of a node, or else the role that it last reported.
func lastRole(fact *record.Node) string { return cmp.Or(fact.Role, fact.LastRole) }
