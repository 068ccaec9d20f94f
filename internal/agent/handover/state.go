package handover

import (
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// State is what an open hand-over means for a node. The zero value stands for none.
type State struct {
	// Why says what the node does or waits for. It is nil unless a hand-over is open, or its record is damaged.
	Why *reason.Reason
	// Unsettled is true while the server's role is not what the others should rely on.
	Unsettled bool
	// NoWrites is true if the shard takes no writes because of the hand-over.
	NoWrites bool
	// Stuck is true if, besides, the hand-over waits for something that has failed.
	Stuck bool
	// MayStop is true if a stop of the server cannot prolong a pause of writes, and may be what it needs.
	MayStop bool
	// Fenced is true while only the hand-over may make this server writable.
	Fenced bool
}

// State describes the open hand-over.
func (m *Member) State() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.load(); err != nil {
		return State{Why: reason.From(record.ReasonUnfinished, err), Unsettled: true, Fenced: true}
	}
	r := m.record
	if !r.Phase.Open() {
		return State{}
	}
	s := State{Unsettled: r.Phase != Prepared && r.Phase != Cleaning, MayStop: r.Phase == Following || r.Phase == Cleaning}
	s.Fenced = r.isPrimary() && s.Unsettled && r.Phase != Arriving
	s.NoWrites = s.Unsettled && r.Phase != Following && (r.Phase != Arriving || m.trouble != nil) || errors.Is(m.trouble, errNoWriter)
	s.Stuck = s.NoWrites && m.trouble != nil && !errors.Is(m.trouble, errPromoting) && time.Since(r.Since) > askTimeout
	what := fmt.Sprintf("%s is handing its role over to %s", r.Move.Primary.Node, r.Move.Successor.Node)
	switch {
	case r.Why != "":
		what = fmt.Sprintf("the hand-over from %s to %s is being undone, because %s", r.Move.Primary.Node, r.Move.Successor.Node, r.Why)
	case r.Phase == Following || r.Phase == Arriving:
		what = fmt.Sprintf("%s has handed its role over to %s", r.Move.Primary.Node, r.Move.Successor.Node)
	}
	key := record.ReasonRoleMoving
	if m.trouble != nil && time.Since(r.Since) > successorTimeout {
		key = record.ReasonUnfinished
	}
	s.Why = reason.New(key, "%s", what)
	if m.trouble != nil && time.Since(r.Since) > askTimeout { // a step often fails at its first tries
		s.Why = reason.New(key, "%s; %w", what, reason.Of(m.trouble))
	}
	return s
}
