package datastore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// baseline is the state of the server before a run stopped it.
type baseline struct {
	RunID    string           `json:"run_id"`
	StartID  string           `json:"start_id,omitempty"`
	Snapshot *driver.Snapshot `json:"snapshot,omitempty"`
	Missing  string           `json:"missing,omitempty"` // why Snapshot is nil
	// HandOver is true if the baseline was saved before a hand-over.
	HandOver bool `json:"hand_over,omitempty"`
}

func (w *work) snapshot(ctx context.Context, status *serverStatus) (taken *driver.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, w.file.Timeout)
	defer cancel()
	err = w.server.with(func(d driver.Driver) error {
		reader, reads := d.(driver.Snapshotter)
		switch {
		case !reads:
			return errors.New("the driver " + w.Datastore.kind.Name + " does not read the server's settings")
		case !status.answers():
			return errNoAnswer
		}
		snapshot, err := reader.Snapshot(ctx)
		if err == nil {
			taken = &snapshot
		}
		return err
	})
	return taken, err
}

// saveBaseline saves the server's state just before a hand-over or a stop. An earlier baseline of this run remains if an earlier
// attempt has left the server down, or if the hand-over has restarted the server, as Patroni's does.
func (w *work) saveBaseline(ctx context.Context, status *serverStatus, handOver bool) error {
	if w.args.StartCheck == "" {
		return nil
	}
	snapshot, err := w.snapshot(ctx, status)
	next := &baseline{RunID: w.call.RunID(), StartID: status.StartID, Snapshot: snapshot, HandOver: handOver}
	if err != nil {
		next.Missing = err.Error()
	}
	return w.pending.change(func(p *pendingWork) {
		if old := p.Baseline; old == nil || old.RunID != next.RunID || status.answers() && (!old.HandOver || old.StartID == next.StartID) {
			p.Baseline = next
		}
	})
}

// checkStart compares the restarted server with its baseline, and attaches the result to the action. It fails if the server has
// come back with a harm. It is an action of its own after a reboot, because the agent does not survive the reboot action.
func (w *work) checkStart(ctx context.Context) error {
	if w.args.StartCheck == "" {
		return nil
	}
	report, err := w.compare(ctx)
	if err != nil {
		return err
	}
	w.call.SetStartReport(report)
	if err := w.failFor(record.CodeStartedBadly, report); err != nil {
		return err
	}
	for _, harm := range report.Harms {
		w.call.Warn(harm.Cause)
	}
	return nil
}

// snapshotRetries is how long the agent retries a snapshot of a restarted server that answers. Tests shorten it.
var snapshotRetries = 10 * time.Second

func (w *work) compare(ctx context.Context) (*record.StartReport, error) {
	todo, err := w.pending.read()
	before := todo.Baseline
	switch {
	case err != nil:
		return nil, err
	case before == nil || before.RunID != w.call.RunID():
		return &record.StartReport{NotChecked: "the agent has no record of the settings before the stop"}, nil
	case before.Snapshot == nil:
		return &record.StartReport{NotChecked: before.Missing}, nil
	}
	var after *driver.Snapshot
	var unread error
	giveUp := time.Now().Add(snapshotRetries)
	_, err = w.await(ctx, func(status *serverStatus) (string, error) {
		// Finish may restore settings. Status checks cannot call it during an action, but they report its error later.
		if todo, _ := w.pending.read(); todo.Finish && status.answers() && !todo.Stop.pending(status.StartID) {
			_ = w.finish(ctx)
		}
		after, unread = w.snapshot(ctx, status)
		if !status.answers() || errors.Is(unread, driver.ErrLoading) {
			giveUp = time.Now().Add(snapshotRetries)
		} else if unread == nil || time.Now().After(giveUp) {
			return "", nil
		}
		if status.Status == wire.StatusUnavailable {
			return agent.JoinReasons(unread.Error(), status.Reason), w.unitFailure(ctx)
		}
		return unread.Error(), nil
	})
	switch {
	case err != nil:
		return nil, err
	case unread != nil:
		return &record.StartReport{NotChecked: unread.Error()}, nil
	}
	return w.review(before.Snapshot, after), nil
}

func (w *work) review(before, after *driver.Snapshot) *record.StartReport {
	report := &record.StartReport{Changes: after.ChangesSince(before), NotChecked: cmp.Or(after.NotChecked, before.NotChecked)}
	_ = w.server.with(func(d driver.Driver) error {
		if reviewer, reviews := d.(driver.Reviewer); reviews {
			report.Harms = reviewer.Review(*before, *after)
		}
		return nil
	})
	return report
}

// reportHeldStart attaches the changed settings to the last action of a hold, if the holder has restarted the server. It never
// waits or fails, because the hold's health check decides whether the node is back.
func (w *work) reportHeldStart(ctx context.Context) {
	todo, _ := w.pending.read() // after an error, there is no baseline
	before := todo.Baseline
	if before == nil || before.RunID != w.call.RunID() || before.Snapshot == nil {
		return
	}
	status, _ := w.server.check(ctx) // if the check fails, the status is UNKNOWN
	if status.StartID == before.StartID {
		return
	}
	after, err := w.snapshot(ctx, &status)
	if err != nil {
		w.call.SetStartReport(&record.StartReport{NotChecked: err.Error()})
		return
	}
	report := w.review(before.Snapshot, after)
	w.call.SetStartReport(report)
	for _, harm := range report.Harms {
		w.call.Warn(harm.Cause)
	}
}
