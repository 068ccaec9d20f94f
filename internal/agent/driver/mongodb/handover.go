package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// A member with a higher priority takes the primary role back as soon as it may stand for election. The driver therefore keeps
// such a member unelectable from its step-down until its stop. The step-down and the freeze both expire, and a restart ends them too.
const (
	stepDownSeconds = 60  // covers the time from the hand-over to the next step of the run
	freezeSeconds   = 600 // covers the time from Prepare to the stop, which may include a package upgrade
	catchUpSeconds  = 10  // a step-down blocks writes for at most this long, and then fails
)

const (
	// successorTimeout is how long the other members get to catch up before a step-down.
	successorTimeout = 3 * time.Second
	// askTimeout limits each query of a hand-over.
	askTimeout = 3 * time.Second
	// returnTimeout is how long Finish waits for a restarted member to become the primary again.
	// The wait needs a limit, because an operator may have frozen the member.
	returnTimeout = 5 * time.Minute
)

// The keys of the driver's notes.
const (
	noteSteppedDown = "stepped_down" // the start ID of the process that stepped down
	noteStopping    = "stopping"     // the start ID before the stop; set only if the member should become the primary again
	noteReturnBy    = "return_by"    // the deadline for becoming the primary again
	noteHandedBack  = "handed_back"  // set by handBack, which tries only once because a step-down blocks writes
	noteNotReturned = "not_returned" // why handBack failed
	noteKeptBy      = "kept_by"      // the primary at that time, which noteNotReturned may name
)

// readOwn returns the member's hello response and its replica set. The replica set is nil for a standalone server, an arbiter, or a
// recovering member.
func (m *mongodb) readOwn(ctx context.Context) (*hello, *set, error) {
	own, err := m.hello(ctx, m.config.Address)
	if err != nil || own.SetName == "" || own.Arbiter || !own.serves() {
		return own, nil, err
	}
	s, err := readSet(ctx, m.own(), own.Me)
	return own, s, err
}

// HandOver makes the primary step down without force. MongoDB blocks writes until a majority, including an electable member,
// has caught up. It then asks that member to start an election.
func (m *mongodb) HandOver(ctx context.Context, notes driver.Notes) error {
	return m.handOver(ctx, notes, func(primary *client, own *hello, s *set) error {
		if wanted := m.preferred(ctx, s); wanted != nil {
			return m.resignFor(ctx, primary, own, s, wanted, notes)
		}
		return m.resign(ctx, primary)
	})
}

// handOver makes the checks of a hand-over, calls resign(), and waits for the new primary.
func (m *mongodb) handOver(ctx context.Context, notes driver.Notes, resign func(primary *client, own *hello, s *set) error) error {
	knownWork := *m.reportedWork.Load()
	// A status check that fails closes its connection, so the step-down must not share that client.
	primary := m.loggedIn.Open(m.config.Address)
	defer primary.close()
	own, s, err := m.checkHandOver(ctx, primary)
	if err != nil {
		return driver.NotBegun(err)
	}
	if s == nil || !own.leads() { // the member may have stepped down after losing its majority, so another primary is not certain
		return driver.NotBegun(m.checkTakenOver(ctx))
	}
	if err := m.checkNoNewWork(ctx, own, s, knownWork); err != nil {
		return driver.NotBegun(err)
	}
	if err := notes.Set(noteSteppedDown, own.startID()); err != nil {
		return driver.NotBegun(err)
	}
	if err := resign(primary, own, s); err != nil {
		return err
	}
	return driver.Unconfirmed(m.awaitTakeover(ctx, s))
}

// CheckHandOver implements driver.Switcher.
func (m *mongodb) CheckHandOver(ctx context.Context) error {
	_, _, err := m.checkHandOver(ctx, m.own())
	return err
}

// checkHandOver returns the results of readOwn. If the member is the primary, it also checks that the client can make it step down.
func (m *mongodb) checkHandOver(ctx context.Context, primary *client) (*hello, *set, error) {
	asking, cancel := context.WithTimeout(ctx, 3*askTimeout) // includes a login
	defer cancel()
	own, s, err := m.readOwn(asking)
	if err != nil || s == nil || !own.leads() {
		return own, s, err
	}
	if err := driver.UnknownIn(func(f *driver.Facts) { s.checkValues(own, f) }); err != nil {
		return nil, nil, err
	}
	// Both commands need the same right. A primary checks that right first, and then rejects replSetFreeze without any effect.
	switch err := primary.runOnce(asking, nil, "replSetFreeze", 0); {
	case hasCode(err, codeUnauthorized):
		return nil, nil, reason.New(record.ReasonMissingRight, "the driver's user is not authorized to run replSetStepDown").On("replSetStateChange").
			Advise("grant the action replSetStateChange to its role")
	case err != nil && !hasCode(err, codeNotSecondary):
		return nil, nil, fmt.Errorf("replSetFreeze: %w", err)
	}
	return own, s, m.awaitSuccessor(ctx, own, s)
}

// checkNoNewWork refuses work that has begun since the agent's own check. The run has overridden the work that was known then.
func (m *mongodb) checkNoNewWork(ctx context.Context, own *hello, s *set, known []record.NodeReason) error {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var f driver.Facts
	s.judgeWork(own, m.askActivity(asking, own, s), &f)
	if err := newWork(f.OtherWork(), known); err != nil {
		return err
	}
	return ctx.Err()
}

// resign makes this member step down. It ignores an error from replSetStepDown if the member is no longer the primary.
func (m *mongodb) resign(ctx context.Context, primary *client) error {
	failpoint.Point(failpoint.HandingOver)
	stepping, cancel := context.WithTimeout(ctx, 2*catchUpSeconds*time.Second)
	defer cancel()
	err := primary.stepDown(stepping, stepDownSeconds, catchUpSeconds)
	failpoint.Point(failpoint.HandingOver)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("replSetStepDown: %w", err)
	if hasCode(err, codeUnauthorized) {
		return driver.NotBegun(err)
	}
	asking, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	if now, unknown := m.hello(asking, m.config.Address); unknown == nil && !now.leads() {
		return nil
	}
	if hasCode(err, codeTooSlow) { // MongoDB's message recommends force
		return fmt.Errorf("%w A forced step-down can lose writes, so first check whether the secondaries hang, lag or are frozen by replSetFreeze", err)
	}
	if !isRefusal(err) { // a server that hangs steps down when it wakes up
		return driver.Unconfirmed(err)
	}
	return err
}

// awaitTakeover waits for a new primary after the step-down. If no possible successor answers, it lets this member stand for election
// again at once. That is safe, because an election needs a majority.
func (m *mongodb) awaitTakeover(ctx context.Context, s *set) error {
	const usual, longest = 5 * time.Second, 30 * time.Second
	// The last try may outlast the wait, so that its error says more than "deadline exceeded".
	takenOver := func(context.Context) error { return m.checkTakenOver(ctx) }
	if driver.Await(ctx, usual, takenOver) == nil {
		return nil
	}
	answered := driver.Each(filter(s.others, member.electable), func(other member) bool {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		return m.askMember(asking, other.Host).Hello != nil
	})
	if !slices.Contains(answered, true) {
		_ = driver.Await(ctx, askTimeout, m.unfreezeSelf) // Finish tries again, and reports a failure
	}
	return driver.Await(ctx, longest-usual, takenOver)
}

// checkTakenOver returns an error unless another member is the primary and takes writes.
func (m *mongodb) checkTakenOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now, err := m.hello(ctx, m.config.Address)
	if err == nil && now.leads() {
		err = errors.New("it is the primary again")
	}
	if err == nil {
		_, err = writablePrimary(now, m.askPrimary(ctx, now))
	}
	if err != nil {
		return fmt.Errorf("no other member has taken over: %w", err)
	}
	return nil
}

// awaitSuccessor checks that a step-down can succeed, because a failing step-down blocks all writes until it times out.
func (m *mongodb) awaitSuccessor(ctx context.Context, own *hello, s *set) error {
	candidates := filter(s.others, member.acknowledges)
	return s.checkStepDown(candidates, driver.Each(candidates, func(other member) error { return m.awaitCaughtUp(ctx, own, other) }))
}

func (m *mongodb) awaitCaughtUp(ctx context.Context, own *hello, other member) error {
	return driver.Await(ctx, successorTimeout, func(ctx context.Context) error {
		return m.askMember(ctx, other.Host).checkCaughtUp(own, other.Host)
	})
}

// Prepare keeps the member from being elected just before its stop, and other members from depending on it.
func (m *mongodb) Prepare(ctx context.Context, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	own, s, err := m.readOwn(ctx)
	if err != nil || s == nil {
		return err
	}
	if err := m.planReturn(ctx, own, s, notes); err != nil {
		return err
	}
	m.redirectFollowers(ctx, own, s)
	return nil
}

// planReturn freezes a member that has a higher priority than the current primary, so that it is not elected just before its stop.
func (m *mongodb) planReturn(ctx context.Context, own *hello, s *set, notes driver.Notes) error {
	plan, err := s.planStop(own)
	if err != nil || !plan.returns {
		return err
	}
	if err := notes.Set(noteStopping, own.startID()); err != nil || !plan.freeze {
		return err
	}
	if err := m.own().run(ctx, nil, "replSetFreeze", freezeSeconds); err != nil {
		if isRefusal(err) { // the member is not frozen, and the server would also refuse to unfreeze it in Finish
			err = errors.Join(err, notes.Set(noteStopping, ""))
		}
		return fmt.Errorf("replSetFreeze: %w", err)
	}
	return nil
}

// Finish lets the member stand for election again. A member with a higher priority than the new primary is an exception, and stays
// unelectable until its stop. After such a member restarts, Finish makes it the primary again and waits for the election.
// This way a run does not continue or end during that election.
func (m *mongodb) Finish(ctx context.Context, notes driver.Notes) error {
	steppedDown, stopping := notes.Get(noteSteppedDown), notes.Get(noteStopping)
	if steppedDown+stopping == "" {
		return nil
	}
	own, s, err := m.readOwn(ctx)
	if err != nil {
		return err
	}
	switch planFinish(own, s, steppedDown, stopping) {
	case unfreeze:
		return m.unfreezeSelf(ctx)
	case awaitStepDown:
		return errors.New("its step-down or its election is still under way")
	case returnRole:
		return m.awaitReturn(ctx, own, s, notes)
	}
	return nil
}

// awaitReturn tries to make a restarted member the primary again, and returns an error so that the agent calls Finish again.
// After returnTimeout, it gives up with a warning.
func (m *mongodb) awaitReturn(ctx context.Context, own *hello, s *set, notes driver.Notes) error {
	by, err := time.Parse(time.RFC3339, notes.Get(noteReturnBy))
	if err != nil {
		by = time.Now().Add(returnTimeout)
		if err := notes.Set(noteReturnBy, by.Format(time.RFC3339)); err != nil {
			return err
		}
	}
	if time.Now().After(by) {
		return driver.Warn(notes, reason.Then("it has not become the primary again, although it has the higher priority", notReturned(notes)))
	}
	if s != nil && own.Secondary && notes.Get(noteHandedBack) == "" {
		err = m.handBack(ctx, own, s, notes)
		if err != nil && notes.Get(noteHandedBack) != "" {
			err = errors.Join(notes.Set(noteKeptBy, own.Primary), notes.Set(noteNotReturned, err.Error()))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", awaitsElection, err)
		}
	}
	err = reason.Then(awaitsElection, notReturned(notes))
	if s == nil { // a recovering member cannot be elected, and may need a restart
		return driver.Harmless(err)
	}
	return err
}

// notReturned returns why handBack has failed. It may be empty.
func notReturned(notes driver.Notes) *reason.Reason {
	why := reason.Text(notes.Get(noteNotReturned))
	if primary := notes.Get(noteKeptBy); primary != "" {
		return why.About(reason.Named(primary))
	}
	return why
}

const awaitsElection = "this member will be re-elected primary because of its priority; waiting for that election"

// handBack makes the current primary step down in favor of this member, before MongoDB starts a priority takeover.
// A priority takeover holds the election while the primary still accepts writes. Under load the candidate often loses,
// and the set then has no primary for a whole election timeout.
func (m *mongodb) handBack(ctx context.Context, own *hello, s *set, notes driver.Notes) (err error) {
	const (
		unelectableSeconds = 10 // the longest time for which the other members are unelectable
		blockSeconds       = 2  // the longest time for which writes are blocked
	)
	ctx, cancel := context.WithTimeout(ctx, unelectableSeconds*time.Second)
	defer cancel()
	asking, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	primary, err := writablePrimary(own, m.askPrimary(asking, own))
	if err != nil {
		return err
	}
	if err := driver.Await(asking, time.Second, func(ctx context.Context) error {
		now, err := m.hello(ctx, m.config.Address)
		if err == nil && !now.LastWrite.OpTime.reaches(primary.LastWrite.OpTime) {
			err = errors.New("it is catching up")
		}
		return err
	}); err != nil {
		return err
	}
	rivals := filter(s.others, member.electable)
	outranked := slices.ContainsFunc(rivals, func(other member) bool { return other.Priority > s.self.Priority })
	if err := notes.Set(noteHandedBack, "tried"); err != nil || outranked {
		return err
	}
	defer func() { err = errors.Join(err, m.freeze(ctx, rivals, 0, notes)) }()
	if err := m.freeze(ctx, rivals, unelectableSeconds, notes); err != nil {
		return err
	}
	if err := m.loggedIn.Get(own.Primary).stepDown(ctx, unelectableSeconds, blockSeconds); err != nil {
		return reason.Errorf("replSetStepDown on %s: %w", reason.Named(own.Primary), err)
	}
	return m.stepUp(ctx, m.config.Address, unelectableSeconds*time.Second)
}

// stepUp starts a member's election after a step-down, because the old primary may have asked a frozen member to take over.
func (m *mongodb) stepUp(ctx context.Context, address string, timeout time.Duration) error {
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		if now, err := m.hello(ctx, address); err != nil || now.leads() {
			return err
		}
		if err := m.loggedIn.Get(address).run(ctx, nil, "replSetStepUp", 1); err != nil {
			return fmt.Errorf("replSetStepUp: %w", err)
		}
		return nil
	})
}

// freeze keeps other members from standing for election. With 0 seconds it unfreezes them. It works even after ctx has ended.
// A failure causes only a warning, because it costs at most one extra election, and a freeze expires anyway.
func (m *mongodb) freeze(ctx context.Context, members []member, seconds int, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	verb := "freeze"
	if seconds == 0 {
		verb = "thaw"
	}
	for i, err := range driver.Each(members, func(other member) error { return m.loggedIn.Get(other.Host).run(ctx, nil, "replSetFreeze", seconds) }) {
		if err == nil || hasCode(err, codeNotSecondary) { // a primary always refuses replSetFreeze
			continue
		}
		if err := driver.Warn(notes, reason.Errorf("the driver could not %s %s while moving the primary role: %w", verb, reason.Named(members[i].Host), err)); err != nil {
			return err
		}
	}
	return nil
}

// stepDown never repeats its request, because each request can block writes.
func (c *client) stepDown(ctx context.Context, unelectableSeconds, blockSeconds int) error {
	return c.runOnce(ctx, nil, "replSetStepDown", unelectableSeconds, bson.E{Key: "secondaryCatchUpPeriodSecs", Value: blockSeconds})
}

func (m *mongodb) unfreezeSelf(ctx context.Context) error {
	if err := m.own().run(ctx, nil, "replSetFreeze", 0); err != nil && !hasCode(err, codeNotSecondary) {
		return fmt.Errorf("unfreeze the member: %w", err)
	}
	return nil
}
