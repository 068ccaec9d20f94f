package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// recordStartHealth records which nodes the final check need not find healthy, and which shards take writes. It returns false while it
// waits for facts, or if the commit fills up before it is done.
func (e *stager) recordStartHealth(key FactKey) bool {
	seen := e.facts.ask(key, factsEvery, true)
	if seen == nil {
		return false
	}
	for _, n := range choose.UnwellNodes(e.Records(), seen) {
		e.ledger.SetUnwellAtStart(n)
	}
	for _, n := range choose.WritableNodes(e.Records(), seen) {
		if e.yield() {
			return false
		}
		e.ledger.SetTookWrites(n)
	}
	return true
}

// runFinalCheck polls all nodes until choose.FinalCheck passes or fails. The deadline is in the run's record, so a new leader continues
// the check. Anything else that interrupts the check, such as a pause or a new node, makes it start over.
func (e *Engine) runFinalCheck() bool {
	if e.awaitRecovery(choose.Lasting(e.Records())) {
		return true
	}
	e.cycle.awaitsStatuses, e.cycle.inFinalCheck = true, true
	seen := e.facts.ask(lastingKey, factsEvery, true)
	if seen == nil {
		return false
	}
	e.facts.dropAnswer(lastingKey)
	e.judgeWrites()
	verdict := choose.FinalCheck(e.Records(), seen)
	e.ledger.SetFinalCheck(verdict.Wait)
	switch verdict.Outcome {
	case choose.Wait:
		return false
	case choose.Fail:
		e.fail(verdict.Err)
		return true
	}
	e.facts.cancel(lastingKey)
	return e.takeLateNodes(seen) || e.closePass()
}

// takeLateNodes begins a pass for the skipped nodes that now need a restart or a reboot, and reports whether there are any.
func (e *Engine) takeLateNodes(seen *choose.Facts) bool {
	stage, late := choose.LateNodes(e.view, seen)
	if len(late) == 0 {
		return false
	}
	for _, n := range late {
		e.ledger.SetNode(n, record.NodePending, choose.NeededLater(n))
		e.ledger.SetMeantFor(n, stage)
	}
	e.ledger.BeginPass(record.PassRemaining, []string{stage})
	return true
}
