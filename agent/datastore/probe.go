package datastore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// afterStartPause is the delay before a failed after_start is retried.
const afterStartPause = 15 * time.Second

// Probe returns the facts of the node. If the datastore answers and no action is running, Probe first completes any pending work.
func (d *Datastore) Probe(ctx context.Context) (agent.Info, error) {
	began := time.Now()
	status, err := d.server.check(ctx)
	reason := d.server.log.reason(ctx, &status)
	status.Reason, status.Explained = reason, status.Explained || reason != status.Reason
	if status.answers() {
		status = d.settle(ctx, status, began)
	}
	if status.RestartCures {
		status.PendingRestart = agent.JoinReasons(status.PendingRestart, "the server stays unhealthy until it restarts")
	}
	packages := d.packages.State(ctx)
	status.Upkeep = &record.Upkeep{Driver: d.kind.Name, NeedsRestart: status.PendingRestart, Caveats: d.caveats(ctx, &status),
		Marks: d.marks(&status), MemberID: status.MemberID, Members: neighbours(status.MemberID, status.Members), MemberCount: len(status.Members),
		UnfinishedPackages: packages.Unfinished, NeedsReboot: packages.NeedsReboot, WatchesFiles: len(d.file.WatchFiles) > 0, RestartUnknown: status.files.Unknown,
		ClusterFault: status.ClusterFault, Writes: status.Writes, OtherWork: status.OtherWork, HandOverBlocked: d.handOverBlocked(ctx, &status),
		Explained: status.Explained, Side: status.Side, RestartCures: status.RestartCures, VotingShard: status.VotingShard, GoesLate: status.GoesLate,
		Switchover: d.switchoverLimits(&status), Updates: d.updates.Latest(), StopsInPlace: status.Role == record.RolePrimary && d.stopsInPlace(&status),
		Individual: slices.DeleteFunc(slices.Clone(d.kind.Individual), func(name string) bool { return status.Attributes[name] == nil })}
	d.saveLearned()
	// Ignore a read error here, because settle() reports it.
	todo, _ := d.pending.read()
	status.Upkeep.NeedsRestart = agent.JoinReasons(status.Upkeep.NeedsRestart, todo.Runtime.reason())
	status.Upkeep.Unpredicted = todo.Unpredicted.export("")
	if todo.Stop.pending(status.StartID) {
		status.Upkeep.LeftFor = todo.Stop.RunID
	}
	status.Warnings = append(slices.Clip(status.Warnings), unreported(todo.Warnings, time.Now())...)
	if status.learning != "" {
		status.MarkUnsafe("%s", status.learning)
		if d.handsOver(&status) {
			status.Upkeep.HandOverBlocked = cmp.Or(status.Upkeep.HandOverBlocked, status.learning)
		}
	}
	// Stopping this server before a hand-over could lose data, so report the stop as unsafe.
	if status.Loss != "" && !d.stopsInPlace(&status) {
		status.MarkUnsafe("%s", status.Loss)
	}
	if len(status.OtherWork) > 0 { // see record.Node.Objection
		status.UnsafeToStop = cmp.Or(status.UnsafeToStop, status.OtherWork[0].What)
	}
	if status.hangs {
		return status.Info, rewordedError{err, status.Reason}
	}
	return status.Info, nil
}

// rewordedError is an error with another text.
type rewordedError struct {
	error
	text string
}

func (e rewordedError) Error() string { return e.text }

func (e rewordedError) Unwrap() error { return e.error }

// marks returns the values that identify the datastore. It returns nil if the "shard" option is set, because each shard of such a
// cluster is a separate datastore with different marks.
func (d *Datastore) marks(status *serverStatus) []string {
	if d.file.Options["shard"] != "" {
		return nil
	}
	return status.Marks
}

// settle completes as much pending work as it can. The returned status is not HEALTHY while any work remains. The argument "began"
// is the time at which the status check started.
func (d *Datastore) settle(ctx context.Context, status serverStatus, began time.Time) serverStatus {
	if d.acting.TryLock() {
		defer d.acting.Unlock()
		d.recheckUnpredicted(ctx, &status)
		switch todo, err := d.pending.read(); {
		case err != nil:
			status.Degrade(wire.StatusUnhealthy, "%s", err)
		case todo.Stop.pending(status.StartID) && todo.Stop.Held:
			status.Degrade(wire.StatusUnhealthy, "it has left service for a hold")
		case todo.Stop.pending(status.StartID):
			status.Degrade(wire.StatusUnhealthy, "a restart or reboot has been ordered, and has not happened yet")
		case todo.Finish:
			if err := d.finish(ctx); err != nil {
				status.Degrade(wire.StatusUnhealthy, "%s", err)
			} else {
				status, _ = d.server.check(ctx) // if the check fails, the status is UNKNOWN
			}
		default:
			d.tend(ctx, &status)
		}
	}
	if todo, _ := d.pending.read(); todo.AfterStart && d.file.AfterStart != "" && status.rejoined() {
		last := d.failure.Load()
		if last == nil {
			status.Degrade(wire.StatusUnhealthy, "action %s (after_start) has not run yet", d.file.AfterStart)
		} else {
			status.Degrade(wire.StatusUnhealthy, "after_start is owed, and is tried again: %s", last.err)
		}
		if last == nil || began.Sub(last.at) > afterStartPause {
			status.Owed = record.ActionAfterStart
		}
	}
	return status
}

// tend lets the driver undo what another node's stop has left behind.
func (d *Datastore) tend(ctx context.Context, status *serverStatus) {
	_ = d.server.with(func(dr driver.Driver) error {
		if tender, tends := dr.(driver.Tender); tends {
			ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
			defer cancel()
			if err := tender.Tend(ctx); err != nil {
				status.MarkUnsafe("%s", err)
			}
		}
		return nil
	})
}

// finish calls the driver's Finish. If that succeeds, it clears the driver's notes, and keeps their warning. The caller must hold d.acting.
func (d *Datastore) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	if err := d.server.with(func(dr driver.Driver) error { return dr.Finish(ctx, d.pending) }); err != nil {
		return err
	}
	text := d.pending.Get(driver.NoteWarning)
	if text != "" {
		d.log.Warn(text)
	}
	return d.pending.change(func(p *pendingWork) {
		p.Finish, p.Warnings = false, withWarning(p.Warnings, text, time.Now())
		maps.DeleteFunc(p.Notes, func(key, value string) bool { return value == "" || !strings.HasPrefix(key, driver.Lasting) })
	})
}

// handsOver reports whether the server is a primary whose role is handed over before a stop.
func (d *Datastore) handsOver(status *serverStatus) bool {
	return status.Duty == driver.CanHandOver || status.Duty == driver.CannotHandOver && d.file.Replace.HandOver != ""
}

// stopsInPlace reports whether the server may be stopped in its current role. A primary that cannot hand over still counts as a
// primary while it is down or does not answer. A failover manager may have replaced it, and starting it would create a second primary.
func (d *Datastore) stopsInPlace(status *serverStatus) bool {
	return !d.handsOver(status) && (status.primaryDuty != driver.CannotHandOver || d.file.Primary != "" || d.file.Replace.HandOver != "")
}

const noHandOver = "it is a primary with replicas, and cannot hand its role over; if nothing fails over by itself, write primary: in_place " +
	"in its agent's file, or else name an action in replace.hand_over"

// caveats returns the known consequences of stopping the node, such as downtime or data loss. A run checks them before the stop.
func (d *Datastore) caveats(ctx context.Context, status *serverStatus) []record.Caveat {
	caveats := slices.Concat(d.machineCheck.caveats(ctx, status), status.Caveats)
	add := func(code, message string, actions ...string) {
		if message != "" {
			caveats = append(caveats, record.Caveat{Code: code, Message: message, Actions: actions})
		}
	}
	add(record.CodeUnsupported, status.Unsupported, append([]string{record.ActionHandOver, record.ActionPatch}, record.StopActions...)...)
	if d.file.BeforeStop+d.file.AfterStart != "" && !d.allows(record.ActionLeave) {
		add(record.CodeRisk, "a hold runs neither before_stop nor after_start; add hand_over to datastore.allow", record.ActionLeave)
	}
	downtime, offline := status.Downtime, status.Offline
	switch {
	case d.handsOver(status) && !d.allows(record.ActionHandOver):
		add(record.CodeKeepsRole, "it is the primary, and its agent may not hand the role over; add hand_over to datastore.allow", record.ActionLeave)
	case d.handsOver(status):
	case !d.stopsInPlace(status):
		add(record.CodeNoHandOver, agent.JoinReasons(status.NoSuccessor, noHandOver), record.StopActions...)
		return caveats
	case status.Duty == driver.Alone:
		downtime, offline = "", cmp.Or(agent.JoinReasons(offline, downtime), "no other member can take its place")
	case status.Duty == driver.CannotHandOver:
		downtime = cmp.Or(downtime, "it is the primary and stops in place, so nothing can be written until it is back")
	}
	if d.stopsInPlace(status) {
		add(record.CodeDataLoss, status.Loss)
	}
	if offline != "" {
		caveats = append(caveats, record.Caveat{Code: record.CodeDowntime, Message: offline, Actions: record.StopActions, Offline: true})
	}
	add(record.CodeDowntime, downtime, record.StopActions...)
	return caveats
}
