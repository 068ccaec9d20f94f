package choose

import (
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A server may not come back from its restart. This file decides when the run knows that, and how a retry starts the server again.
// Only built-in actions are repeated for that purpose. A user's own command may not be safe to run twice.

// startStep returns the index of the step whose built-in action has last restarted a node's server in the stage of an entry. It returns
// -1 if there is none, or if a command has taken the node out of service since.
func startStep(r *ledger.Records, n *ledger.Node, entry *record.NodeStage) int {
	steps, rollback := r.SpecOf(entry.Name).Steps, entry.Pass == record.PassRollback
	if rollback {
		steps = r.SpecOf(entry.Name).Rollback
	}
	for i := range slices.Backward(n.Actions) {
		a := &n.Actions[i]
		at := slices.IndexFunc(steps, func(step playbook.Step) bool { return step.Name == a.Step })
		if at < 0 || a.Stage != entry.Name || a.Postponed() || a.Pass == record.PassMaintenance || (a.Pass == record.PassRollback) != rollback {
			continue
		}
		if record.StartsServer(a.Kind) {
			return at
		}
		if effect, _ := EffectOf(&steps[at], &n.Fact); effect.TakesOut() {
			break
		}
	}
	return -1
}

// FailedStart returns the error of a node in a batch whose agent has proof that the server has died since the batch has restarted it.
// It returns nil without such proof.
func FailedStart(r *ledger.Records, n *ledger.Node, seen *Facts) *record.Error {
	failed := seen.Node(n.ID()).FailedStart()
	if failed == nil || seen.Node(n.ID()).Status == record.StatusHealthy {
		return nil
	}
	step := startStep(r, n, n.LastEntry())
	if step < 0 {
		return nil
	}
	data := record.WaitData(failed.Data(), record.KeyStep.Is(r.StageSpec().Steps[step].Name))
	data["after_step"] = true
	if n.Fact.ReturnsAsPrimary() {
		data["primary"] = true
	}
	return &record.Error{Code: record.CodeServerDown, Data: data}
}

// diedAfterStart reports whether the run has failed a node because of its dead server, which is therefore the run's to start again.
// A primary that the datastore replaces by itself is not: like any crashed primary, it waits for its failover.
func diedAfterStart(n *ledger.Node) bool {
	failure := n.LastFailure()
	return failure != nil && (failure.Code == record.CodeServerDown || failure.Code == record.CodePrimaryReplaced) && n.PassedHealthy() == nil &&
		(len(LedShards(&n.Fact)) == 0 || n.Fact.ReturnsAsPrimary())
}

// LeftOutOfService reports whether a retry has requeued a node that the run has stopped, and that has not recovered. Such a node goes
// first, whatever role it reports, because the other nodes would wait for it.
func LeftOutOfService(r *ledger.Records, n *ledger.Node) bool {
	if r.Run.Retries == 0 || !n.Requeued() || n.Healthy() || r.Pass.AfterOutcome() {
		return false
	}
	entry := r.Entry(n)
	return entry != nil && (TookOut(r, n) || startStep(r, n, entry) >= 0)
}

// StepToRepeat returns the earlier step at which a node that was LeftOutOfService begins, or -1 if it begins where it has stopped.
// A node goes back to the step that has started its server, if only checks have followed and the server needs another start.
func StepToRepeat(r *ledger.Records, n *ledger.Node) int {
	start, step := startStep(r, n, n.LastEntry()), r.Step(n)
	switch failure := n.LastFailure(); {
	case start < 0 || TraitsOf(r).ExternalWork:
		return -1
	case step == nil && n.Fact.AwaitsStart():
		return start
	case step == nil || !step.IsFollowUp() || start == n.LastEntry().Step:
		return -1
	case n.Fact.AwaitsStart() && !slices.Contains(n.Fact.Kinds, step.Starting().Action),
		n.Fact.NeedsPerson() && failure != nil && failure.Code == record.CodeStartedBadly: // it has come back without its data, for example
		return start
	}
	return -1
}

// StepToSend returns the step whose action a node runs next. That is its current step, with one exception. A follow-up step waits for the
// start that the step before it has ordered. If a retry has not repeated that step, the follow-up step has to start the server itself.
func StepToSend(r *ledger.Records, n *ledger.Node) *playbook.Step {
	step := r.Step(n)
	if n.LastEntry().LeftOut && step.IsFollowUp() && n.Fact.AwaitsStart() && slices.Contains(n.Fact.Kinds, step.Starting().Action) {
		return step.Starting()
	}
	return step
}

// StepVars returns the variables for the condition and the arguments of a node's step. If a retry repeats a step that has taken the node
// out of service, the facts that the node no longer reports keep their values from the earlier attempt.
func StepVars(v *View, n *ledger.Node, seen *Facts) playbook.Vars {
	vars := v.Vars(n, seen)
	if v.Run.Retries == 0 || n.Healthy() || v.Pass.AfterOutcome() {
		return vars
	}
	for i := range slices.Backward(n.Actions) {
		if a := &n.Actions[i]; a.Stage == n.LastEntry().Name && a.Step == v.Step(n).Name && a.Facts != nil && n.Stands(a) {
			vars["node"] = withEarlier(vars["node"].(map[string]any), a.Facts)
			break
		}
	}
	return vars
}

// withEarlier returns a copy of some facts, with the earlier values of those that are absent.
func withEarlier(now, earlier map[string]any) map[string]any {
	all := maps.Clone(earlier)
	for name, value := range now {
		inner, isObject := value.(map[string]any)
		if before, wasObject := earlier[name].(map[string]any); isObject && wasObject {
			value = withEarlier(inner, before)
		}
		all[name] = value
	}
	return all
}

// FactsToKeep returns the facts that a retry would need for the condition of a step that takes its node out of service, or nil.
func FactsToKeep(n *ledger.Node, step *playbook.Step, vars playbook.Vars) record.Document {
	if effect, _ := EffectOf(step, &n.Fact); !effect.TakesOut() || !step.When.NeedsFacts() {
		return nil
	}
	mentioned := func(facts any) map[string]any {
		kept := maps.Clone(facts.(map[string]any))
		maps.DeleteFunc(kept, func(name string, _ any) bool { return !strings.Contains(step.When.String(), name) })
		return kept
	}
	kept := mentioned(vars["node"])
	if attributes := kept["attributes"]; attributes != nil {
		kept["attributes"] = mentioned(attributes)
	}
	normal, _ := record.Normalize(kept) // facts are JSON, so this cannot fail
	return normal.(map[string]any)
}

// MayStartSecondPrimary reports whether a node's next action would start a former primary that no other member can demote.
func MayStartSecondPrimary(v *View, n *ledger.Node) bool {
	return n.Fact.ReturnsAsPrimary() && record.StartsServer(StepToSend(v.Records, n).Action) && !v.Run.Overrides(record.RuleSplit)
}

// Replaced returns why a node's next action must not start its server, or nil. Either another member of its shard has been promoted, or
// one cannot say that it has not. A member that was already out of service when the run began is ignored, unless it answers.
func Replaced(v *View, n *ledger.Node, seen *Facts) (why *record.Error) {
	if !MayStartSecondPrimary(v, n) {
		return nil
	}
	for _, other := range v.Nodes {
		fact := observed(other, seen)
		if other == n || other.Withdrawn() || !other.Fact.InWriteShard() || other.Fact.WriteShard() != n.Fact.WriteShard() ||
			other.UnwellAtStart && fact.Status.ServerSilent() {
			continue
		}
		data := record.Document{"node": n.ID(), "cluster": v.Run.Cluster}
		if lastRole(&other.Fact) == record.RolePrimary {
			data["primary"] = other.ID()
			if side := other.Fact.Side(); side != nil {
				data["repair"] = side.Repair
			}
			return &record.Error{Code: record.CodePrimaryReplaced, Data: data}
		}
		if why == nil && fact.Status.ServerSilent() && fact.Status != record.StatusUnavailable && !v.Simulated { // it may answer by then
			data["silent"] = other.ID()
			why = &record.Error{Code: record.CodePrimaryReplaced, Data: data}
		}
	}
	return why
}
