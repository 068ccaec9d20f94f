package policy

import (
	"errors"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// actionDone advances a node after its action has succeeded. A command may return before it takes effect, so wait_for is checked first.
func (e *stepper) actionDone(n *ledger.Node) {
	if step := e.ledger.Step(n); step != nil && step.WaitFor != nil && !missedChange(n, step) {
		e.awaitEffect(n, false)
	} else {
		e.passStep(n)
	}
}

// awaitEffect starts the wait for a step's wait_for, with the step's full timeout. The argument inDoubt is true if the result of a
// reboot action is uncertain (see reboot.go).
func (e *stepper) awaitEffect(n *ledger.Node, inDoubt bool) {
	step := e.ledger.Step(n)
	e.await(n, record.NodeStageAwaiting, record.WaitEffect, step.Timeout, effectData(step, inDoubt))
}

func effectData(step *playbook.Step, inDoubt bool) record.Document {
	data := record.WaitData(record.Document{"wait_for": step.WaitFor.String()}, record.KeyStep.Is(step.Name))
	if inDoubt {
		record.KeyInDoubt.Set(data, true)
	}
	return data
}

// missedChange reports whether a step waits for a change that happened before the store was restored, so that it cannot be seen any more.
func missedChange(n *ledger.Node, step *playbook.Step) bool {
	a := n.LastAction()
	return a != nil && a.Replayed && a.Step == step.Name && (step.WaitFor.Kind != playbook.EffectTrue || step.WaitFor.Expr.MentionsBefore())
}

// effectFact returns the fact that changes with a restart or a reboot.
func effectFact(effect playbook.Effect, fact *record.Node) (name, value string) {
	if effect == playbook.EffectReboot {
		return "boot_id", fact.BootID
	}
	return "start_id", fact.StartID
}

// noteBefore saves the baseline for wait_for. It does so before the first attempt of a step, and before every attempt of a reboot.
// It returns an error if the effect could never be observed.
func (e *stepper) noteBefore(n *ledger.Node, step *playbook.Step, fact *record.Node) *record.Error {
	switch {
	case step.WaitFor == nil || n.LastEntry().Before != nil && !step.Reboots():
	case step.WaitFor.Kind != playbook.EffectTrue:
		name, value := effectFact(step.WaitFor.Kind, fact)
		if value == "" && (n.Answers() || step.Reboots() && fact.Status == record.StatusUnavailable) { // a datastore that is down has no start_id
			return &record.Error{Code: record.CodeCannotObserve, Data: record.Document{"step": step.Name, "wait_for": step.WaitFor.String(), "fact": name}}
		}
		e.ledger.NoteBefore(n, record.Document{name: value})
	case step.WaitFor.Expr.MentionsBefore():
		normal, _ := record.Normalize(e.view.NodeVar(n.ID(), fact)) // facts are JSON, so this cannot fail
		before, _ := normal.(map[string]any)
		e.ledger.NoteBefore(n, before)
	default:
		e.ledger.NoteBefore(n, record.Document{"id": n.ID()})
	}
	return nil
}

// checkEffect passes a step once its wait_for is true on fresh facts. The node fails at the step's timeout.
func (e *stepper) checkEffect(n *ledger.Node) {
	step, key := e.ledger.Step(n), nodeKey(ForEffect, n)
	due := e.ledger.Due(n.LastEntry().Waiting.Until)
	seen := e.facts.askBy(due, key, factsEvery, step.WaitFor.Expr.NeedsAllNodes(), n.ID())
	if seen == nil {
		return
	}
	e.facts.dropAnswer(key)
	data := effectData(step, n.InDoubt())
	switch why := e.missingEffect(n, step.WaitFor, seen); {
	case why == nil:
		if n.InDoubt() {
			e.rebooted(n, n.LastAction())
		}
		e.passStep(n)
	case due && n.InDoubt():
		e.notRebooted(n)
	case due:
		data["timeout"], data["why"] = step.Timeout.String(), ledger.ErrorData(why)
		e.failNode(n, &record.Error{Code: record.CodeNoEffect, Data: data})
	default:
		data["error"] = ledger.ErrorData(why)
		e.ledger.ExplainNodeWait(n, data)
	}
}

// missingEffect returns why wait_for is not satisfied, or nil if it is.
func (e *stepper) missingEffect(n *ledger.Node, waitFor *playbook.WaitFor, seen *choose.Facts) *record.Error {
	fact, before := seen.Node(n.ID()), n.LastEntry().Before
	if fact == nil || fact.Status == record.StatusUnreachable {
		return choose.StatusCause(&record.Node{Status: record.StatusUnreachable})
	}
	if waitFor.Kind != playbook.EffectTrue {
		if name, value := effectFact(waitFor.Kind, fact); value != "" && value != before[name] {
			return nil
		}
		return &record.Error{Code: record.CauseNotInEffect, Data: choose.WithStatus(record.Document{}, fact)}
	}
	vars := e.view.Vars(n, seen)
	vars["before"] = map[string]any(before)
	switch holds, err := waitFor.Expr.Bool(vars); {
	case errors.Is(err, playbook.ErrAbsent):
		return &record.Error{Code: record.CodeFactsAbsent, Data: e.placeInStep(n, "wait_for").Data(err)}
	case err != nil:
		return e.placeInStep(n, "wait_for").Failure(err)
	case holds:
		return nil
	}
	read := waitFor.Expr.Explain(vars, new(maxExplainSteps)).Readings
	return &record.Error{Code: record.CauseCheckFalse, Data: choose.WithValues(record.Document{"check": waitFor.String()}, read)}
}
