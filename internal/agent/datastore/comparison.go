package datastore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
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
	// Predicted has the settings that the last start check has covered, and Version is the server's version at that time.
	Predicted driver.Settings `json:"predicted,omitempty"`
	Version   string          `json:"version,omitempty"`
	// Member is the ID with which the server has to come back, or "". See lastingID.
	Member string `json:"member,omitempty"`
	// Known has the harms of the start that were known of.
	Known foresight `json:"known,omitzero"`
	// Uncompared is the ID of the start that has followed, as long as the agent has not been able to read its settings.
	Uncompared string `json:"uncompared,omitempty"`
}

// awaiting returns a copy of the baseline that has yet to be compared with the given start, or with none if startID is empty.
func (b baseline) awaiting(startID string) *baseline {
	b.Uncompared = startID
	return &b
}

// Settings returns the server's settings, so that the control plane can compare them with those of other nodes.
func (d *Datastore) Settings(ctx context.Context) record.Settings {
	status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
	taken, err := d.snapshot(ctx, &status)
	if err != nil {
		return record.Settings{NotChecked: err.Error()}
	}
	return record.Settings{Values: taken.Settings.Export(d.kind.Individual), Options: taken.Options.Export(d.kind.Individual), NotChecked: taken.NotChecked}
}

func (d *Datastore) snapshot(ctx context.Context, status *serverStatus) (taken *driver.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	err = d.server.with(func(dr driver.Driver) error {
		reader, reads := dr.(driver.Snapshotter)
		switch {
		case !reads:
			return errors.New("the driver " + d.kind.Name + " does not read the server's settings")
		case !status.answers():
			return noAnswer(status)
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
// attempt has left the server down or unhealthy, or if the hand-over has restarted the server, as Patroni's does. The prediction is
// always the latest one that a running server has given.
func (a *attempt) saveBaseline(ctx context.Context, status *serverStatus, handOver bool) error {
	if a.args.StartCheck == "" {
		return nil
	}
	snapshot, err := a.snapshot(ctx, status)
	next := &baseline{RunID: a.call.RunID(), StartID: status.StartID, Snapshot: snapshot, HandOver: handOver, Version: status.StoreVersion}
	if err != nil {
		next.Missing = err.Error()
	}
	if !status.stranger {
		next.Member = lastingID(&status.Facts)
	}
	next.Known = a.foreseen
	next.Known.DataLoss = driver.Facts{Obstacles: a.caveats(ctx, status)}.Has(record.ObstacleDataLoss)
	return a.pending.change(func(p *pendingWork) {
		next.Predicted = p.Unpredicted.withoutRepeats(a.covered)
		switch old := p.Baseline; {
		case old == nil || old.RunID != next.RunID:
			p.Baseline = next
		case !status.answers():
		case old.StartID == next.StartID, !old.HandOver && (status.Status == wire.StatusHealthy || old.Snapshot == nil):
			next.Known.Shown, next.Known.ShownBy = old.Known.Shown, old.Known.ShownBy
			p.Baseline = next
		default:
			p.Baseline = new(*old)
			p.Baseline.Predicted, p.Baseline.Known = next.Predicted, old.Known.with(next.Known)
			p.Baseline.Member = cmp.Or(next.Member, old.Member) // a person may have added the server again before this retry
		}
	})
}

// checkStart compares the restarted server with its baseline, and attaches the result to the action. It fails if the server has
// come back with a harm that nobody has accepted. It is an action of its own after a reboot, because the agent does not survive the reboot action.
func (a *attempt) checkStart(ctx context.Context) error {
	if a.args.StartCheck == "" {
		return nil
	}
	report, err := a.compare(ctx)
	if err != nil {
		return err
	}
	a.addOtherMember(ctx, report)
	if err := a.failUnaccepted(report); err != nil {
		return err
	}
	a.compared = report
	a.call.SetStartReport(report)
	for _, harm := range report.Harms {
		a.call.Warn(harm.Cause)
	}
	if len(report.Unpredicted) > 0 {
		a.call.Warn(unpredictedWarning(report.Unpredicted))
	}
	if len(report.Unchanged) > 0 {
		a.call.Warn("the restart has not made the announced change of " + machine.Some(report.Unchanged))
	}
	return nil
}

// startedBadly attaches a report to the action, and returns the error for its first harm.
func (a *attempt) startedBadly(report *record.StartReport) error {
	a.call.SetStartReport(report)
	return &agent.CodedError{Code: record.CodeStartedBadly, Message: report.Harms[0].Cause}
}

// How long the agent retries the snapshot of a restarted server. Tests shorten these times.
var (
	snapshotRetries = 10 * time.Second // if the server answers
	loginRetries    = 30 * time.Second // if the server rejects the driver, as some servers do while they start
)

func (a *attempt) compare(ctx context.Context) (*record.StartReport, error) {
	todo, err := a.pending.read()
	if err != nil {
		return nil, err
	}
	before := todo.Baseline
	if before == nil || before.RunID != a.call.RunID() {
		before = &baseline{Missing: "the agent has no record of the settings before the stop"}
	}
	if before.Snapshot == nil && a.kind == record.ActionCheckStart { // a server that was down before the reboot may be meant to stay down
		return &record.StartReport{NotChecked: before.Missing}, nil
	}
	status, after, missing, err := a.awaitSnapshot(ctx, before.Snapshot != nil)
	if after == nil && len(before.Predicted) > 0 && status.last.startID != before.StartID {
		err = cmp.Or(err, a.pending.change(func(p *pendingWork) { p.Baseline = before.awaiting(status.last.startID) }))
	}
	switch {
	case err != nil:
		return nil, err
	case before.Snapshot == nil || after == nil:
		return &record.StartReport{NotChecked: cmp.Or(before.Missing, missing)}, nil
	}
	report := a.review(before.Snapshot, after)
	report.Unchanged = a.unchanged(before, after.Settings)
	report.Unpredicted, err = a.noteUnpredicted(ctx, before, &status, after)
	explainHarms(report.Harms, report.Unpredicted)
	return report, err
}

// unchanged names the settings that have kept their old values, although the run has announced a change. The prediction before the stop
// does not show that, because it reads the files as they are by then. The run does not know a hidden value, so for such a setting the
// value before the stop counts as the old one.
func (a *attempt) unchanged(before *baseline, after driver.Settings) (names []string) {
	for _, c := range a.args.Announced {
		old := driver.Public(c.Before)
		if c.Hidden {
			old = before.Snapshot.Settings[c.Name]
		}
		_, covered := before.Predicted[c.Name]
		byRole := !covered && slices.Contains(a.Datastore.kind.Individual, c.Name)
		if now, known := after[c.Name]; known && now.Equal(old) && !byRole {
			names = append(names, c.Name)
		}
	}
	return names
}

// awaitSnapshot waits until the restarted server has loaded its data, and returns its status, and a snapshot or the reason why there
// is none. It retries a failed snapshot only if the snapshot is needed.
func (a *attempt) awaitSnapshot(ctx context.Context, needed bool) (last serverStatus, taken *driver.Snapshot, missing string, err error) {
	startingAt := time.Now() // when the server was last seen starting
	silentAt := startingAt   // when the server was last seen starting or rejecting the driver
	_, err = a.awaitServer(ctx, func(status *serverStatus) (*reason.Reason, error) {
		last = *status
		// Finish may restore settings. Status checks cannot call it during an action, but they report its error later.
		if todo, _ := a.pending.read(); todo.Finish && status.answers() && !todo.Stop.pending(status.StartID) {
			_ = a.finish(ctx)
		}
		var unread error
		taken, unread = a.snapshot(ctx, status)
		if unread == nil {
			return nil, nil
		}
		why := reason.Of(unread)
		if !status.answers() {
			why = reason.Join([]error{why, status.WhyStatus()}, "; ")
		}
		missing = why.Error()
		switch now := time.Now(); {
		case status.rejectsDriver():
			silentAt = now
			if now.Sub(startingAt) > loginRetries {
				return nil, nil
			}
		case !status.answers() || errors.Is(unread, driver.ErrLoading):
			startingAt, silentAt = now, now
		case !needed || now.Sub(silentAt) > snapshotRetries:
			return nil, nil
		}
		return why, nil
	})
	return last, taken, missing, err
}

// rejectsDriver reports whether the server cannot be queried for a reason that waiting is unlikely to fix, such as a refused login. A
// starting server may hang instead, and a proxy in front of it drops connections.
func (s *serverStatus) rejectsDriver() bool {
	dropped := []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.ECONNREFUSED, syscall.EPIPE}
	return s.Status == wire.StatusUnknown && !s.hangs && !slices.ContainsFunc(dropped, func(err error) bool { return errors.Is(s.err, err) })
}

// absent reports whether nothing listens at the server's address, or only something that drops connections, such as a proxy.
func (s *serverStatus) absent() bool {
	return s.Status == wire.StatusUnavailable || s.Status == wire.StatusUnknown && !s.hangs && !s.rejectsDriver()
}

func (a *attempt) review(before, after *driver.Snapshot) *record.StartReport {
	report := &record.StartReport{Changes: after.ChangesSince(before), NotChecked: cmp.Or(after.NotChecked, before.NotChecked)}
	_ = a.server.with(func(d driver.Driver) error {
		if reviewer, reviews := d.(driver.Snapshotter); reviews {
			report.Harms = reviewer.Review(*before, *after)
		}
		return nil
	})
	return report
}

// reportHeldStart attaches the changed settings to the last action of a hold, if the holder has restarted the server. It never
// waits or fails, because the hold's health check decides whether the node is back.
func (a *attempt) reportHeldStart(ctx context.Context) {
	todo, _ := a.pending.read() // after an error, there is no baseline
	before := todo.Baseline
	if before == nil || before.RunID != a.call.RunID() || before.Snapshot == nil {
		return
	}
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	if status.StartID == before.StartID {
		return
	}
	after, err := a.snapshot(ctx, &status)
	if err != nil {
		a.call.SetStartReport(&record.StartReport{NotChecked: err.Error()})
		return
	}
	report := a.review(before.Snapshot, after)
	a.call.SetStartReport(report)
	for _, harm := range report.Harms {
		a.call.Warn(harm.Cause)
	}
}
