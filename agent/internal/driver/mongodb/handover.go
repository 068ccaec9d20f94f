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

// A member with a higher priority takes the role back as soon as it may stand for election. So it may not, from its step-down until its stop.
// Both periods end by themselves, and with the process.
const (
	stepDownSeconds = 60  // from the hand-over to the next step
	freezeSeconds   = 600 // from Prepare to the stop; an upgrade lies between them
	catchUpSeconds  = 10  // writes wait for at most this long, and then the step-down fails
)

// returnPatience is how long after its start a member is given to take the role back. Somebody may have frozen it.
const returnPatience = 5 * time.Minute

// The notes. The first two have the start id of the process.
const (
	noteSteppedDown = "stepped_down"
	noteStopping    = "stopping" // of a member that may take the role back
	noteReturnBy    = "return_by"
	noteHandedBack  = "handed_back"  // it is tried only once, because a step-down holds writes
	noteNotReturned = "not_returned" // why that try has failed
)

func (m *mongodb) readOwn(ctx context.Context) (*hello, *set, error) {
	own, err := m.hello(ctx, m.config.Address)
	if err != nil || own.SetName == "" || own.Arbiter || !own.serves() {
		return own, nil, err
	}
	s, err := readSet(ctx, m.own(), own.Me)
	return own, s, err
}

// HandOver steps down without force. The primary holds writes until a majority and an electable member have them all, and then calls that member.
func (m *mongodb) HandOver(ctx context.Context, notes driver.Notes) error {
	const electionPatience = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, m.config.MaxLag+catchUpSeconds*time.Second+2*electionPatience)
	defer cancel()
	own, s, err := m.readOwn(ctx)
	if err == nil && s != nil && own.leads() {
		err = m.resign(ctx, own, s, notes)
	}
	if err != nil {
		return err
	}
	return driver.Await(ctx, electionPatience, func(ctx context.Context) error { // it may have lost the role by itself, with the majority
		now, err := m.hello(ctx, m.config.Address)
		if err == nil && now.leads() {
			err = errors.New("it is the primary again")
		}
		if err == nil {
			_, err = m.askPrimary(ctx, now)
		}
		if err != nil {
			return fmt.Errorf("no other member has taken over: %w", err)
		}
		return nil
	})
}

// resign returns nil once the member is no longer the primary.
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

// awaitSuccessor checks that a step-down can work, since one that cannot holds all writes until it fails.
func (m *mongodb) awaitSuccessor(ctx context.Context, own *hello, s *set) error {
	const patience = 3 * time.Second
	candidates := slices.DeleteFunc(slices.Clone(s.others), func(other member) bool { return !other.acknowledges() })
	var fit []member
	reasons := []error{errors.New("too few members have caught up for a step-down")}
	for i, err := range driver.Each(candidates, func(other member) error {
		return driver.Await(ctx, patience, func(ctx context.Context) error {
			theirs, err := m.ask(ctx, own, other.Host)
			if err == nil && !theirs.LastWrite.OpTime.reaches(own.LastWrite.OpTime) {
				err = fmt.Errorf("it is more than %s behind", patience)
			}
			return err
		})
	}) {
		if err != nil {
			reasons = append(reasons, fmt.Errorf("%s: %w", candidates[i].Host, err))
		} else {
			fit = append(fit, candidates[i])
		}
	}
	if len(fit)+1 < s.writeMajority() || !slices.ContainsFunc(fit, member.electable) {
		return errors.Join(reasons...)
	}
	return nil
}

// Prepare keeps a member with a higher priority than its primary from being elected just before its stop.
func (m *mongodb) Prepare(ctx context.Context, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	own, s, err := m.readOwn(ctx)
	switch {
	case err != nil || s == nil:
		return err
	case own.leads() && slices.ContainsFunc(s.others, member.electable):
		return errors.New("it has just become the primary, and was not stopped")
	case !own.leads() && (own.Primary == "" || !s.outranks(own.Primary)):
		return nil
	}
	if err := notes.Set(noteStopping, own.startID()); err != nil || own.leads() {
		return err
	}
	if err := m.own().run(ctx, nil, "replSetFreeze", freezeSeconds); err != nil {
		if isRefusal(err) { // nothing is frozen, and a thaw would be refused too
			err = errors.Join(err, notes.Set(noteStopping, ""))
		}
		return fmt.Errorf("replSetFreeze: %w", err)
	}
	return nil
}

// Finish lets the member stand for election again, unless it has just handed over and would take the role back before its stop. After the
// restart of such a member it gives the role back and waits for that, so that a run neither goes on nor ends in the middle of it.
func (m *mongodb) Finish(ctx context.Context, notes driver.Notes) error {
	steppedDown, stopping := notes.Get(noteSteppedDown), notes.Get(noteStopping)
	if steppedDown+stopping == "" {
		return nil
	}
	own, s, err := m.readOwn(ctx)
	if err != nil || own.Writable {
		return err
	}
	switch own.startID() {
	case stopping: // the stop has not happened
		return m.thaw(ctx)
	case steppedDown:
		if s != nil && own.Primary != "" && s.outranks(own.Primary) {
			return nil
		}
		return m.thaw(ctx)
	}
	if stopping == "" || s != nil && own.Primary != "" && !own.leads() && !s.outranks(own.Primary) {
		return nil
	}
	by, err := time.Parse(time.RFC3339, notes.Get(noteReturnBy))
	if err != nil {
		by = time.Now().Add(returnPatience)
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

// handBack gives this member the role by a step-down of the primary, before MongoDB does so in its own way. That way is an election while the
// primary takes writes. Under load the candidate often loses it, and the set then has no primary for an election timeout.
func (m *mongodb) handBack(ctx context.Context, own *hello, s *set, notes driver.Notes) (err error) {
	const asideSeconds, holdSeconds = 10, 2 // the others stand aside, and writes wait, for at most this long
	ctx, cancel := context.WithTimeout(ctx, asideSeconds*time.Second)
	defer cancel()
	asking, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	primary, err := m.askPrimary(asking, own)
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
	rivals := slices.DeleteFunc(slices.Clone(s.others), func(other member) bool { return !other.electable() })
	if err := notes.Set(noteHandedBack, "tried"); err != nil || slices.ContainsFunc(rivals, func(other member) bool { return other.Priority > s.self.Priority }) {
		return err
	}
	defer func() { err = errors.Join(err, m.freeze(ctx, rivals, 0, notes)) }()
	if err := m.freeze(ctx, rivals, asideSeconds, notes); err != nil {
		return err
	}
	if err := m.loggedIn.Get(own.Primary).stepDown(ctx, asideSeconds, holdSeconds); err != nil {
		return fmt.Errorf("replSetStepDown on %s: %w", own.Primary, err)
	}
	return driver.Await(ctx, asideSeconds*time.Second, func(ctx context.Context) error { // the primary may have called one that stands aside
		if now, err := m.hello(ctx, m.config.Address); err != nil || now.leads() {
			return err
		}
		if err := m.own().run(ctx, nil, "replSetStepUp", 1); err != nil {
			return fmt.Errorf("replSetStepUp: %w", err)
		}
		return nil
	})
}

// freeze keeps other members from standing for election, or with 0 lets them again, even after ctx has ended. A failure is only a warning: it
// costs an election at most, and a freeze ends by itself.
func (m *mongodb) freeze(ctx context.Context, members []member, seconds int, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	verb := "freeze"
	if seconds == 0 {
		verb = "thaw"
	}
	for i, err := range driver.Each(members, func(other member) error { return m.loggedIn.Get(other.Host).run(ctx, nil, "replSetFreeze", seconds) }) {
		if err == nil || hasCode(err, codeNotSecondary) { // the primary refuses it
			continue
		}
		if err := driver.Warn(notes, "the driver could not %s %s for the return of the role: %s", verb, members[i].Host, err); err != nil {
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
