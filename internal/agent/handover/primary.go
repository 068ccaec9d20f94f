package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// closeBehind is how soon a successor must have applied what the primary has written, for the hand-over to begin.
	closeBehind = time.Second
	// successorTimeout is how long a fenced primary waits for the successor and its agent, before it takes its role back.
	successorTimeout = 10 * time.Second
	// prepareTimeout limits the preparation of a replica.
	prepareTimeout = 30 * time.Second
)

// NotBegunError is the error of a hand-over that has not touched the writes.
type NotBegunError struct{ Problem }

// HandOver takes a primary up to its release. Run does the rest, and undoes a hand-over that has failed here.
// The argument to is a node's name or a member's ID, or "" for the best successor. The caller must keep other work off the node.
func (m *Member) HandOver(ctx context.Context, to string, ignoreWork bool) error {
	last, _, err := m.read()
	if err == nil && last.Phase.Open() {
		err = errors.New("an earlier hand-over has not ended")
	}
	if err != nil {
		return &NotBegunError{problemOf(err)}
	}
	defer m.order()()
	r, err := m.choose(ctx, to, ignoreWork)
	if err == nil {
		r.Move.ID = nextID(last)
		r, err = m.save(last, r)
	}
	if err == nil {
		err = m.prepareAll(ctx, r)
	}
	if err != nil {
		return &NotBegunError{problemOf(err)}
	}
	fencing := r
	fencing.Phase, fencing.FencedAt = Fencing, time.Now()
	if r, err = m.save(r, fencing); err != nil {
		return &NotBegunError{problemOf(err)}
	}
	if r.Position, err = m.fence(ctx, r); err == nil {
		err = m.enter(r, Released)
	}
	if err != nil {
		_ = m.giveUp(r, Undoing, err.Error()) // Run undoes the phase Fencing too
	}
	return err
}

// order keeps Run from the record until the returned function is called.
func (m *Member) order() (end func()) {
	set := func(ordered bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ordered = ordered
	}
	set(true)
	return func() {
		set(false)
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// nextID returns an ID above the last one, even if the clock has gone back.
func nextID(last Record) string {
	before, _ := strconv.ParseInt(last.Move.ID, 10, 64)
	return fmt.Sprintf("%019d", max(time.Now().UnixNano(), before+1))
}

// choose returns the first record of a hand-over to the best successor that keeps up with the writes.
func (m *Member) choose(ctx context.Context, to string, ignoreWork bool) (Record, error) {
	o := m.Check(ctx, ignoreWork)
	if to != "" && len(o.Choices) > 0 {
		o.Choices = slices.DeleteFunc(o.Choices, func(c Choice) bool { return !c.Names(to) })
		if len(o.Choices) == 0 {
			return Record{}, new(Refusal("%s is not a direct replica whose agent has primary: hand_over", to))
		}
	}
	if problems := o.Best(); len(problems) > 0 {
		return Record{}, &problems[0]
	}
	position, err := m.Server.Position(ctx)
	if err != nil {
		return Record{}, err
	}
	all, fit := m.askOthers(ctx), slices.DeleteFunc(o.Choices, func(c Choice) bool { return len(c.Problems) > 0 })
	for _, c := range fit {
		r := Record{Move: c.Move, Phase: Prepared, OwnAt: all.own, PrimaryAt: m.Address, SuccessorAt: all.addresses[c.Move.Successor.ID]}
		if r.SuccessorAt != "" && m.awaitApplied(ctx, closeBehind, r.SuccessorAt, position) == nil {
			return r, nil
		}
	}
	return Record{}, fmt.Errorf("%s is more than %s behind", fit[0].Move.Successor.Node, closeBehind)
}

// awaitApplied waits until a server has applied the writes up to a position.
func (m *Member) awaitApplied(ctx context.Context, timeout time.Duration, address, position string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	last := errors.New("it does not answer")
	for began := time.Now(); ; {
		switch applied, err := m.Server.HasApplied(ctx, address, position); {
		case err == nil && applied:
			return nil
		case ctx.Err() == nil:
			last = cmp.Or(err, errors.New("it has not applied the primary's last writes"))
		}
		if !retry.Sleep(ctx, min(max(time.Since(began)/10, time.Millisecond), 5*quickPoll)) {
			return last
		}
	}
}

// prepareAll prepares the successor, then the followers, which may wait for its slots, and last the primary.
func (m *Member) prepareAll(ctx context.Context, r Record) error {
	prepare := func(member Profile) error {
		p, err := m.send(ctx, prepareTimeout, member.Node, kindPrepare, request{ID: r.Move.ID, Move: &r.Move})
		switch {
		case err != nil:
			return err
		case p.Problem != nil:
			return new(p.Problem.on(member.Node))
		case p.Phase != Prepared:
			return fmt.Errorf("%s has declined", member.Node)
		}
		return nil
	}
	if err := prepare(r.Move.Successor); err != nil {
		return err
	}
	if err := cmp.Or(each(r.Move.Followers, prepare)...); err != nil {
		return err
	}
	if err := m.Server.Prepare(ctx, r.Move); err != nil {
		return err
	}
	return m.awaitCloseBehind(ctx, r) // the preparation may have taken minutes
}

// awaitCloseBehind returns an error unless the successor is soon ready with all that the primary has written so far.
func (m *Member) awaitCloseBehind(ctx context.Context, r Record) error {
	position, err := m.Server.Position(ctx)
	if err != nil {
		return err
	}
	return m.awaitReady(ctx, 2*closeBehind, r, position)
}

// awaitReady waits until the successor has applied a position, and its agent says that it would take over.
func (m *Member) awaitReady(ctx context.Context, timeout time.Duration, r Record, position string) error {
	node, deadline := r.Move.Successor.Node, time.Now().Add(timeout)
	if err := m.awaitApplied(ctx, timeout, r.SuccessorAt, position); err != nil {
		return fmt.Errorf("%s is not ready after %s: %w", node, timeout, err)
	}
	for {
		p, err := m.send(ctx, max(time.Until(deadline), slowPoll), node, kindProgress, request{ID: r.Move.ID})
		switch {
		case err == nil && p.Phase == Prepared:
			return ctx.Err()
		case err == nil:
			return fmt.Errorf("%s has declined", node)
		case time.Now().After(deadline) || !retry.Sleep(ctx, 5*quickPoll):
			return err
		}
	}
}

// fence ends the writes, and returns the final position once the successor has all of them.
func (m *Member) fence(ctx context.Context, r Record) (position string, err error) {
	if m.Leave != nil {
		if err := m.Leave(ctx); err != nil {
			return "", fmt.Errorf("the clients could not be taken away: %w", err)
		}
		if err := m.awaitCloseBehind(ctx, r); err != nil { // the action may have taken long, and undoing it is quicker than undoing a fence
			return "", err
		}
	}
	if position, err = m.Server.Fence(ctx, r.Move); err != nil {
		return "", err
	}
	if err := m.awaitReady(ctx, successorTimeout, r, position); err != nil {
		return "", err
	}
	return position, m.Server.KeepFence(ctx, r.Move, position)
}

// undo gives the primary its role back. It is the only way to a lifted fence.
func (m *Member) undo(ctx context.Context, r Record) error {
	all := m.askOthers(ctx)
	if all.leader != "" {
		return m.supersede(r, all.leader)
	}
	if err := all.mayBecomeWritable(r, r.FencedAt, "reclaim"); err != nil {
		return err
	}
	if err := m.Server.Lift(ctx, r.Move); err != nil {
		return fmt.Errorf("it does not take writes again yet: %w", err)
	}
	return m.enter(r, Arriving)
}

// callOff tells the replicas that the role stays. A replica that misses this asks later.
func (m *Member) callOff(ctx context.Context, r Record) {
	each(r.Move.Replicas(), func(member Profile) error {
		_, err := m.send(ctx, askTimeout, member.Node, kindCallOff, request{ID: r.Move.ID})
		return err
	})
}

var errPromoting = errors.New("is being promoted")

// awaitSuccessor tells the successor to take over, until it leads or has declined.
func (m *Member) awaitSuccessor(ctx context.Context, r Record) error {
	node, kind := r.Move.Successor.Node, kindTakeOver
	unfenced := m.Server.KeepFence(ctx, r.Move, r.Position)
	if errors.Is(unfenced, ErrExtraWrites) {
		kind = kindCallOff
	}
	p, err := m.send(ctx, postTimeout, node, kind, request{ID: r.Move.ID, Position: r.Position})
	if p.declines() {
		why := node + " has declined"
		if p.Problem != nil {
			why += ": " + p.Problem.Cause
		}
		return m.giveUp(r, Undoing, why)
	}
	if peer, _ := m.ask(ctx, r.SuccessorAt); peer.Leads {
		r.Pause = time.Since(r.FencedAt)
		return m.enter(r, Following)
	}
	switch {
	case err != nil:
		err = reason.Errorf("%w", err).Advise("start that agent, its machine or the control plane, and the hand-over goes on. "+
			"If they stay away, repliagent hand-over status on %s names the way on", m.Node)
	case p.Problem != nil:
		err = new(p.Problem.on(node))
	case p.Phase == Taking:
		err = fmt.Errorf("%s %w", node, errPromoting)
	case p.Phase == Arriving || p.Phase == Moved:
		err = reason.Errorf("%s has taken over, but takes no writes that this agent can see", node).Advise("start the server of %s", node)
	default:
		err = reason.Errorf("the agent of %s has no record of declining, so it may have taken over", node).
			Advise("repliagent hand-over status on %s names the way on", m.Node)
	}
	return m.unlessSuperseded(ctx, r, r.SuccessorAt, err)
}

// Result describes a hand-over that has ended well.
type Result struct {
	To        string
	Followers []string // the old primary first
	// Pause is the time from just before the fence until this agent saw the successor take writes.
	Pause time.Duration
}

// AwaitOthers waits until the replicas have ended the hand-over that this primary has just ended. If the role has not moved, the result
// is empty, and the error says why.
func (m *Member) AwaitOthers(ctx context.Context, patience time.Duration) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r, _, err := m.read()
	if err != nil || r.Phase != Moved {
		return Result{}, cmp.Or(err, errors.New(cmp.Or(r.Why, "the hand-over was called off")))
	}
	result := Result{To: r.Move.Successor.Node, Followers: []string{m.Node}, Pause: r.Pause}
	for _, follower := range r.Move.Followers {
		result.Followers = append(result.Followers, follower.Node)
	}
	return result, cmp.Or(each(r.Move.Replicas(), func(member Profile) error { return m.awaitMember(ctx, r, member.Node) })...)
}

func (m *Member) awaitMember(ctx context.Context, r Record, node string) error {
	last := fmt.Errorf("the agent of %s does not answer", node)
	for began := time.Now(); ; {
		switch p, err := m.send(ctx, postTimeout, node, kindProgress, request{ID: r.Move.ID}); {
		case p.Phase == Moved:
			return nil
		case ctx.Err() != nil:
		case err != nil:
			last = err
		case !p.Phase.Open():
			return fmt.Errorf("%s has given the hand-over up, and may still follow %s", node, m.Node)
		case p.Problem != nil:
			last = new(p.Problem.on(node))
		}
		if !retry.Sleep(ctx, min(max(time.Since(began)/10, quickPoll), slowPoll)) {
			return last
		}
	}
}
