package handover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Answer answers a request that the control plane has forwarded from another node. See Handles.
func (m *Member) Answer(ctx context.Context, from, kind string, body []byte) (any, error) {
	if kind == kindDescribe {
		return m.Describe(ctx, true), nil
	}
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	r, _, err := m.read()
	switch known := r.Move.ID == req.ID && r.Move.Primary.Node == from && !r.isPrimary(); {
	case err != nil:
	case kind == kindPrepare && req.Move != nil && req.Move.ID == req.ID && req.Move.Primary.Node == from:
		if err := m.prepare(ctx, *req.Move); err != nil {
			return progress{Problem: new(problemOf(err))}, nil
		}
		r, _, err = m.read()
		return progress{Phase: r.Phase}, err
	case kind == kindProgress:
	case !known:
		return progress{}, nil
	case r.Phase != Prepared:
	case kind == kindTakeOver && r.isSuccessor() && req.Position != "":
		err = m.decide(ctx, r, req.Position)
	case kind == kindCallOff:
		err = m.giveUp(r, Cleaning, "the primary has called the hand-over off")
	}
	if err != nil && !errors.Is(err, errOvertaken) {
		return nil, err
	}
	return m.progress(req.ID), nil
}

func (m *Member) progress(id string) progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r := m.record; {
	case r.Move.ID != id:
		return progress{}
	case r.Why != "":
		return progress{r.Phase, &Problem{Cause: r.Why}}
	case m.trouble != nil:
		return progress{r.Phase, new(problemOf(m.trouble))}
	}
	return progress{Phase: m.record.Phase}
}

// prepare records a hand-over, and prepares the server. It finds the members by their IDs at the addresses of its own file.
func (m *Member) prepare(ctx context.Context, move Move) error {
	m.preparing.Lock()
	defer m.preparing.Unlock()
	move.Self = m.Node
	last, _, err := m.read()
	samePrimary := last.Move.Primary.Node == move.Primary.Node
	switch {
	case err != nil:
		return err
	case samePrimary && move.ID == last.Move.ID && last.Phase == Prepared:
		return m.Server.Prepare(ctx, last.Move)
	case samePrimary && move.ID <= last.Move.ID && time.Since(last.Since).Abs() < abandonAfter:
		return errors.New("it has got a later request of this primary")
	case last.Phase == Prepared && samePrimary: // the primary has given that hand-over up
		return errors.Join(errors.New("it has yet to undo an earlier preparation"), m.giveUp(last, Cleaning, "the primary has begun another hand-over"))
	case last.Phase.Open():
		return errors.New("an earlier hand-over has not ended")
	}
	own, err := m.Server.Describe(ctx)
	if err != nil {
		return err
	}
	all := m.askOthers(ctx)
	r := Record{Move: move, Phase: Prepared, OwnAt: all.own, PrimaryAt: all.addresses[move.Primary.ID], SuccessorAt: all.addresses[move.Successor.ID]}
	if r.isSuccessor() {
		r.SuccessorAt = m.Address
	}
	switch {
	case own.ID != move.Own().ID || r.isPrimary():
		return errors.New("it has restarted")
	case r.PrimaryAt == "" || r.SuccessorAt == "" || own.Source != move.Primary.ID || all.leader != r.PrimaryAt:
		return fmt.Errorf("it does not see %s as its primary, or does not see %s", move.Primary.Node, move.Successor.Node)
	}
	if err := m.WhileIdle(func() (err error) {
		_, err = m.save(last, r)
		return err
	}); err != nil {
		return err
	}
	return m.Server.Prepare(ctx, move)
}

// decide records that the successor takes over, or that it declines.
func (m *Member) decide(ctx context.Context, r Record, position string) error {
	r.Position = position
	err := m.awaitApplied(ctx, askTimeout, m.Address, position)
	if err == nil {
		if leader := m.askOthers(ctx).leader; leader != "" {
			err = fmt.Errorf("%s takes writes", leader)
		}
	}
	switch {
	case ctx.Err() != nil: // the checks prove nothing, and the primary asks again
		return ctx.Err()
	case err != nil:
		return m.giveUp(r, Cleaning, err.Error())
	}
	return m.enter(r, Taking)
}

// promote makes the successor the primary. If the decision is not fresh, the server or the others may have changed since.
func (m *Member) promote(ctx context.Context, r Record) error {
	m.mu.Lock()
	verified := m.verified
	m.verified = false
	m.mu.Unlock()
	if !verified {
		all := m.askOthers(ctx)
		if all.leader != "" {
			return m.supersede(r, all.leader)
		}
		own, _ := m.ask(ctx, m.Address)
		if err := all.mayBecomeWritable(r, r.Since, "take-over"); err != nil && !own.Leads {
			return err
		}
		if err := m.awaitApplied(ctx, askTimeout, m.Address, r.Position); err != nil {
			return reason.Errorf("it cannot be promoted yet: %w", err).Advise("start the server of %s if it is down", m.Node)
		}
	}
	if err := m.Server.Promote(ctx, r.Move); err != nil {
		return fmt.Errorf("its promotion has not ended: %w", err)
	}
	return m.enter(r, Arriving)
}

// errNoWriter is the trouble of a replica that sees neither the primary nor the successor take writes.
var errNoWriter = errors.New("the primary has ended its writes, and the successor has not taken over")

// watch lets a replica see for itself how the hand-over goes on. So a follower needs neither the control plane nor another agent.
func (m *Member) watch(ctx context.Context, r Record) error {
	successor, _ := m.ask(ctx, r.SuccessorAt)
	if !successor.Leads && time.Since(r.Since) < successorTimeout {
		return nil
	}
	primary, silent := m.ask(ctx, r.PrimaryAt)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case primary.Leads && (time.Since(r.Since).Abs() > abandonAfter || m.isCalledOff(ctx, r)):
		return m.giveUp(r, Cleaning, "the primary has kept its role")
	case primary.Leads:
		return nil
	case successor.Leads && r.isSuccessor():
		return m.supersede(r, m.Node)
	case successor.Leads:
		return m.enter(r, Following)
	}
	if leader := m.askOthers(ctx).leader; leader != "" && leader != r.PrimaryAt && leader != r.SuccessorAt {
		return m.giveUp(r, Cleaning, "somebody else has made "+leader+" the primary")
	} else if leader != "" || silent != nil { // the driver knows better what a silent primary means
		return nil
	}
	return reason.Errorf("%w", errNoWriter).Advise("start the agents of %s and %s, and the hand-over goes on", r.Move.Primary.Node, r.Move.Successor.Node)
}

// isCalledOff asks the primary's agent, at most once a second, because this agent may have been away when the primary told it.
func (m *Member) isCalledOff(ctx context.Context, r Record) bool {
	if time.Since(m.askedPrimary) < slowPoll {
		return false
	}
	m.askedPrimary = time.Now()
	p, err := m.send(ctx, askTimeout, r.Move.Primary.Node, kindProgress, request{ID: r.Move.ID})
	return err == nil && (p.Phase == Undone || p.Phase == "")
}

func (m *Member) cleanUp(ctx context.Context, r Record) error {
	m.preparing.Lock()
	defer m.preparing.Unlock()
	if err := m.Server.CleanUp(ctx, r.Move); err != nil {
		return fmt.Errorf("it has yet to undo its preparation: %w", err)
	}
	return m.enter(r, Declined)
}
