package datastore

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A user's command, or a holder, may stop the server without a built-in action. Such a stop gets the same prediction and the same
// baseline, but no hand-over and none of the work around a stop.

// CheckStop returns an error if a user's command must not stop the server now. See agent.Config.CheckStop.
func (d *Datastore) CheckStop(ctx context.Context, call *agent.Call, check record.StartCheck) error {
	d.acting.Lock()
	defer d.acting.Unlock()
	a := &attempt{Datastore: d, call: call}
	a.args.StartCheck = check
	defer a.progress.publish(ctx, call.WaitFor)()
	return a.checkOwnStop(ctx)
}

func (a *attempt) checkOwnStop(ctx context.Context) error {
	a.inPlace, a.unprepared = true, true
	if err := a.awaitOpenMove(ctx, true); err != nil {
		return err
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	if err := a.refuseBadStart(ctx, &status); err != nil {
		return err
	}
	if err := a.saveBaseline(ctx, &status, false); err != nil {
		return err
	}
	status, _ = a.server.check(ctx)
	a.saveHistory()
	return a.postponeIfCrashed(&status)
}

// stopDelay is how long after the end of a user's command the server may still begin to stop. Tests shorten it.
var stopDelay = 5 * time.Second

// checkOwnStart is the action check_start. A user's command may return before the server stops, or may not restart it at all.
func (a *attempt) checkOwnStart(ctx context.Context) error {
	todo, err := a.pending.read()
	if before := todo.Baseline; err == nil && before != nil && before.RunID == a.call.RunID() && before.StartID != "" {
		began := time.Now()
		status, err := a.await(ctx, func(status *serverStatus) (*reason.Reason, error) {
			if status.StartID != before.StartID || time.Since(began) > stopDelay {
				return nil, nil
			}
			return reason.Text("the server has not stopped yet"), nil
		})
		if err != nil {
			return err
		}
		if status.StartID == before.StartID {
			a.call.Say("the server has not restarted, so there is nothing to compare")
			return nil
		}
	}
	return a.checkStart(ctx)
}
