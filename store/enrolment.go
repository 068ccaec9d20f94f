package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// The rules by which a machine becomes a node, and replaces the one before it.

// enrolmentKey has one part, so that a Query can name it. No id has a slash.
func enrolmentKey(node record.NodeKey) Key {
	return TableEnrolments.key(node.Cluster + "/" + node.Node)
}

// Enrolment reads the enrolment of a node. It returns nil if there is none.
func Enrolment(ctx context.Context, s Store, node record.NodeKey) (*record.Enrolment, error) {
	found, err := named[record.Enrolment](ctx, s, "Access", TableEnrolments, enrolmentKey(node).Parts[0])
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return &found, err
}

// Replacements reads the enrolments because of which certificates are refused. Call it after Access: a replacement enables its node, and
// in the other order the node could be read as enabled, but not as replaced.
func Replacements(ctx context.Context, s Store) ([]record.Enrolment, error) {
	all, err := list[record.Enrolment](ctx, s, Query{Call: "Access", Table: TableEnrolments})
	return slices.DeleteFunc(all, func(e record.Enrolment) bool { return !e.Replaces }), err
}

// Standing is what the store knows about the name of a node. Each pointer is nil if there is no such record.
type Standing struct {
	Node      record.NodeKey
	Known     *record.Node
	Disabled  *record.DisabledNode
	Enrolment *record.Enrolment
}

func standingIn(tx Tx, node record.NodeKey) (s Standing, err error) {
	s.Node = node
	if s.Known, err = find[record.Node](tx, TableNodes.key(node.Cluster, node.Node)); err != nil {
		return s, err
	}
	if s.Disabled, err = find[record.DisabledNode](tx, disabledKey(node)); err != nil {
		return s, err
	}
	s.Enrolment, err = find[record.Enrolment](tx, enrolmentKey(node))
	return s, err
}

// readStanding is standingIn without a transaction.
func readStanding(ctx context.Context, from Store, node record.NodeKey) (s Standing, err error) {
	s.Node = node
	if known, err := from.Node(ctx, node); err == nil {
		s.Known = &known
	} else if !errors.Is(err, ErrNotFound) {
		return s, err
	}
	disabled, err := list[record.DisabledNode](ctx, from, Query{Call: "Access", Table: TableDisabled})
	if err != nil {
		return s, err
	}
	if i := slices.IndexFunc(disabled, func(d record.DisabledNode) bool { return d.Key() == node }); i >= 0 {
		s.Disabled = &disabled[i]
	}
	s.Enrolment, err = Enrolment(ctx, from, node)
	return s, err
}

// disabledTS returns when the node, or a machine that it has replaced, was disabled last. It returns nil if none was.
func (s *Standing) disabledTS() *time.Time {
	switch {
	case s.Disabled != nil:
		return &s.Disabled.DisabledTS
	case s.Enrolment != nil:
		return s.Enrolment.DisabledTS
	}
	return nil
}

// distrusts reports whether a token was made before the node was disabled. It may then have been stolen with the machine.
func (s *Standing) distrusts(token *record.Token) bool {
	at := s.disabledTS()
	return at != nil && !(&record.DisabledNode{DisabledTS: *at}).Admits(token)
}

// taken reports whether a machine has the name, even if its agent has never started.
func (s *Standing) taken() bool {
	return s.Known != nil || s.Enrolment != nil && !s.Enrolment.Forgotten
}

// enrol records that the bearer of a token is the node now.
func (s *Standing) enrol(tx Tx, token *record.Token, at time.Time) error {
	before := s.Enrolment
	if before != nil && before.TokenID == token.ID { // the same machine again: its first certificate stays valid
		before.Forgotten = false
		return tx.Put(enrolmentKey(s.Node), *before)
	}
	if before != nil && !at.After(before.EnrolledTS) { // the clocks of replicas need not agree
		at = before.EnrolledTS.Add(time.Millisecond)
	}
	// A token for one node also replaces a machine that this store does not know, as after a restore.
	replaces := token.Node != "" || before != nil || s.Known != nil || s.Disabled != nil
	return s.putEnrolment(tx, record.Enrolment{TokenID: token.ID, EnrolledTS: at, Replaces: replaces})
}

func (s *Standing) putEnrolment(tx Tx, next record.Enrolment) error {
	next.ClusterID, next.NodeID, next.DisabledTS = s.Node.Cluster, s.Node.Node, s.disabledTS()
	s.Enrolment = &next
	return tx.Put(enrolmentKey(s.Node), next)
}

// enable enables the node if it is disabled.
func (s *Standing) enable(tx Tx) error {
	if s.Disabled == nil {
		return nil
	}
	s.Disabled = nil
	return tx.Delete(disabledKey(s.Node))
}

// ReplaceNode enables a node, known or not, and has its certificates from before a time refused.
func ReplaceNode(ctx context.Context, s Store, term int64, node record.NodeKey, since time.Time, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "EnableNode", term, request, enrolmentKey(node), func(tx Tx, _ Key) error {
		standing, err := standingIn(tx, node)
		if err != nil {
			return err
		}
		if err := standing.putEnrolment(tx, record.Enrolment{EnrolledTS: record.Time(since), Replaces: true}); err != nil {
			return err
		}
		return standing.enable(tx)
	})
}

// freeName lets a machine with any invitation take the name of a node.
func freeName(tx Tx, node record.NodeKey) error {
	enrolment, err := find[record.Enrolment](tx, enrolmentKey(node))
	if err != nil || enrolment == nil {
		return err
	}
	enrolment.Forgotten = true
	return tx.Put(enrolmentKey(node), *enrolment)
}
