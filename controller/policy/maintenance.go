package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Maintenance advances in parallel with the stages, which wait for it in three places:
//   - No step starts until maintenance is on.
//   - No batch opens while the run is entering or exiting maintenance.
//   - The run neither pauses nor ends its pass until maintenance is off.

const (
	// exitTimeout is how long a run tries to exit maintenance.
	exitTimeout = time.Hour
	// quietRounds is how many attempts to exit must fail before operators are notified. The second attempt may find that the first one worked.
	quietRounds = 2
)

// exitBackoff is the delay between attempts to exit maintenance.
var exitBackoff = playbook.Retry{Backoff: 5 * time.Second, MaxBackoff: 5 * time.Minute}

// advanceMaintenance acts on choose.Maintenance. It runs after the stages have advanced, so that it sees what they wait for.
func (e *stepper) advanceMaintenance() bool {
	if e.ledger.Spec.Maintenance == nil || !e.ledger.Begun() || e.cycle.effects.Continue || len(e.cycle.effects.LockNodes) > 0 {
		return false // if Continue or LockNodes is set, another Apply follows at once
	}
	if e.releaseDisabled() || e.trackLost() || e.dropSilentTasks() {
		return true
	}
	switch direction, why := choose.Maintenance(e.view); {
	case e.ledger.MaintenanceIs(record.MaintenanceUnsure), e.ledger.MaintenanceIs(record.MaintenanceEntering) && direction == choose.Exit:
		if !e.stopTasks() { // enter and exit never run at the same time
			return false
		}
		if direction == choose.Enter {
			e.enter()
		} else {
			e.exit(why)
		}
	case e.ledger.Switch() != nil:
		return e.advanceRound()
	case direction == choose.Enter && e.ledger.MaintenanceIs(record.MaintenanceOff):
		e.enter()
	case direction == choose.Exit && e.ledger.InMaintenance():
		e.exit(why)
	default:
		return false
	}
	return true
}

// releaseDisabled drops the pending `exit` of nodes that an operator has disabled or forgotten, and reports each node in an event.
// It does nothing if `exit` has `pick`, because any other node can then exit maintenance.
func (e *stepper) releaseDisabled() (released bool) {
	if e.ledger.Spec.Maintenance.Exit.Pick > 0 {
		return false
	}
	for _, n := range e.ledger.Filter(func(n *ledger.Node) bool { return n.Part().Entered && n.Fact.Disabled }) {
		part, m := n.Part(), e.ledger.Maintenance()
		part.Entered, released = false, true
		if len(m.Released) < ledger.MaxEventNames && !slices.Contains(m.Released, n.ID()) {
			m.Released = append(slices.Clip(m.Released), n.ID())
		}
		m.NextTS = nil // the next round need not wait
		e.ledger.SetPart(n, part)
		e.ledger.SetMaintenance(m)
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceReleased, Node: n.ID()})
	}
	return released
}

// trackLost records the nodes that went down during maintenance, until they are back or the run has waited too long.
func (e *stepper) trackLost() bool {
	for _, n := range e.ledger.Nodes {
		if part := n.Part(); part.WasDown && n.Healthy() && !choose.DownInMaintenance(e.view, n) {
			part.WasDown = false
			e.ledger.SetPart(n, part)
		}
	}
	m, down := e.ledger.Maintenance(), choose.LostInMaintenance(e.view)
	lost, until := ledger.IDs(down), choose.AgentsDeadline(e.view, down)
	if until != nil {
		lost = nil
	} else if m.AgentsUntil != nil && len(lost) == 0 {
		e.enqueueMembers() // the agents are back, so steps may start again
	}
	if !slices.Equal(lost, m.Lost) || until != m.AgentsUntil {
		m.Lost, m.LostTS, m.AgentsUntil = lost, cmp.Or(m.LostTS, new(e.ledger.Now)), until
		if len(lost) == 0 {
			m.Lost, m.LostTS = nil, nil
		}
		e.ledger.SetMaintenance(m)
		return true
	}
	overdue := e.ledger.Due(choose.LostDeadline(e.Records()))
	if overdue {
		e.onTimeout(choose.LostError(e.Records()))
	}
	return overdue
}

func (e *stepper) enter() {
	e.setMaintenance(record.MaintenanceEntering)
	for _, n := range e.ledger.Nodes {
		mayEnter := n.Unsettled() && n.LastAction().Stage == record.StageEnter // if the `enter` action takes effect late, this run must still undo it
		e.ledger.SetPart(n, record.NodeMaintenance{Entered: n.Part().Entered || mayEnter && !n.Fact.Disabled, WasDown: choose.DownInMaintenance(e.view, n)})
	}
	e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceEntering})
}

// reportSkippedMaintenance reports a batch of a rollback that opens without maintenance.
func (e *core) reportSkippedMaintenance() {
	if why := choose.SkipsMaintenance(e.Records()); why != nil && e.ledger.MaintenanceIs(record.MaintenanceOff) {
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceSkipped, Data: why})
	}
}

// exit begins to exit maintenance. If no `enter` action has started, maintenance is off at once.
func (e *stepper) exit(why record.Document) {
	if !choose.Entered(e.Records()) {
		e.setMaintenance(record.MaintenanceOff)
		return
	}
	e.setMaintenance(record.MaintenanceExiting)
	e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceExiting, Data: why})
}

// setMaintenance changes the state of maintenance. This ends all tasks, and may let steps start.
func (e *stepper) setMaintenance(state record.MaintenanceState) {
	m := e.ledger.Maintenance()
	alreadyOn := state == record.MaintenanceAlreadyOn || m.AlreadyOn && (state == record.MaintenanceOff || state == record.MaintenanceEntering)
	e.ledger.SetMaintenance(record.Maintenance{State: state, Since: e.ledger.Now, AlreadyOn: alreadyOn, Error: m.Error, Lost: m.Lost, LostTS: m.LostTS,
		Released: m.Released})
	// Release the nodes that were chosen for a batch, because a maintenance task would remove their locks.
	e.unlockUnused(e.ledger.DropChosen())
	e.clearTasks()
	e.enqueueMembers()
}

// advanceRound advances the current attempt to enter or exit maintenance, as choose.Round decides.
func (e *stepper) advanceRound() bool {
	if m := e.ledger.Maintenance(); m.NextTS != nil {
		if !e.ledger.Due(m.NextTS) && !e.mustEndNow() {
			return false
		}
		m.NextTS = nil
		e.ledger.SetMaintenance(m)
	}
	entering := e.ledger.MaintenanceIs(record.MaintenanceEntering)
	switch outcome, next := choose.Round(e.view); {
	case outcome == choose.Wait:
		return e.advanceTasks(next)
	case outcome == choose.Fail && entering:
		e.failMaintenance(record.CodeMaintenanceFailed)
	case outcome == choose.Fail:
		e.exitFailed()
	case entering && choose.Entered(e.Records()):
		e.setMaintenance(record.MaintenanceOn)
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceEntered})
	case entering:
		e.setMaintenance(record.MaintenanceAlreadyOn)
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceEntered, Data: record.Document{"already_on": true}})
	default:
		event := record.Event{Type: record.EventMaintenanceExited}
		if e.ledger.Maintenance().Rounds >= quietRounds {
			event.Data = record.Document{"was_stuck": true}
		}
		e.setMaintenance(record.MaintenanceOff)
		for _, n := range e.ledger.Nodes {
			e.ledger.SetPart(n, record.NodeMaintenance{})
		}
		e.ledger.AddEvent(event)
	}
	return true
}

// skipExitBackoff skips the backoff before the next attempt to exit maintenance, because another node has become available.
func (e *core) skipExitBackoff() {
	if m := e.ledger.Maintenance(); m.NextTS != nil {
		m.NextTS = nil
		e.ledger.SetMaintenance(m)
	}
}

// mustEndNow reports whether the run has to end now, even if it cannot exit maintenance.
func (e *stepper) mustEndNow() bool {
	return (e.ledger.Run.Kill || e.view.Unstorable) && e.ledger.Maintenance().Rounds >= quietRounds
}

// exitFailed schedules the next attempt to exit maintenance, or gives up.
func (e *stepper) exitFailed() {
	m := e.ledger.Maintenance()
	m.Rounds++
	m.NextTS = e.ledger.After(backoff(exitBackoff, m.Rounds))
	e.ledger.SetMaintenance(m)
	e.clearTasks()
	if e.mustEndNow() || m.Rounds > quietRounds && e.ledger.Now.Sub(m.Since) >= exitTimeout {
		e.leaveOn()
	} else if m.Rounds == quietRounds {
		e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceStuck, Data: choose.MaintenanceData(e.Records())})
	}
}

// leaveOn records that maintenance may still be on, and that the run will not turn it off.
func (e *stepper) leaveOn() {
	e.reportLeftOn(e.failMaintenance(record.CodeMaintenanceLeftOn))
}

func (e *stepper) reportLeftOn(err *record.Error) {
	e.setMaintenance(record.MaintenanceLeftOn)
	e.ledger.AddEvent(record.Event{Type: record.EventMaintenanceLeftOn, Data: ledger.WithCause(record.Document{}, err)})
}

func (e *stepper) failMaintenance(code string) *record.Error {
	m := e.ledger.Maintenance()
	m.Error = &record.Error{Code: code, Data: choose.MaintenanceData(e.Records())}
	e.ledger.SetMaintenance(m)
	if !e.ledger.Ended() {
		e.fail(m.Error)
	}
	return m.Error
}

// taskSettled handles an `enter` or `exit` action that ended late. Even if it failed, a late `enter` may have taken effect after the
// `exit`, or the other way round. The argument writtenOff is true if an operator has confirmed that this did not happen.
func (e *stepper) taskSettled(n *ledger.Node, writtenOff bool) {
	if entry := n.BatchEntry(); entry != nil && entry.State == record.NodeStageReady {
		e.ledger.SetNodeWait(n, nil)
		e.worklist.add(n)
	}
	a, on := n.LastAction(), e.ledger.MaintenanceIs(record.MaintenanceEntering, record.MaintenanceOn, record.MaintenanceAlreadyOn)
	harmless := writtenOff || a.Error != nil && a.Error.Code == record.CodeNeverStarted
	if harmless || !on && a.Stage == record.StageExit || e.ledger.MaintenanceIs(record.MaintenanceLeftOn) {
		return
	}
	part := n.Part()
	part.Entered = part.Entered || a.Stage == record.StageEnter
	e.ledger.SetPart(n, part)
	switch {
	case on && a.Stage == record.StageEnter:
		// Maintenance seemed to have been turned on by someone else, but the cause was this run's own late action.
		if e.ledger.MaintenanceIs(record.MaintenanceAlreadyOn) {
			e.setMaintenance(record.MaintenanceOn)
		}
	case e.ledger.Ended() || !e.ledger.Begun():
		e.leaveOn()
	default:
		e.setMaintenance(record.MaintenanceUnsure)
	}
}
