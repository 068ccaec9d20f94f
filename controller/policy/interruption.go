package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// What happens to the control plane itself: it stands still, or its store goes back in time.

// staleAfter is the shortest stall after which earlier answers are not used. With a shorter time, a store that is always slow would let none through.
const staleAfter = 8 * time.Second

func (e *Engine) onStalled(length time.Duration) {
	if e.ledger.Ended() {
		return
	}
	e.ledger.ForgiveStall(length)
	e.holder.heard = e.ledger.Now
	if length >= staleAfter {
		clear(e.stops.cleared)
		e.forgetLook()
		e.facts.renew()
	}
	for n, silence := range e.view.Silent {
		e.view.Silent[n] = choose.Silence{Reason: silence.Reason, Since: silence.Since.Add(length)}
		e.agenda.add(n)
	}
}

// restored stops a run whose records may be older than what it has done, or was told. A run that is already ending goes on to its end. A hold
// goes on too: it does nothing without its holder.
func (e *stepper) restored() {
	e.ledger.SetRestored()
	if e.ledger.Run.Outcome != "" || e.ledger.Pass.AfterOutcome() || e.ledger.Run.Hold != nil {
		return
	}
	err := &record.Error{Code: record.CodeRestored}
	e.pauseNow(err)
	if e.ledger.Run.Error == nil { // a queued run pauses as it begins
		e.ledger.SetError(err)
	}
	e.doubtMaintenance()
}

// doubtMaintenance says that the run may have entered maintenance, on any node. A resume or a retry takes it up again.
func (e *stepper) doubtMaintenance() {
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
