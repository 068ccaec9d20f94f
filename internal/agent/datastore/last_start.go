package datastore

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// A server can die after the action that has restarted it has ended. So status checks go on with that action's watch, and report the
// same proof with which the action would have failed.

// watchAfterStop is how long after a stop's deadline a server that answers is still watched. That outlasts the health checks of the
// built-in playbooks. A server that is down stays watched.
const watchAfterStop = 2 * time.Hour

// lastStart is the watch of the last restart.
type lastStart struct {
	of       time.Time   // the deadline of the stop, which identifies it
	watch    *startWatch // nil once the watch has ended
	failed   *record.FailedStart
	provedAt time.Time
}

// keepWatching passes the watch of an action that ends on to the status checks. The caller holds d.acting.
func (a *attempt) keepWatching() {
	if todo, _ := a.pending.read(); a.watch != nil && todo.Stop != nil {
		a.lastStart = lastStart{of: todo.Stop.Until, watch: a.watch}
	}
}

// followStart returns the proof that the server has died since its last restart, or nil. If the server does not listen yet, but is being
// started, it adds that to the status. During an action, that action watches instead. A holder may stop the server at any time.
func (d *Datastore) followStart(ctx context.Context, status *serverStatus) *record.FailedStart {
	if !d.acting.TryLock() {
		return nil
	}
	defer d.acting.Unlock()
	todo, _ := d.pending.read() // completePending() reports an error
	stop, last, now := todo.Stop, &d.lastStart, time.Now()
	if stop == nil && todo.Finish || stop != nil && stop.Held {
		d.noteHoldersStart(ctx, status)
	}
	if stop == nil || stop.Held || stop.pending(status.StartID) {
		return nil
	}
	old := now.Sub(stop.Until) > watchAfterStop
	if !last.of.Equal(stop.Until) && !old { // the agent has restarted, as it does in a reboot
		*last = lastStart{of: stop.Until, watch: &startWatch{d: d, began: now, byHand: stop.BootID != "" && d.file.Accepts(config.AcceptManualStart)}}
	}
	if old && status.answers() {
		last.watch = nil
	}
	if last.watch == nil {
		return nil
	}
	o, proof := last.watch.judge(ctx, status)
	switch {
	case proof != nil:
		last.provedAt = now
		if last.failed == nil {
			last.failed = d.failedStart(ctx, last.watch, proof)
		}
	case last.watch.evidence.exits < maxExits || now.Sub(last.provedAt) > 2*proofTime: // a crash loop is proven only at each exit
		last.failed = nil
	}
	if last.failed == nil && status.Status == wire.StatusUnavailable && (o.supervisorRuns() || o.newRuns) {
		status.beingStarted()
	}
	return last.failed
}

// beingStarted adds to the status of a server that does not listen that it is being started.
func (s *serverStatus) beingStarted() {
	s.Degrade(wire.StatusUnavailable, reason.New(record.ReasonStarting, "the server is being started"))
}

// failedStart completes a proof with what the logs report. No text of a log gets into a node's facts.
func (d *Datastore) failedStart(ctx context.Context, watch *startWatch, proof *reason.Reason) *record.FailedStart {
	found := search(d.server.log.read(ctx, d.server.log.position()))
	return &record.FailedStart{Proof: d.server.withStruggle(proof, watch).Value().Cause, Logged: string(found.Down), Advice: Logs().Instead(found.Down),
		LogCommand: cmp.Or(found.command, d.server.log.command()), LogPlace: found.place}
}

// leftBehind says what the agent has changed for a stop, and has yet to undo.
func (d *Datastore) leftBehind(todo *pendingWork) string {
	var left []string
	if note := todo.Notes[driver.NoteLeft]; note != "" {
		left = append(left, note)
	}
	if todo.AfterStart && d.file.BeforeStop != "" && d.file.AfterStart != "" {
		left = append(left, "action "+d.file.BeforeStop+" (before_stop) has run, and action "+d.file.AfterStart+" undoes it once the server is healthy")
	}
	return strings.Join(left, "; ")
}
