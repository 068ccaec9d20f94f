package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A paused run keeps its open batch, and so may block another cluster's work on a shared machine. When asked, it gives up the nodes that are
// in service. A later batch continues them at the same step, and then checks their health.

func (e *Engine) makeWay() {
	if e.ledger.Run.State != record.RunPaused || choose.Unbroken(e.Records()) || !e.ledger.StageOpen() {
		return
	}
	for _, g := range e.batches.groups {
		checked := e.ledger.GroupRecord(g.Group).State == record.GroupChecking
		for _, n := range e.ledger.Filter(func(n *ledger.Node) bool { return n.BatchEntry() != nil && n.LastEntry().Group == g.Key }) {
			e.passIfInEffect(n)
			if e.inService(n) && !e.yield() {
				e.putOff(n, &record.Error{Code: record.CauseTurnReturned})
			}
		}
		if checked && len(g.PassedNodes()) == 0 {
			e.facts.cancel(e.stageKey(ForGate, g))
			e.ledger.SetGroupWait(g.Group, nil)
			g.verdict = nil
		}
	}
}

// passIfInEffect passes a step whose restart or reboot the node's facts show. A paused run does not ask for them.
func (e *stepper) passIfInEffect(n *ledger.Node) {
	entry, step := n.LastEntry(), e.ledger.Step(n)
	verifies := entry.State == record.NodeStageVerifying
	if step == nil || step.WaitFor == nil || step.WaitFor.Kind == playbook.EffectTrue || n.Unwinding() || !n.Healthy() ||
		entry.State != record.NodeStageAwaiting && !(verifies && step.Reboots() && inDoubt(n.LastAction())) {
		return
	}
	if name, value := effectFact(step.WaitFor.Kind, &n.Fact); value == "" || entry.Before[name] == nil || value == entry.Before[name] {
		return
	}
	if verifies || n.InDoubt() {
		e.rebooted(n, n.LastAction())
	}
	e.passStep(n)
}

// inService reports whether a node of a batch is healthy, and its steps have left nothing that a later step has to undo.
func (e *stepper) inService(n *ledger.Node) bool {
	idle := []record.NodeStageState{record.NodeStageReady, record.NodeStageBackoff, record.NodeStagePassed, record.NodeStageChecking}
	if !slices.Contains(idle, n.LastEntry().State) || !n.Healthy() || n.Unsettled() || n.Unwinding() || n.Machine.Open() {
		return false
	}
	steps, next := e.ledger.StageSpec().Steps, n.LastEntry().Step
	stopped := false
	for i := range next {
		if effect, _ := choose.EffectOf(&steps[i], &n.Fact); effect.TakesOut() {
			stopped = effect == record.EffectStop
		}
	}
	return !stopped && !slices.ContainsFunc(steps[next:], func(step playbook.Step) bool { return step.Always })
}
