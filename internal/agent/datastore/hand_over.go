package datastore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// handOverRecord remembers the hand-overs of a run that may have stopped writes, and have not succeeded.
type handOverRecord struct {
	RunID      string `json:"run_id"`
	RunRetries int    `json:"run_retries,omitempty"` // how often a person had retried the run
	Begun      int    `json:"begun,omitempty"`
	Failure    string `json:"failure,omitempty"` // empty if the agent was stopped or killed before the hand-over ended
	savedParts        // of Failure
	Unknown    bool   `json:"unknown,omitempty"` // true if the role could still move when the agent gave up
}

// maxInterrupted is how many hand-overs may be interrupted by a stop or a crash of the agent. One crash says nothing about the
// datastore, but an agent that crashes every time must not stop writes every time.
const maxInterrupted = 2

// earlierHandOvers returns the record for this run since its last retry. It fails if the hand-over must not be repeated.
func (a *attempt) earlierHandOvers() (handOverRecord, error) {
	earlier := handOverRecord{RunID: a.call.RunID(), RunRetries: a.args.RunRetries}
	todo, err := a.pending.read()
	if last := todo.HandOver; last != nil && last.RunID != "" && last.RunID == earlier.RunID && last.RunRetries == earlier.RunRetries {
		earlier = *last
	}
	if earlier.Failure == "" && earlier.Begun >= maxInterrupted {
		earlier.Failure = fmt.Sprintf("the agent was stopped or killed during %d hand-overs", earlier.Begun)
	}
	if earlier.Failure != "" {
		return earlier, a.handOverError(&earlier)
	}
	return earlier, err
}

// handOverError returns the error of a hand-over that only a person may repeat.
func (a *attempt) handOverError(r *handOverRecord) error {
	why, code := r.restore(r.Failure), record.CodeHandOverFailed
	if r.Unknown {
		code = record.CodeHandOverUnknown
	}
	return agent.Coded(code, why)
}

const failedPrefix = "the hand-over has failed, and nothing was stopped: "

// moveRole hands over the primary role. It then resumes whatever the driver paused, even if the hand-over failed or was cancelled.
func (a *attempt) moveRole(ctx context.Context, status *serverStatus) error {
	earlier, err := a.earlierHandOvers()
	if err == nil {
		err = a.prepareHandOver(ctx, status)
	}
	if err != nil {
		return err
	}
	if a.member != nil && status.HandOverMode == driver.CannotHandOver {
		return a.movePlainRole(ctx, earlier)
	}
	this, began := earlier, time.Now()
	this.Begun++
	if err := a.pending.change(func(p *pendingWork) { p.Finish, p.FinishFor, p.HandOver = true, a.call.RunID(), new(this) }); err != nil {
		return err
	}
	remember := func(r *handOverRecord) error { return a.pending.change(func(p *pendingWork) { p.HandOver = r }) }
	failed := a.requestHandOver(ctx)
	unfinished := a.finishHandOver(ctx)
	if _, notBegun := errors.AsType[*driver.NotBegunError](failed); notBegun && unfinished == nil {
		if driver.IsStranding(failed) { // a run that waited would keep others from upgrading the replica
			return errors.Join(agent.Coded(record.CodeStrandsReplica, reason.Of(failed)), remember(&earlier))
		}
		if a.args.Switchover { // after a long wait, the role would move when nobody expects it
			return errors.Join(fmt.Errorf("the switchover has not begun: %w", failed), remember(&earlier))
		}
		a.blockage.set(failed, time.Now())
		return errors.Join(a.postpone(failed), remember(&earlier))
	}
	a.blockage = blockage{}
	if err = errors.Join(failed, unfinished); err == nil {
		err = a.checkRoleMoved(ctx)
	}
	if err == nil {
		return remember(nil)
	}
	if driver.IsUnconfirmed(failed) {
		_, _ = a.await(ctx, electionUnderWay) // the next check shows how it has ended
	}
	checking, cancel := a.call.Outlast(ctx)
	defer cancel()
	after, _ := a.server.check(checking) // if the check fails, the status is UNKNOWN
	byCommand := a.file.Replace.HandOver != ""
	moved := after.answers() && after.HandOverMode == driver.NoHandOverNeeded
	switch {
	case !byCommand && unfinished == nil && ctx.Err() == nil && moved:
		a.call.Say("the role has moved after all, although: %s", err)
		return remember(nil)
	case byCommand && after.writesDownAt.Before(began): // the step's attempts apply to a command that was not seen to stop writes
		this = earlier
	case !a.closing():
		this.Failure, this.savedParts = save(err)
		this.Unknown = driver.IsUnconfirmed(failed) || !byCommand && unfinished != nil && !moved // Finish is still waiting for the result
		return errors.Join(a.handOverError(&this), remember(&this))
	}
	if failed != nil || unfinished != nil {
		err = fmt.Errorf("%s%w", failedPrefix, err)
	}
	return errors.Join(err, remember(&this))
}

// electionUnderWay returns a reason to wait if the server has given up its role, and no member has taken it yet.
func electionUnderWay(status *serverStatus) (*reason.Reason, error) {
	if status.answers() && status.HandOverMode == driver.NoHandOverNeeded && status.Writes.Is(record.WritesDown) {
		return reason.Text("no member has taken over yet"), nil
	}
	return nil, nil
}

func (a *attempt) closing() bool {
	select {
	case <-a.call.Closing():
		return true
	default:
		return false
	}
}

// prepareHandOver makes the checks that precede a hand-over. It checks for other work last, because such work can begin at any time.
func (a *attempt) prepareHandOver(ctx context.Context, status *serverStatus) error {
	for _, caveat := range status.Caveats() {
		if caveat.Obstacle == record.ObstacleUnsupported {
			return reason.Wrap(caveat)
		}
	}
	if err := a.refuseStaleLogin(ctx); err != nil {
		return err
	}
	if err := a.refuseBadStart(ctx, status); err != nil {
		return err
	}
	if err := a.saveBaseline(ctx, status, true); err != nil {
		return err
	}
	switch latest, _ := a.server.check(ctx); { // if the check fails, the status is UNKNOWN
	case !a.handsOver(&latest): // a command would otherwise take the role from another primary
		return a.postpone(reason.Then("the server no longer reports that it is the primary", latest.WhyStatus()))
	case len(latest.OtherWork()) > 0 && !a.args.IgnoreOtherWork:
		return a.postpone(workName(latest.OtherWork()[0]))
	}
	return nil
}

func (a *attempt) requestHandOver(ctx context.Context) error {
	a.call.Say("handing the primary's role over")
	if name := a.file.Replace.HandOver; name != "" {
		if err := a.checkSuccessors(ctx); err != nil {
			return driver.NotBegun(err)
		}
		return a.call.Command(ctx, name)
	}
	return a.server.with(func(d driver.Driver) error {
		switcher, switches := d.(driver.Switcher)
		switch {
		case !switches:
			return errors.New("the driver " + a.file.Driver + " cannot hand the role over")
		case a.args.Switchover:
			return switcher.SwitchOver(ctx, a.pending, a.args.To)
		}
		return switcher.HandOver(ctx, a.pending)
	})
}

// checkSuccessors returns an error if a user's command could choose a successor that does harm.
func (a *attempt) checkSuccessors(ctx context.Context) error {
	return a.server.with(func(d driver.Driver) error {
		if checker, checks := d.(driver.SuccessorChecker); checks {
			return checker.CheckSuccessors(ctx)
		}
		return nil
	})
}

// finishHandOver retries the driver's Finish. While writes are down, it goes on until the action is cancelled or times out, so that
// the run keeps watching the outage. Afterwards, status checks take over the retries.
func (a *attempt) finishHandOver(ctx context.Context) error {
	undoing, cancel := a.call.Outlast(ctx)
	defer cancel()
	err := driver.Await(undoing, finishTimeout/6, a.finish) // shorter than a run waits for a cancelled action
	for err != nil && ctx.Err() == nil {
		if next := driver.Await(ctx, finishTimeout, a.finish); next == nil || ctx.Err() == nil {
			err = next
		}
		if status, _ := a.server.check(undoing); !status.Writes.Is(record.WritesDown) {
			break
		}
	}
	return err
}

var errStillPrimary = errors.New("it is still the primary after the hand-over; nothing was stopped")

// checkRoleMoved waits until the server no longer reports that it is the primary.
//
// The server may be down after the hand-over. That is fine if the driver did the hand-over, because the driver has seen the new
// primary. A replace.hand_over command may merely have stopped the server, so in that case the action gets a warning.
func (a *attempt) checkRoleMoved(ctx context.Context) error {
	down := errors.New("the server is down after the hand-over, so the agent could not check that its role has moved")
	err := driver.Await(ctx, finishTimeout, func(ctx context.Context) error {
		switch status, err := a.server.check(ctx); {
		case err != nil:
			return err
		case status.HandOverMode != driver.NoHandOverNeeded:
			return errStillPrimary
		case !status.answers() && a.file.Replace.HandOver != "":
			return down
		}
		return nil
	})
	if errors.Is(err, down) && ctx.Err() == nil {
		a.call.Warn(down.Error())
		return nil
	}
	return err
}
