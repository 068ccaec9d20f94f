package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// This file has the predictions, the facts and the actions of a node with primary: hand_over. Package handover has the protocol.

// movesItself reports whether the server is a primary of plain replication whose role the agents move.
func (d *Datastore) movesItself(status *serverStatus) bool {
	return d.member != nil && status.HandOverMode == driver.CannotHandOver && d.refusedMove.Load() == nil
}

// predictMove adds what the members say about a hand-over to the prediction of a primary.
func (d *Datastore) predictMove(ctx context.Context, p *prediction) {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	var outlook handover.Outlook
	if d.agent != nil {
		outlook = d.member.Check(ctx, true)
	} else {
		outlook.Problems = d.member.Describe(ctx, false).Problems
	}
	p.ofMembers = true
	problems := outlook.Best()
	lasting := handover.Lasting(problems)
	if len(lasting) > 0 || len(outlook.Choices) > 0 {
		d.noteRefusedMove(lasting)
	} else if d.agent != nil {
		p.Undecided = append(p.Undecided, record.HarmNoHandOver)
	}
	if d.refusedMove.Load() != nil {
		return
	}
	if len(lasting) == 0 && len(problems) > 0 {
		p.AddNotChecked("the hand-over would have to wait: " + problems[0].Error())
		p.NotCheckedKey = cmp.Or(p.NotCheckedKey, record.ReasonNoHandOver)
	}
	general := handover.Lasting(outlook.Problems)
	if len(general) > 0 && len(outlook.Choices) == 0 {
		p.Harms = append(p.Harms, moveHarm("", general...))
	}
	for _, member := range outlook.Indirect {
		harm := moveHarm(record.SettingSuccessor, handover.Refusal("%s replicates from another replica", member.Node).Advise("choose a direct replica"))
		p.Successors = append(p.Successors, record.SuccessorHarm{Member: cmp.Or(member.MemberID, member.Node), Harm: harm})
	}
	for i, choice := range outlook.Choices {
		if against := slices.Concat(general, handover.Lasting(choice.Problems)); len(against) > 0 {
			harm := moveHarm(record.SettingSuccessor, against...)
			if i == 0 {
				p.Harms = append(p.Harms, harm)
			}
			p.Successors = append(p.Successors, record.SuccessorHarm{Member: cmp.Or(choice.Move.Successor.MemberID, choice.Move.Successor.Node), Harm: harm})
		}
	}
}

// moveHarm does not turn a cause into a sentence, because it may begin with a name.
func moveHarm(setting string, problems ...handover.Problem) record.Harm {
	const most = 3
	var causes, advice []string
	for _, p := range problems[:min(len(problems), most)] {
		causes = append(causes, p.Cause)
		if sentence := record.AsSentence(p.Advice); sentence != "" && !slices.Contains(advice, sentence) {
			advice = append(advice, sentence)
		}
	}
	return record.Harm{Kind: record.HarmNoHandOver, Setting: setting, Cause: "The hand-over is refused: " + strings.Join(causes, "; ") + ".", Advice: strings.Join(advice, " ")}
}

// noteRefusedMove makes the primary stop in place while its hand-over is refused, if the agent's file allows both.
func (d *Datastore) noteRefusedMove(lasting []handover.Problem) {
	var refusal *handover.Problem
	if len(lasting) > 0 && d.mayStopInPlace() {
		refusal = &lasting[0]
	}
	if was := d.refusedMove.Swap(refusal); d.agent != nil && (was == nil) != (refusal == nil) {
		d.agent.Recheck()
	}
}

// checkMove returns why a postponed hand-over still has to wait. A lasting problem is left to the next attempt, which then fails.
func (d *Datastore) checkMove(ctx context.Context) error {
	if problems := d.member.Check(ctx, true).Best(); len(problems) > 0 && problems[0].Passing {
		return &problems[0]
	}
	return nil
}

// addOpenMove puts an open hand-over into the status. A fenced server has no meaningful status of its own. The argument before is
// the state when the status check began.
func (d *Datastore) addOpenMove(status *serverStatus, before handover.State) {
	state := d.handOverState()
	if state.Why == nil && before.Unsettled { // the end of the hand-over has ordered another check
		state = handover.State{Why: before.Why, Unsettled: true, Fenced: before.Fenced}
	}
	if state.Why == nil {
		return
	}
	if state.Fenced && status.Has(driver.Unsupported) {
		status.Status, status.Reasons = wire.StatusUnhealthy, nil
		status.Remove(driver.Unsupported)
	}
	if state.Unsettled {
		if status.answers() {
			status.Reasons = nil
		}
		status.Degrade(wire.StatusUnhealthy, state.Why)
	}
	if !state.MayStop && status.Status != wire.StatusUnavailable {
		status.Mark(driver.Unsafe, state.Why)
	}
	if why := state.Why.Value(); state.NoWrites {
		status.Writes = nil
		status.WritesDown(reason.New(why.Key, "A hand-over has paused writes: %s.", why.Cause).Advise("%s", record.AsSentence(why.Advice)))
		status.Writes.Stuck = state.Stuck
	} else if state.Unsettled && status.Writes.Is(record.WritesDown) && status.Role != record.RolePrimary { // it has judged the old primary
		status.Writes = nil
	}
}

// awaitOpenMove waits while a hand-over is open on this node, and does not give up as long as writes are down. If toStop is true, it does
// not wait for a server that is down, or whose stop may be the cure.
func (a *attempt) awaitOpenMove(ctx context.Context, toStop bool) error {
	defer a.progress.show(func(context.Context) *reason.Reason { return a.handOverState().Why })()
	for writesSince := time.Now(); ; {
		state := a.handOverState()
		if state.Why == nil || toStop && state.MayStop {
			return nil
		}
		if toStop {
			if status, _ := a.server.check(ctx); status.Status == wire.StatusUnavailable {
				return nil
			}
		}
		if state.NoWrites {
			writesSince = time.Now()
		}
		if time.Since(writesSince) > 2*finishTimeout || !retry.Sleep(ctx, pollInterval/10) {
			return state.Why
		}
	}
}

// movePlainRole orders the hand-over, and waits until all members have ended it. The argument earlier is from earlierHandOvers.
func (a *attempt) movePlainRole(ctx context.Context, earlier handOverRecord) error {
	remember := func(r *handOverRecord) error { return a.pending.change(func(p *pendingWork) { p.HandOver = r }) }
	this := earlier
	this.Begun++
	if err := remember(new(this)); err != nil {
		return err
	}
	a.call.Say("handing the primary's role over")
	failed := a.member.HandOver(ctx, a.args.To, a.args.IgnoreOtherWork)

	awaiting, cancel := a.call.Outlast(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { retry.Sleep(awaiting, finishTimeout/6); cancel() })() // shorter than a run waits for a cancelled action
	unfinished := a.awaitOpenMove(awaiting, false)
	if notBegun, is := errors.AsType[*handover.NotBegunError](failed); is {
		return errors.Join(a.notBegun(&notBegun.Problem), remember(&earlier))
	}
	var result handover.Result
	if unfinished == nil {
		defer a.progress.say("the role has moved, and the other members have yet to finish")()
		result, unfinished = a.member.AwaitOthers(awaiting, finishTimeout)
	}
	switch {
	case unfinished == nil:
		a.call.Say("handed over to %s; writes paused for %s", result.To, result.Pause.Round(time.Millisecond))
		return errors.Join(a.call.SetPayload(record.HandOverPayload(result.To, result.Pause, result.Followers)), remember(nil))
	case a.closing():
		return unfinished
	case result.To != "":
		unfinished = reason.Errorf("%s is the primary now, but %w", result.To, unfinished)
	case a.handOverState().Why == nil:
		unfinished = reason.Errorf("%w; the role has not moved", unfinished)
	}
	this.Failure, this.savedParts = save(unfinished)
	this.Unknown = a.handOverState().NoWrites
	return errors.Join(a.handOverError(&this), remember(&this))
}

// notBegun returns the error of a hand-over that has changed nothing.
func (a *attempt) notBegun(problem *handover.Problem) error {
	switch {
	case a.args.Switchover: // after a long wait, the role would move when nobody expects it
		return fmt.Errorf("the switchover has not begun: %w", problem)
	case problem.Passing:
		a.blockage.set(problem, time.Now())
	case a.mayStopInPlace(): // the run has to see the downtime before it goes on
		a.noteRefusedMove([]handover.Problem{*problem})
	default:
		return agent.Coded(record.CodeHandOverFailed, reason.Errorf("the hand-over is refused: %w", problem))
	}
	return a.postpone(problem)
}

// CanMove reports whether a driver supports primary: hand_over.
func CanMove(driverName string) bool {
	kind, _ := kindNamed(driverName) // an unknown driver supports nothing
	return kind.Moves
}

// FindMembers proposes datastore.hand_over.members. It returns errors.ErrUnsupported if the agents would never move this server's role.
func (d *Datastore) FindMembers(ctx context.Context) (addresses []string, err error) {
	status, err := d.server.check(ctx)
	if err == nil && !status.answers() {
		err = status.WhyStatus()
	}
	if !d.kind.Moves || d.file.Container != nil || err == nil && !status.PlainReplication {
		return nil, errors.ErrUnsupported
	} else if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	err = d.server.with(func(dr driver.Driver) (err error) {
		if finder, finds := dr.(driver.MemberFinder); finds {
			addresses, err = finder.FindMembers(ctx)
		}
		return err
	})
	return addresses, err
}

// HandOverProblems returns what keeps this node from taking part in a hand-over, as far as it can tell without the other agents. The second
// result is true if a user or a right is missing.
func (d *Datastore) HandOverProblems(ctx context.Context) (problems []string, ofRights bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*d.file.Timeout)
	defer cancel()
	status, _ := d.server.check(ctx) // the profile has the error
	own := d.member.Describe(ctx, status.Role != record.RolePrimary)
	for _, id := range slices.Sorted(maps.Keys(own.Unreachable)) {
		p := own.Unreachable[id]
		p.Cause = "it could not replicate from another member: " + p.Cause
		own.Problems = append(own.Problems, p)
	}
	if len(own.Sees)+len(own.Problems) == 0 {
		own.Problems = append(own.Problems, handover.Refusal("datastore.hand_over.members has no other server").Advise("list the primary and all its replicas"))
	}
	for _, p := range own.Problems {
		problems, ofRights = append(problems, p.Error()), ofRights || p.OfRights
	}
	return slices.Compact(problems), ofRights
}
