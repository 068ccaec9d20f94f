package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// This file handles what happens to the control plane itself: the leader stalls, the replica of an agent is lost, the store is
// restored from a backup, or an upgrade changes the rules.

// staleAfter is how long the leader must stall before earlier agent responses count as stale. With a lower value, a consistently
// slow store would make every response stale.
const staleAfter = 8 * time.Second

func (e *Engine) onStalled(length time.Duration) {
	e.ledger.ForgiveStall(length)
	if length >= staleAfter {
		clear(e.stops.cleared)
		e.invalidateStatuses()
		e.facts.renew()
	}
	for n, silence := range e.view.Silent {
		e.view.Silent[n] = choose.Silence{Reason: silence.Reason, Since: silence.Since.Add(length)}
		e.worklist.add(n)
	}
}

// awaitedDisconnected returns the disconnected nodes from which the run needs facts or the result of an action.
func (e *Engine) awaitedDisconnected() map[*ledger.Node]string {
	if len(e.disconnected) == 0 {
		return nil
	}
	all, asked := false, map[string]bool{}
	for key, request := range e.facts.open {
		if key.Purpose == ForWrites { // that poll runs in the background, and no step waits for it
			continue
		}
		all = all || request.All
		for _, id := range request.Nodes {
			asked[id] = true
		}
	}
	awaited := map[*ledger.Node]string{}
	for id, reason := range e.disconnected {
		if n := e.ledger.Node(id); n != nil && (all || asked[id] || n.Acts()) {
			awaited[n] = reason
		}
	}
	return awaited
}

// restored pauses a run after a restore, because its records may lack actions and commands from after the backup.
// A run that is already ending continues to its end.
func (e *stepper) restored() {
	e.ledger.SetRestored()
	e.leaveTurnsAfterRestore()
	if e.ledger.Run.Outcome != "" || e.ledger.Pass.AfterOutcome() || choose.TraitsOf(e.Records()).ExternalWork {
		return
	}
	err := &record.Error{Code: record.CodeRestored}
	e.pauseNow(err)
	// A queued run does not pause until it begins, so record the error now.
	if e.ledger.Run.Error == nil {
		e.ledger.SetError(err)
	}
	e.markMaintenanceUncertain()
}

// adoptRules says that a run which began under earlier rules now follows today's. The run pauses before its next batch. If it is paused
// already, and for no other cause, that pause counts. The checks of its stops refuse only harm, so they need no pause. This release
// writes start_check into the copy of each playbook that they concern.
func (e *stepper) adoptRules() {
	e.ledger.WarnOfRules(rulesChanged(&e.ledger.Run), !choose.TraitsOf(e.Records()).ExternalWork)
	if run := &e.ledger.Run; run.Playbook.Spec != nil && run.Playbook.Spec["start_check"] == nil && choose.StopsAnyServer(e.Records()) {
		data := record.Document{"playbook": run.Playbook.Name, "revision": run.Playbook.Revision, "checks": true}
		e.ledger.WarnOfRules([]record.Error{{Code: record.CodeRulesChanged, Data: data}}, false)
	}
	if run := &e.ledger.Run; e.ledger.OwesPause() && run.State == record.RunPaused && run.Error == nil {
		e.ledger.SetError(e.ledger.SettlePause())
	}
}

func rulesChanged(run *record.Run) []record.Error {
	return record.RulesChanged(run.Playbook.Name, run.Playbook.Revision, run.Playbook.Spec)
}

// markMaintenanceUncertain records that the run may have left maintenance on, on any node. A resume or a retry makes the run responsible for
// turning maintenance off again.
func (e *stepper) markMaintenanceUncertain() {
	if e.ledger.Spec.Maintenance == nil {
		return
	}
	for _, n := range e.ledger.Nodes {
		part := n.Part()
		part.Entered = part.Entered || n.LeftOut() == ""
		e.ledger.SetPart(n, part)
	}
	m := e.ledger.Maintenance()
	m.Error = &record.Error{Code: record.CodeMaintenanceLeftOn, Data: record.Document{"restored": true}}
	e.ledger.SetMaintenance(m)
	e.reportLeftOn(m.Error)
}
