package datastore

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/watched"
)

const (
	// debounceTime is how long the inputs must stay the same, so that a half-written file or a failover in progress is not judged.
	debounceTime = 3 * time.Second
	// maxDebounce limits the wait for unchanged inputs, because some tool may touch a file all the time.
	maxDebounce = 5 * time.Minute
	// followUpDelay is the time after which a change is judged a second time. An edit is often followed by a reload, or by the same edit
	// on the other nodes, and the agent notices neither.
	followUpDelay = time.Minute
)

// inputs are cheap to read, and change when the prediction or the certificates may have changed.
type inputs struct {
	process                      start
	predictable                  bool
	handOverMode                 driver.HandOverMode
	role, needsRestart, revision string
	actions                      uint64
	files                        uint64
	watched                      string
}

// dependencies are the parts of the machine on which a prediction depends.
type dependencies struct {
	files []string // see driver.Prediction
	needs needs.Watch
}

// stamp is 0 while a mount hangs.
func (d dependencies) stamp() uint64 {
	stamp, _ := machine.UnlessHung("stamps", func() (uint64, error) { return watched.Stamp(d.files) ^ d.needs.Stamp(), nil })
	return stamp
}

// refresher decides when to refresh the predictionCache.
type refresher struct {
	*Datastore
	seen                    inputs
	firstChange, lastChange time.Time // the changes that have not been judged yet; zero if there are none
	followUp                time.Time // zero if none is planned
}

// KeepFresh keeps the facts NextStart and Certificates current until ctx ends. It runs just after each status check, so it has a recent
// status and needs no timer. It returns at once if the Datastore is nil.
func (d *Datastore) KeepFresh(ctx context.Context) {
	if d == nil {
		return
	}
	r := refresher{Datastore: d}
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.probed:
			r.refresh(ctx)
			d.workingChecks()
		}
	}
}

func (r *refresher) refresh(ctx context.Context) {
	actions := r.actions.Load()
	status, now := r.server.latest.Load(), time.Now()
	if status.Status == wire.StatusUnavailable || status.notListening {
		return
	}
	predictAt, readAt, depends := r.predictions.dueTimes()
	before := r.inputs(status, depends)
	changed, quiet := r.observe(before, now)
	if !quiet || !r.idleSince(actions) {
		return
	}
	if (changed || !now.Before(predictAt)) && status.answers() && !r.inTransition(status) {
		began := time.Now()
		p := r.predictAll(ctx, status, r.handsOver(status), nil)
		if r.inputs(r.server.latest.Load(), depends) == before {
			r.predictions.keepPrediction(began, status, p)
		}
	}
	if changed || !now.Before(readAt) {
		r.readCertificates(ctx, r.predictions.chains())
	}
}

func (r *refresher) inputs(status *serverStatus, depends dependencies) inputs {
	return inputs{process: status.last, predictable: status.answers() && !r.inTransition(status), handOverMode: status.HandOverMode, role: status.Role,
		needsRestart: status.NeedsRestart, revision: status.Revision, actions: r.actions.Load(), files: depends.stamp(), watched: r.server.files.Stamp()}
}

// observe reports whether a change has to be judged now, and whether the inputs are quiet enough to judge anything. The first
// prediction changes the list of files, so a second prediction follows. It catches an edit from before the files were known.
func (r *refresher) observe(current inputs, now time.Time) (changed, quiet bool) {
	if current != r.seen && r.seen != (inputs{}) {
		r.lastChange = now
		if r.firstChange.IsZero() {
			r.firstChange = now
		}
	}
	r.seen = current
	switch {
	case now.Sub(r.lastChange) < debounceTime && now.Sub(r.firstChange) < maxDebounce:
		return false, false
	case !r.firstChange.IsZero():
		r.firstChange, r.lastChange, r.followUp = time.Time{}, time.Time{}, now.Add(followUpDelay)
		return true, true
	case !r.followUp.IsZero() && now.After(r.followUp):
		r.followUp = time.Time{}
		return true, true
	}
	return false, true
}

// idleSince reports whether no built-in action has been running since d.actions had the given value.
func (d *Datastore) idleSince(actions uint64) bool {
	return actions%2 == 0 && d.actions.Load() == actions
}

// inTransition reports whether a hand-over, a stop or a hold has left the server in a temporary state.
func (d *Datastore) inTransition(status *serverStatus) bool {
	todo, _ := d.pending.read() // status checks report a damaged file
	return todo.Finish || todo.Stop.pending(status.StartID) || d.handOverState().Why != nil
}
