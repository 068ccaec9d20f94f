package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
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
	const takeoverTimeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, m.config.MaxLag+catchUpSeconds*time.Second+2*takeoverTimeout)
	defer cancel()
	own, s, err := m.readOwn(ctx)
	if err == nil && s != nil && own.leads() {
		err = m.resign(ctx, own, s, notes)
	}
	if err != nil {
		return err
	}
	// Wait for a new primary even if no step-down was needed, because the member may have stepped down after losing its majority.
	return driver.Await(ctx, takeoverTimeout, func(ctx context.Context) error {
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
	})
}

// resign makes this member step down. It ignores an error from replSetStepDown if the member is no longer the primary.
func (m *mongodb) resign(ctx context.Context, own *hello, s *set, notes driver.Notes) error {
	if err := m.awaitSuccessor(ctx, own, s); err != nil {
		return err
	}
	if err := notes.Set(noteSteppedDown, own.startID()); err != nil {
		return err
	}
	err := m.own().stepDown(ctx, stepDownSeconds, catchUpSeconds)
	failpoint.Point(failpoint.HandingOver)
	if err != nil {
		if now, unknown := m.hello(ctx, m.config.Address); unknown != nil || now.leads() {
			return fmt.Errorf("replSetStepDown: %w", err)
		}
	}
	return nil
}

// awaitSuccessor checks that a step-down can succeed, because a failing step-down blocks all writes until it times out.
func (m *mongodb) awaitSuccessor(ctx context.Context, own *hello, s *set) error {
	candidates := filter(s.others, member.acknowledges)
	return s.checkStepDown(candidates, driver.Each(candidates, func(other member) error {
		return driver.Await(ctx, successorTimeout, func(ctx context.Context) error {
			return m.askMember(ctx, other.Host).checkCaughtUp(own, other.Host)
		})
	}))
}

// Prepare freezes a member that has a higher priority than the current primary, so that it is not elected just before its stop.
func (m *mongodb) Prepare(ctx context.Context, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	own, s, err := m.readOwn(ctx)
	if err != nil || s == nil {
		return err
	}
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
		return m.thaw(ctx)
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
		return driver.Warn(notes, "%s", agent.JoinReasons("it has not become the primary again, although it has the higher priority", notes.Get(noteNotReturned)))
	}
	if s != nil && own.Secondary && notes.Get(noteHandedBack) == "" {
		err = m.handBack(ctx, own, s, notes)
		if err != nil && notes.Get(noteHandedBack) != "" {
			err = notes.Set(noteNotReturned, err.Error())
		}
		if err != nil {
			return fmt.Errorf("%s: %w", awaitsElection, err)
		}
	}
	return errors.New(agent.JoinReasons(awaitsElection, notes.Get(noteNotReturned)))
}

const awaitsElection = "its priority makes it the primary again; waiting for that election"

// handBack makes the current primary step down in favor of this member, before MongoDB starts a priority takeover.
// A priority takeover holds the election while the primary still accepts writes. Under load the candidate often loses,
// and the set then has no primary for a whole election timeout.
func (m *mongodb) handBack(ctx context.Context, own *hello, s *set, notes driver.Notes) (err error) {
	const (
		asideSeconds = 10 // the longest time for which the other members are unelectable
		holdSeconds  = 2  // the longest time for which writes are blocked
	)
	ctx, cancel := context.WithTimeout(ctx, asideSeconds*time.Second)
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
	if err := m.freeze(ctx, rivals, asideSeconds, notes); err != nil {
		return err
	}
	if err := m.loggedIn.Get(own.Primary).stepDown(ctx, asideSeconds, holdSeconds); err != nil {
		return fmt.Errorf("replSetStepDown on %s: %w", own.Primary, err)
	}
	// Start the election here, because the old primary may have asked a frozen member to take over.
	return driver.Await(ctx, asideSeconds*time.Second, func(ctx context.Context) error {
		if now, err := m.hello(ctx, m.config.Address); err != nil || now.leads() {
			return err
		}
		if err := m.own().run(ctx, nil, "replSetStepUp", 1); err != nil {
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
		if err := driver.Warn(notes, "the driver could not %s %s while moving the primary role back: %s", verb, members[i].Host, err); err != nil {
			return err
		}
	}
	return nil
}

func (c *client) stepDown(ctx context.Context, asideSeconds, holdSeconds int) error {
	return c.run(ctx, nil, "replSetStepDown", asideSeconds, bson.E{Key: "secondaryCatchUpPeriodSecs", Value: holdSeconds})
}

func (m *mongodb) thaw(ctx context.Context) error {
	if err := m.own().run(ctx, nil, "replSetFreeze", 0); err != nil && !hasCode(err, codeNotSecondary) {
		return fmt.Errorf("let it stand for election again: %w", err)
	}
	return nil
}
