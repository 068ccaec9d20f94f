package datastore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// This file predicts what a restart will do to the server, and checks afterwards what it did. An action makes these checks only if
// its run passes the argument start_check. An older control plane passes no such argument, and could not override a refusal.

// Predict reports what a restart would do to the server now.
func (d *Datastore) Predict(ctx context.Context) *record.StartReport {
	status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
	return d.predict(ctx, &status, d.handsOver(&status))
}

func (d *Datastore) predict(ctx context.Context, status *serverStatus, handsOver bool) *record.StartReport {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	var report record.StartReport
	err := d.server.with(func(dr driver.Driver) (err error) {
		predictor, predicts := dr.(driver.Predictor)
		switch {
		case !status.answers():
			return errNoAnswer
		case !predicts && len(d.file.WatchFiles) > 0:
			report.NotChecked = status.files.Unknown
			return nil
		case !predicts:
			return errors.New("the driver " + d.kind.Name + " does not read the server's files; list them in datastore.watch_files")
		}
		report, err = predictor.Predict(ctx, driver.Restart{Facts: status.Facts, HandsOver: handsOver, Notes: d.pending})
		return err
	})
	if err != nil {
		report = record.StartReport{NotChecked: err.Error()}
	}
	for _, pattern := range status.files.Changed {
		// Name a file only if no changed setting explains its change.
		if !slices.ContainsFunc(report.Changes, func(c record.SettingChange) bool { return c.File == pattern }) {
			report.Changes = append(report.Changes, record.SettingChange{Name: pattern, Hidden: true})
		}
	}
	return report.Storable()
}

var errNoAnswer = errors.New("the server does not answer")

// refuseBadStart returns an error if the server would not come back well from a restart.
func (w *work) refuseBadStart(ctx context.Context, status *serverStatus, ignored ...record.HarmKind) error {
	if w.args.StartCheck == "" || w.args.StartCheck == record.WarnOnly {
		return nil
	}
	harms := w.predict(ctx, status, w.handsOver(status)).Harms
	harms = slices.DeleteFunc(harms, func(h record.Harm) bool { return slices.Contains(ignored, h.Kind) })
	return cmp.Or(ctx.Err(), w.failFor(record.CodeBadStart, &record.StartReport{Harms: harms}))
}

// checkBeforeStop makes the last start check, saves the baseline, and returns the current status. A member that has just died can
// delay the check by seconds, so the given status may be outdated afterwards.
func (w *work) checkBeforeStop(ctx context.Context, status serverStatus) (serverStatus, error) {
	began := time.Now()
	err := w.refuseBadStart(ctx, &status)
	if err == nil {
		err = w.saveBaseline(ctx, &status, false)
	}
	if err != nil || !status.answers() || time.Since(began) < wire.MaxFactAge {
		return status, err
	}
	return w.awaitSafe(ctx, status.UnsafeToStop != "")
}

// failFor returns an error for the first harm that blocks the run, or nil. It moves that harm to the front of the report, and
// attaches the report to the action.
func (w *work) failFor(code string, report *record.StartReport) error {
	at := slices.IndexFunc(report.Harms, w.args.StartCheck.Refuses)
	if at < 0 {
		return nil
	}
	report.Harms[0], report.Harms[at] = report.Harms[at], report.Harms[0]
	w.call.SetStartReport(report)
	return &agent.CodedError{Code: code, Message: report.Harms[0].Cause}
}

// decideInPlace applies the argument in_place. The argument counts only if the restart lowers a limit that replicas have to match.
// Any other primary hands over as usual, because a restart in place could make its datastore fail over and lose writes.
func (w *work) decideInPlace(ctx context.Context, status *serverStatus) {
	w.inPlace = w.args.InPlace && w.Datastore.handsOver(status) && w.predict(ctx, status, false).LowersLimit()
}

func (w *work) handsOver(status *serverStatus) bool {
	return !w.inPlace && w.Datastore.handsOver(status)
}

func (w *work) stopsInPlace(status *serverStatus) bool {
	return w.inPlace || w.Datastore.stopsInPlace(status)
}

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
