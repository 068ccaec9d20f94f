package datastore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// No answer is no permission: if a check that has worked on this node times out, the stop waits for it. A check that has never worked here
// refuses nothing, because no waiting would help.

// workingChecks says which checks have given a result.
type workingChecks struct {
	Driver  bool `json:"driver,omitempty"`  // the driver's prediction
	Machine bool `json:"machine,omitempty"` // the needs of the next start
}

// noteWorkingChecks remembers which checks a prediction has completed.
func (d *Datastore) noteWorkingChecks(p *prediction) {
	if p.byDriver && p.err == nil && !p.timedOut {
		d.driverChecks.Store(true)
	}
	if !p.machine.Unfinished {
		d.machineChecks.Store(true)
	}
}

// workingChecks returns the checks that have worked for this agent or an earlier one, and saves them for the next. After an error, the
// next call tries again. Only the agent that owns the data directory may call it.
func (d *Datastore) workingChecks() workingChecks {
	todo, _ := d.pending.read()
	now := workingChecks{todo.Checks.Driver || d.driverChecks.Load(), todo.Checks.Machine || d.machineChecks.Load()}
	if now != todo.Checks {
		_ = d.pending.change(func(p *pendingWork) { p.Checks = now })
	}
	return now
}

// slowCheckWait is how long a stop repeats a check that times out. Tests shorten it.
var slowCheckWait = time.Minute

// awaitPrediction predicts the next start for a stop. If a check that has worked before keeps timing out, the result has the harms that
// were known last, and record.HarmUnchecked.
func (a *attempt) awaitPrediction(ctx context.Context, status *serverStatus) *prediction {
	worked := a.workingChecks()
	for began, said := time.Now(), false; ; said = true {
		p := a.predictWithCertificates(ctx, status, a.handsOver(status), a.args.Unpredicted)
		if overdue := p.timedOut && worked.Driver || p.machine.Unfinished && worked.Machine; !overdue || a.args.StartCheck == record.WarnOnly {
			return p
		}
		if !said {
			defer a.progress.say("the check of the next start has timed out, and the agent is trying again")()
		}
		if time.Since(began) < slowCheckWait && retry.Sleep(ctx, pollInterval) {
			continue
		}
		if known, _ := a.predictions.report(status); known != nil {
			p.Harms = append(p.Harms, slices.DeleteFunc(known.Harms, func(h record.Harm) bool { return slices.Contains(p.Harms, h) })...)
		}
		p.Harms = append(p.Harms, record.Harm{Kind: record.HarmUnchecked,
			Cause:  fmt.Sprintf("The check of its next start has worked before, but has now timed out for %s.", slowCheckWait),
			Advice: "Find out why the server or its files are slow, or raise datastore.timeout."})
		return p
	}
}
