package datastore

import (
	"cmp"
	"context"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// afterStartPause is how long after a failure after_start is tried again.
const afterStartPause = 15 * time.Second

// stopActions are the built-in actions that stop the datastore.
var stopActions = []string{record.ActionRestart, record.ActionUpgrade, record.ActionReboot, record.ActionLeave}

// Probe returns the facts of the node. If the datastore answers and no action is at work, it first does what is still owed.
func (d *Datastore) Probe(ctx context.Context) (agent.Info, error) {
	began := time.Now()
	seen, err := d.server.look(ctx)
	if seen.answers() {
		seen = d.settle(ctx, seen, began)
	}
	seen.Upkeep = &record.Upkeep{Driver: d.kind.Name, NeedsRestart: seen.PendingRestart, Caveats: d.caveats(ctx, &seen),
		Marks: d.marks(&seen), MemberID: seen.MemberID, Members: neighbours(seen.MemberID, seen.Members), MemberCount: len(seen.Members),
		UnfinishedPackages: d.dpkg.Unfinished(ctx)}
	if owes, _ := d.debts.read(); owes.Stop.pending(seen.StartID) { // settle reports the error
		seen.Upkeep.LeftFor = owes.Stop.RunID
	}
	if seen.Loss != "" && !d.stopsInPlace(&seen) { // a hand-over cures it, whoever makes that
		seen.MarkUnsafe("%s", seen.Loss)
	}
	if seen.hangs {
		return seen.Info, err
	}
	return seen.Info, nil
}

// marks returns what identifies the datastore. With the option shard there is none: the cluster has a datastore for each shard.
func (d *Datastore) marks(seen *sight) []string {
	if d.file.Options["shard"] != "" {
		return nil
	}
	return seen.Marks
}

// settle pays what it can of the debts, and returns a sight that is not HEALTHY while any is left. Began is when the look of seen began.
func (d *Datastore) settle(ctx context.Context, seen sight, began time.Time) sight {
	if d.acting.TryLock() {
		defer d.acting.Unlock()
		switch owes, err := d.debts.read(); {
		case err != nil:
			seen.Degrade(wire.StatusUnhealthy, "%s", err)
		case owes.Stop.pending(seen.StartID) && owes.Stop.Held:
			seen.Degrade(wire.StatusUnhealthy, "it has left service for a hold")
		case owes.Stop.pending(seen.StartID):
			seen.Degrade(wire.StatusUnhealthy, "a restart or reboot has been ordered, and has not happened yet")
		case owes.Finish:
			if err := d.finishNotes(ctx, func(text string) { d.log.Warn(text) }); err != nil {
				seen.Degrade(wire.StatusUnhealthy, "%s", err)
			} else {
				seen, _ = d.server.look(ctx) // the sight has the error
			}
		}
	}
	if owes, _ := d.debts.read(); owes.AfterStart && d.file.AfterStart != "" && seen.Status == wire.StatusHealthy {
		last := d.failure.Load()
		if last == nil {
			seen.Degrade(wire.StatusUnhealthy, "action %s (after_start) has not run yet", d.file.AfterStart)
		} else {
			seen.Degrade(wire.StatusUnhealthy, "after_start is owed, and is tried again: %s", last.err)
		}
		if last == nil || began.Sub(last.at) > afterStartPause {
			seen.Owed = record.ActionAfterStart
		}
	}
	return seen
}

// finish is finishNotes within an action, which gets the driver's warning.
func (w *work) finish(ctx context.Context) error { return w.finishNotes(ctx, w.call.Warn) }

// finishNotes lets the driver complete or undo what it has noted. The caller holds acting.
func (d *Datastore) finishNotes(ctx context.Context, warn func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	if err := d.server.with(func(dr driver.Driver) error { return dr.Finish(ctx, d.debts) }); err != nil {
		return err
	}
	if text := d.debts.Get(driver.NoteWarning); text != "" {
		warn(text)
	}
	return d.debts.change(func(o *owed) { o.Finish, o.Notes = false, nil })
}

// handsOver reports whether the server is a primary whose role is handed over before a stop.
func (d *Datastore) handsOver(seen *sight) bool {
	return seen.Duty == driver.CanHandOver || seen.Duty == driver.CannotHandOver && d.file.Replace.HandOver != ""
}

// stopsInPlace reports whether the server may be stopped with the role that it has. A primary without a hand-over stays one while it is down or
// silent: a failover manager may have replaced it, and its start would make two.
func (d *Datastore) stopsInPlace(seen *sight) bool {
	return !d.handsOver(seen) && (seen.ledAs != driver.CannotHandOver || d.file.Primary != "" || d.file.Replace.HandOver != "")
}

const noHandOver = "it is a primary with replicas, and cannot hand its role over; if nothing fails over by itself, write primary: in_place " +
	"in its agent's file, or else name an action in replace.hand_over"

// caveats returns what a run has to know before it stops the node.
func (d *Datastore) caveats(ctx context.Context, seen *sight) []record.Caveat {
	caveats := d.setting.caveats(ctx, seen)
	add := func(code, message string, actions ...string) {
		if message != "" {
			caveats = append(caveats, record.Caveat{Code: code, Message: message, Actions: actions})
		}
	}
	add(record.CodeUnsupported, seen.Unsupported, append([]string{record.ActionHandOver, record.ActionPatch}, stopActions...)...)
	downtime := seen.Downtime
	switch {
	case d.handsOver(seen) && !d.allows(record.ActionHandOver):
		add(record.CodeKeepsRole, "it is the primary, and its agent may not hand the role over; add hand_over to datastore.allow", record.ActionLeave)
	case d.handsOver(seen):
	case !d.stopsInPlace(seen):
		add(record.CodeNoHandOver, noHandOver, stopActions...)
		return caveats
	case seen.Duty == driver.Alone:
		downtime = cmp.Or(downtime, "no other member can take its place")
	case seen.Duty == driver.CannotHandOver:
		downtime = cmp.Or(downtime, "it is the primary and stops in place, so nothing can be written until it is back")
	}
	if d.stopsInPlace(seen) {
		add(record.CodeDataLoss, seen.Loss)
	}
	add(record.CodeDowntime, downtime, stopActions...)
	return caveats
}
