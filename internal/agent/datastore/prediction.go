package datastore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// This file predicts what a restart will do to the server, and comparison.go checks afterwards what it did. The argument start_check
// says which harms refuse a stop.

// Predict reports what a restart would do to the server now.
func (d *Datastore) Predict(ctx context.Context) *record.StartReport {
	return d.PredictAfter(ctx, nil, false)
}

// PredictAfter is Predict for a server that may get the same unpredicted changes as other nodes had after their restarts. If inPlace is
// true, a primary stops without a hand-over, as it does by a user's command.
func (d *Datastore) PredictAfter(ctx context.Context, shown []record.UnpredictedChange, inPlace bool) *record.StartReport {
	actions := d.actions.Load()
	status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
	unprepared := inPlace
	inPlace = inPlace && d.handsOver(&status)
	began, ordinary := time.Now(), len(shown) == 0 && !inPlace && status.answers() && !d.inTransition(&status)
	predicted := d.predictWithCertificates(ctx, &status, d.handsOver(&status) && !inPlace, shown)
	if ordinary && ctx.Err() == nil && d.idleSince(actions) {
		d.predictions.keepPrediction(began, &status, predicted)
	}
	if inPlace {
		predicted.Harms = append(predicted.Harms, d.lossWithoutHandOver(&status)...)
	}
	if unprepared {
		predicted.Harms = d.withUnpreparedStop(ctx, &status, predicted.Harms)
	}
	return &predicted.StartReport
}

// lossWithoutHandOver returns the harm of stopping a primary whose facts assume a hand-over.
func (d *Datastore) lossWithoutHandOver(status *serverStatus) []record.Harm {
	if !d.handsOver(status) || !status.Has(driver.Loss) {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Cause: record.AsSentence(status.Why(driver.Loss).Value().Cause),
		Advice: "Hand the role over first, with the action " + record.ActionHandOver + "."}}
}

// prediction is a driver's prediction, together with what the agent adds.
type prediction struct {
	driver.Prediction
	byDriver  bool  // false if the driver does not read its server's files
	timedOut  bool  // true if the driver has run out of time
	ofMembers bool  // true if it depends on the other members, whose changes the agent does not notice
	err       error // why the driver has not predicted; NotChecked or a harm says the same
	machine   machineAnswer
	process   *needs.Process // of the server; nil if it is unknown
	programs  []string       // the files of the server's program; unlike Files, they hold no settings
}

// noteUnread reports each certificate that could not be read as not checked.
func (p *prediction) noteUnread(ports []port) {
	for _, port := range ports {
		if port.unread {
			p.AddNotChecked("the agent cannot read the certificate of the " + port.Name)
		}
	}
}

// predictWithCertificates makes the prediction for a plan or a stop. It adds the harms of certificates to the result of predictAll.
func (d *Datastore) predictWithCertificates(ctx context.Context, status *serverStatus, handsOver bool, shown []record.UnpredictedChange) *prediction {
	predicted := d.predictAll(ctx, status, handsOver, shown)
	if !d.kind.PeersVerify || !status.answers() {
		return predicted
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a plan does not wait for a port that drops packets
	defer cancel()
	ports := d.readCertificates(ctx, predicted.machine.Chains)
	predicted.Harms = append(predicted.Harms, certificateHarms(ports)...)
	predicted.noteUnread(ports)
	return predicted
}

// predictAll adds the machine's answer to the driver's predictions. The needs come only from the prediction by the server's files.
func (d *Datastore) predictAll(ctx context.Context, status *serverStatus, handsOver bool, shown []record.UnpredictedChange) *prediction {
	d.host.Forget()
	predicted := d.predictBoth(ctx, status, handsOver, shown)
	if status.answers() {
		d.checkNeeds(ctx, status, predicted)
		d.noteWorkingChecks(predicted)
	}
	if d.member != nil && status.HandOverMode == driver.CannotHandOver && (handsOver || d.refusedMove.Load() != nil) {
		d.predictMove(ctx, predicted)
	}
	if status.answers() && !handsOver && d.stopsInPlace(status) {
		d.predictPause(ctx, predicted)
	}
	return predicted
}

// predict asks the driver, and adds the watched files. If the driver fails, the prediction is "not checked". See driver.Restart for the
// argument seen.
func (d *Datastore) predict(ctx context.Context, status *serverStatus, handsOver bool, seen driver.Settings) *prediction {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var report prediction
	report.err = d.server.with(func(dr driver.Driver) (err error) {
		predictor, predicts := dr.(driver.Predictor)
		report.byDriver = predicts
		switch {
		case !status.answers():
			return noAnswer(status)
		case !predicts && len(d.file.WatchFiles) > 0:
			return nil
		case !predicts:
			return driver.UnableError("the driver " + d.kind.Name + " does not read the server's files; list them in datastore.watch_files")
		}
		report.Prediction, err = predictor.Predict(ctx, driver.Restart{Facts: status.Facts, HandsOver: handsOver, Seen: seen})
		return err
	})
	report.timedOut = status.answers() && (errors.Is(report.err, context.DeadlineExceeded) || ctx.Err() != nil && report.NotChecked != "" ||
		report.err != nil && d.server.outOfTime(deadline))
	if report.err != nil {
		report.Prediction = driver.Prediction{StartReport: record.StartReport{NotChecked: report.err.Error()}}
	}
	report.leaveToScripts()
	if status.answers() {
		report.AddNotChecked(status.files.Unknown)
	} else {
		report.NotCheckedKey = noAnswerKey(status)
	}
	for _, pattern := range status.files.Changed {
		// Name a file only if no changed setting explains its change.
		if !slices.ContainsFunc(report.Changes, func(c record.SettingChange) bool { return c.File == pattern }) {
			report.Changes = append(report.Changes, record.SettingChange{Name: pattern, Hidden: true})
		}
	}
	report.StartReport = *report.Storable()
	return &report
}

// leaveToScripts drops the changes of the settings that a script sets at each start.
func (p *prediction) leaveToScripts() {
	if len(p.Changes) == 0 || len(p.Needs) == 0 {
		return
	}
	isSet := p.Needs[0].SetAtStart()
	p.Changes = slices.DeleteFunc(p.Changes, func(c record.SettingChange) bool {
		if !isSet(c.Name) {
			return false
		}
		delete(p.Covered, c.Name)
		p.AddNotChecked("a script sets " + c.Name + " at the start")
		return true
	})
}

// noAnswer says why a server cannot be asked for its settings.
func noAnswer(status *serverStatus) error {
	if status.rejectsDriver() {
		return errors.New("the agent cannot query the server")
	}
	return errors.New("the server does not answer")
}

// noAnswerKey returns the key of the reason that noAnswer gives.
func noAnswerKey(status *serverStatus) record.ReasonKey {
	switch {
	case status.Status == wire.StatusUnavailable:
		return record.ReasonServerDown
	case status.rejectsDriver():
		return record.ReasonQueryFailed
	}
	return record.ReasonNoAnswer
}

// refuseBadStart returns an error if a restart is predicted to cause a harm that the argument start_check refuses. It keeps the
// predicted settings for the baseline.
func (a *attempt) refuseBadStart(ctx context.Context, status *serverStatus, ignored ...record.HarmKind) error {
	if a.args.StartCheck == "" {
		return nil
	}
	began := time.Now()
	predicted := a.awaitPrediction(ctx, status)
	if len(a.args.Unpredicted) == 0 && !a.inPlace && ctx.Err() == nil && status.answers() && !a.inTransition(status) {
		a.predictions.keepPrediction(began, status, predicted)
	}
	if a.inPlace {
		predicted.Harms = append(predicted.Harms, a.lossWithoutHandOver(status)...)
	}
	if a.unprepared && !a.holdsDownServer(status) {
		predicted.Harms = a.withUnpreparedStop(ctx, status, predicted.Harms)
	}
	if a.image != nil {
		predicted.Harms = append(slices.Clip(predicted.Harms), predicted.machine.atCreation...)
	}
	a.covered = predicted.Covered
	demotesByRestart := a.Datastore.kind.Manager || a.Datastore.kind.FenceRestarts && a.movesItself(status)
	keepsRunning := (a.args.Switchover || a.kind == record.ActionHandOver && a.call.KeepsRunning()) && !demotesByRestart
	harms := slices.DeleteFunc(predicted.HandingOverTo(a.args.To).HarmsOf(a.kind), func(h record.Harm) bool {
		return slices.Contains(ignored, h.Kind) || keepsRunning && h.Kind != record.HarmCannotFollow && !h.Kind.OfHandOver()
	})
	a.foreseen = foresight{Harms: harms, MayStartEmpty: predicted.machine.MayStartEmpty || a.image != nil && predicted.machine.EmptyAtCreation}
	return cmp.Or(ctx.Err(), a.failFor(record.CodeBadStart, &record.StartReport{Harms: harms}))
}

// checkBeforeStop makes the last start check, saves the baseline, and returns the current status. A member that has just died can
// delay the check by seconds, so the given status may be outdated afterwards.
func (a *attempt) checkBeforeStop(ctx context.Context, status serverStatus) (serverStatus, error) {
	began := time.Now()
	err := a.refuseBadStart(ctx, &status)
	if err == nil {
		err = a.saveBaseline(ctx, &status, false)
	}
	if err != nil || !status.answers() || time.Since(began) < wire.MaxFactAge {
		return status, err
	}
	return a.awaitSafe(ctx, status.Has(driver.Unsafe))
}

// failFor returns an error for the first harm that blocks the run, or nil. It moves that harm to the front of the report, and
// attaches the report to the action.
func (a *attempt) failFor(code string, report *record.StartReport) error {
	at := slices.IndexFunc(report.Harms, a.args.StartCheck.Refuses)
	if at < 0 {
		return nil
	}
	report.Harms[0], report.Harms[at] = report.Harms[at], report.Harms[0]
	a.call.SetStartReport(report)
	return &agent.CodedError{Code: code, Message: report.Harms[0].Cause}
}

// decideInPlace applies the argument in_place. The argument counts only if the restart lowers a limit that replicas have to match.
// Any other primary hands over as usual, because a restart in place could make its datastore fail over and lose writes.
func (a *attempt) decideInPlace(ctx context.Context, status *serverStatus) {
	a.inPlace = a.args.InPlace && a.Datastore.handsOver(status) && a.predict(ctx, status, false, nil).LowersLimit()
}

func (a *attempt) handsOver(status *serverStatus) bool {
	return !a.inPlace && a.Datastore.handsOver(status)
}

func (a *attempt) stopsInPlace(status *serverStatus) bool {
	return a.inPlace || a.Datastore.stopsInPlace(status)
}
