package datastore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// afterStartPause is the delay before a failed after_start is retried.
const afterStartPause = 15 * time.Second

// Probe returns the facts of the node. If the datastore answers and no action is running, Probe first completes any pending work.
func (d *Datastore) Probe(ctx context.Context) (agent.Info, error) {
	began, move := time.Now(), d.handOverState()
	d.startStopped(ctx)
	status, err := d.server.check(ctx)
	failedStart := d.followStart(ctx, &status)
	d.server.explain(ctx, &status)
	if status.answers() {
		status = d.completePending(ctx, status, began)
	}
	d.mend(ctx, &status)
	d.addOpenMove(&status, move)
	d.reportPause(&status)
	if status.RestartCures {
		status.NeedsRestart = agent.JoinReasons(status.NeedsRestart, "the server stays unhealthy until it restarts")
	}
	info := status.Info
	info.Upkeep = d.upkeep(ctx, &status)
	obstacles, blocked := d.obstacles(ctx, &status), d.handOverBlocked(ctx, &status)
	if blocked == nil && d.handsOver(&status) {
		blocked = status.Why(warmingUp)
	}
	if !blocked.Empty() {
		obstacles = append(obstacles, driver.Obstacle(record.ObstacleUnsafe, blocked, record.ActionHandOver))
	}
	d.saveHistory()
	// Ignore a read error here, because completePending() reports it.
	todo, _ := d.pending.read()
	info.Upkeep.NeedsRestart = agent.JoinReasons(info.Upkeep.NeedsRestart, todo.Runtime.reason())
	info.Upkeep.FailedStart, info.Upkeep.LeftBehind = failedStart, d.leftBehind(&todo)
	info.Upkeep.Unpredicted = todo.Unpredicted.export("")
	if todo.Stop.pending(status.StartID) {
		info.Upkeep.LeftFor = todo.Stop.RunID
	}
	info.SetReasons(append(status.reasons(obstacles), unreported(todo.Warnings, time.Now())...))
	select {
	case d.probed <- struct{}{}:
	default:
	}
	if status.hangs {
		return info, rewordedError{err, status.WhyStatus()}
	}
	return info, nil
}

// upkeep completes the driver's report with what the agent knows of its file and the machine.
func (d *Datastore) upkeep(ctx context.Context, status *serverStatus) *record.Upkeep {
	u, packages := status.Reported, d.packages.State(ctx)
	u.Driver, u.Elects, u.Marks = d.kind.Name, d.kind.Elects || status.history.Elects, d.marks(status)
	u.Members, u.MemberCount = nearMembers(status.MemberID, status.Members), len(status.Members)
	u.UnfinishedPackages, u.NeedsReboot, u.Updates = packages.Unfinished, packages.NeedsReboot, d.updates.Latest()
	u.WatchesFiles, u.RestartUnknown = len(d.file.WatchFiles) > 0, status.files.Unknown
	d.checkEdits(ctx, status).report(&u)
	u.Switchover, u.StopsInPlace = d.switchoverLimits(status), status.Role == record.RolePrimary && d.stopsInPlace(status)
	// A server that only rejects the driver still serves its clients, so its restart makes no second primary. A failed probe does not show that.
	serves := status.answers() || status.rejectsDriver() && d.server.probe == nil
	u.ReturnsAsPrimary = !serves && status.primaryMode == driver.CannotHandOver && !d.fenced()
	u.Forwarding = u.Forwarding || d.member != nil
	u.Individual = slices.DeleteFunc(slices.Clone(d.kind.Individual), func(name string) bool { return status.Attributes[name] == nil })
	u.NextStart, u.Certificates = d.predictions.report(status)
	return &u
}

// rewordedError is an error with the text and the parts of a reason.
type rewordedError struct {
	original error
	why      *reason.Reason
}

func (e rewordedError) Error() string { return e.why.Error() }

func (e rewordedError) Is(target error) bool { return errors.Is(e.original, target) }

func (e rewordedError) Unwrap() error { return e.why }

// marks returns the values that identify the datastore. It returns nil if the "shard" option is set, because each shard of such a
// cluster is a separate datastore with different marks.
func (d *Datastore) marks(status *serverStatus) []string {
	if d.file.Options["shard"] != "" {
		return nil
	}
	return status.Marks
}

// completePending completes as much pending work as it can. The returned status is not HEALTHY while any work remains. The argument "began"
// is the time at which the status check started.
func (d *Datastore) completePending(ctx context.Context, status serverStatus, began time.Time) serverStatus {
	if d.acting.TryLock() {
		defer d.acting.Unlock()
		d.recheckUnpredicted(ctx, &status)
		switch todo, err := d.pending.read(); {
		case err != nil:
			status.Degrade(wire.StatusUnhealthy, reason.From(record.ReasonUnfinished, err))
		case todo.Stop.pending(status.StartID) && todo.Stop.Held:
			status.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonHeld, "the node is out of service because of a hold"))
		case todo.Stop.pending(status.StartID):
			status.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonStopOrdered, "a restart or reboot has been ordered, and has not happened yet"))
		case todo.Finish:
			if err := d.finish(ctx); err != nil {
				status.Degrade(wire.StatusUnhealthy, reason.From(record.ReasonUnfinished, err))
			} else {
				status, _ = d.server.check(ctx) // if the check fails, the status is UNKNOWN
			}
		default:
			d.cleanUp(ctx, &status)
		}
	}
	if todo, _ := d.pending.read(); todo.AfterStart && d.file.AfterStart != "" && status.rejoined() {
		last := d.failure.Load()
		if last == nil {
			status.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonUnfinished, "action %s (after_start) has not run yet", d.file.AfterStart).On("after_start"))
		} else {
			status.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonAfterStartFailed, "the after_start action has failed, and will be retried: %s", last.err))
		}
		if last == nil || began.Sub(last.at) > afterStartPause {
			status.Owed = record.ActionAfterStart
		}
	}
	return status
}

// cleanUp lets the driver undo what another node's stop has left behind.
func (d *Datastore) cleanUp(ctx context.Context, status *serverStatus) {
	_ = d.server.with(func(dr driver.Driver) error {
		if cleaner, cleans := dr.(driver.Cleaner); cleans {
			ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
			defer cancel()
			if err := cleaner.CleanUp(ctx); err != nil {
				status.Mark(driver.Unsafe, reason.From(record.ReasonUnfinished, err))
			}
		}
		return nil
	})
}

// mend lets the driver repair the server's files. While Finish is pending, the driver's warning stays in the notes for that call.
func (d *Datastore) mend(ctx context.Context, status *serverStatus) {
	if len(d.file.Allow) == 0 || !status.answers() && status.Status != wire.StatusUnavailable || !d.acting.TryLock() {
		return
	}
	defer d.acting.Unlock()
	err := d.server.with(func(dr driver.Driver) error {
		mender, mends := dr.(driver.Mender)
		if !mends {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
		defer cancel()
		return mender.Mend(ctx, d.pending)
	})
	if todo, _ := d.pending.read(); !todo.Finish && todo.Notes[driver.NoteWarning] != "" {
		w := d.notedWarning()
		err = errors.Join(err, d.pending.change(func(p *pendingWork) {
			p.Warnings = withWarning(p.Warnings, w)
			p.clearNotes()
		}))
	}
	if err != nil && status.answers() { // nothing may keep a server that is down from being started
		status.Mark(driver.Unsafe, reason.From(record.ReasonUnfinished, err))
	}
}

// finish calls the driver's Finish. If that succeeds, it clears the driver's notes, and keeps their warning. The caller must hold d.acting.
func (d *Datastore) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	if err := d.server.with(func(dr driver.Driver) error { return dr.Finish(ctx, d.pending) }); err != nil {
		return err
	}
	w := d.notedWarning()
	return d.pending.change(func(p *pendingWork) {
		w.RunID = p.FinishFor
		p.Finish, p.Warnings = false, withWarning(p.Warnings, w)
		p.clearNotes()
	})
}

// notedWarning logs and returns what driver.Warn has noted. The text may be empty.
func (d *Datastore) notedWarning() warning {
	text := d.pending.Get(driver.NoteWarning)
	lines := func(key string) []string {
		return strings.FieldsFunc(d.pending.Get(key), func(r rune) bool { return r == '\n' })
	}
	if text != "" {
		d.log.Warn(text)
	}
	return warning{Text: text, savedParts: savedParts{Advice: lines(driver.NoteAdvice), Members: lines(driver.NoteMembers)}, At: time.Now()}
}

func (p *pendingWork) clearNotes() {
	maps.DeleteFunc(p.Notes, func(key, value string) bool { return value == "" || !strings.HasPrefix(key, driver.PersistentPrefix) })
}

// handsOver reports whether the server is a primary whose role is handed over before a stop.
func (d *Datastore) handsOver(status *serverStatus) bool {
	return status.HandOverMode == driver.CanHandOver || status.HandOverMode == driver.CannotHandOver && d.file.Replace.HandOver != "" || d.movesItself(status)
}

// stopsInPlace reports whether the server may be stopped in its current role. A primary that cannot hand over still counts as a
// primary while it is down or does not answer. A failover manager may have replaced it, and starting it would create a second primary.
func (d *Datastore) stopsInPlace(status *serverStatus) bool {
	return !d.handsOver(status) && (status.primaryMode != driver.CannotHandOver || len(d.file.Primary) > 0 || d.file.Replace.HandOver != "")
}

// mayStopInPlace reports whether the agent's file lets a primary that serves clients stop in its role.
func (d *Datastore) mayStopInPlace() bool {
	return d.file.Primary.Has(config.PrimaryInPlace) || d.file.Primary.Has(config.PrimaryElected)
}
