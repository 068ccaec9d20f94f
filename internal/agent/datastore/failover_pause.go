package datastore

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// This file keeps a primary from stopping or starting while a failover manager could replace it. See driver.Pauser.

func (d *Datastore) withPauser(do func(driver.Pauser)) {
	_ = d.server.with(func(dr driver.Driver) error {
		if pauser, pauses := dr.(driver.Pauser); pauses {
			do(pauser)
		}
		return nil
	})
}

func (d *Datastore) reportPause(status *serverStatus) {
	d.withPauser(func(p driver.Pauser) { p.ReportPause(&status.Facts) })
}

func (d *Datastore) checkPause(ctx context.Context, stop driver.StopKind) (problem *handover.Problem) {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	d.withPauser(func(p driver.Pauser) { problem = p.CheckPause(ctx, stop) })
	return problem
}

// predictPause adds to the prediction of a built-in stop in place. A passing problem is no harm, because Prepare checks again.
func (d *Datastore) predictPause(ctx context.Context, p *prediction) {
	switch problem := d.checkPause(ctx, driver.PreparedStop); {
	case problem == nil:
	case problem.Passing:
		p.AddNotChecked(problem.Cause)
		p.Undecided = append(p.Undecided, record.HarmFailover)
	default:
		p.Harms = append(p.Harms, failoverHarm(problem))
	}
}

// withUnpreparedStop returns the harms of a prediction for a stop that gets no Prepare.
func (d *Datastore) withUnpreparedStop(ctx context.Context, status *serverStatus, harms []record.Harm) []record.Harm {
	stop := driver.CommandStop
	switch todo, _ := d.pending.read(); { // after an error, no hold counts
	case !status.answers():
		stop = driver.SilentStop
	case todo.Stop.pending(status.StartID) && todo.Stop.Held:
		stop = driver.HeldStop
	}
	harms = slices.DeleteFunc(slices.Clone(harms), func(h record.Harm) bool { return h.Kind == record.HarmFailover })
	if problem := d.checkPause(ctx, stop); problem != nil {
		harms = append(harms, failoverHarm(problem))
	}
	return harms
}

func failoverHarm(problem *handover.Problem) record.Harm {
	return record.Harm{Kind: record.HarmFailover, Cause: record.AsSentence(problem.Cause), Advice: record.AsSentence(problem.Advice)}
}

// holdsDownServer reports whether the action only takes a server out of service that is down already, as the repair of a replaced primary needs.
func (a *attempt) holdsDownServer(status *serverStatus) bool {
	return a.kind == record.ActionLeave && status.Status == wire.StatusUnavailable
}

// refuseDuringFailover fails if a server that does not answer could return as a second primary.
func (d *stopPreparation) refuseDuringFailover(ctx context.Context) error {
	if d.status.answers() || d.holdsDownServer(&d.status) {
		return nil
	}
	if problem := d.checkPause(ctx, driver.SilentStop); problem != nil {
		return reason.Of(problem)
	}
	return nil
}
