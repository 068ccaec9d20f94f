package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rules for joining a cluster with an invitation. A machine that presents an invitation is called a guest.

// These errors say why an invitation does not admit a node. Each wraps ErrConflict.
var (
	ErrRevoked      = fmt.Errorf("the invitation was revoked: %w", ErrConflict)
	ErrExpired      = fmt.Errorf("the invitation has expired: %w", ErrConflict)
	ErrUsedUp       = fmt.Errorf("the invitation is used up: %w", ErrConflict)
	ErrNameTaken    = fmt.Errorf("the cluster already has a node with that name: %w", ErrConflict)
	ErrDisabledNode = fmt.Errorf("the node was disabled after the invitation was made: %w", ErrConflict)
)

// Admission holds the records that decide whether a machine may become a node. Invitation and Repeated are set only if the machine
// presents an invitation.
type Admission struct {
	Invitation record.Token
	Node       record.NodeKey // the node identity that the machine receives
	Repeated   bool           // true if the machine has joined with this invitation before
	// The stored records of that node. Each field is nil if there is no such record.
	Known     *record.Node
	Disabled  *record.DisabledNode
	Enrolment *record.Enrolment
}

// refusal returns the reason why the machine may not join, or nil.
func (a *Admission) refusal(at time.Time) error {
	token := &a.Invitation
	switch {
	case a.Repeated && a.Disabled == nil && a.Enrolment != nil && a.Enrolment.TokenID != token.ID: // another machine has replaced this machine
		return ErrNameTaken
	case a.distrusts(token) && !(a.Repeated && a.stillGuest()):
		return ErrDisabledNode
	case token.RevokedTS != nil:
		return ErrRevoked
	case !at.Before(token.ExpireTS):
		return ErrExpired
	case a.Repeated:
		return nil
	case token.UsedUp():
		return ErrUsedUp
	case token.Node == "" && (a.taken() || slices.ContainsFunc(token.Guests, func(g record.Guest) bool { return g.Node == a.Node.Node })):
		return ErrNameTaken
	}
	return nil
}

// stillGuest reports whether a machine that joined earlier is still enrolled as this node. It returns false if the node was disabled
// or the machine was replaced.
func (a *Admission) stillGuest() bool {
	return (a.Disabled == nil || a.Disabled.AtJoin) && (a.Enrolment == nil || a.Enrolment.TokenID == a.Invitation.ID)
}

// admissionBy verifies an invitation and prepares the joining machine's Admission. If the invitation names a node, that name
// overrides the name that the machine asked for.
func admissionBy(token record.Token, hash string, guest record.Guest) (Admission, error) {
	if token.Kind != record.TokenInvite || token.Hash != hash {
		return Admission{}, ErrNotFound
	}
	a := Admission{Invitation: token, Node: record.NodeKey{Cluster: token.Cluster, Node: guest.Node}}
	if token.Node != "" {
		a.Node.Node = token.Node
	}
	a.Repeated = slices.ContainsFunc(token.Guests, func(g record.Guest) bool { return g.Node == a.Node.Node && g.Machine == guest.Machine })
	return a, nil
}

// CheckInvitation is a dry run of Join. It returns ErrNotFound if no invitation has this id and hash. If the invitation refuses the
// machine, for example with ErrExpired, the Admission is returned along with the error.
func CheckInvitation(ctx context.Context, s Store, id, hash string, guest record.Guest, at time.Time) (Admission, error) {
	token, err := named[record.Token](ctx, s, "Tokens", TableTokens, id)
	if err != nil {
		return Admission{}, err
	}
	a, err := admissionBy(token, hash, guest)
	if err != nil {
		return a, err
	}
	if err := a.read(ctx, s); err != nil {
		return a, err
	}
	return a, a.refusal(at)
}

// Join admits a machine that presents an invitation, and returns the same errors as CheckInvitation. Joining again does not count
// against the invitation's limit. The node is enabled, unless the foreign() callback returns a reason to disable it. The callback
// may be called more than once.
func Join(ctx context.Context, s Store, term int64, id, hash string, guest record.Guest, at time.Time, foreign func(*Admission) string,
	request *record.RequestRecord) (a Admission, err error) {
	at = record.Time(at)
	err = changeAccess(ctx, s, "UseToken", term, request, TableTokens.key(id), func(tx Tx, key Key) (err error) {
		var token record.Token
		if err := tx.Get(key, &token); err != nil {
			return err
		}
		if a, err = admissionBy(token, hash, guest); err != nil {
			return err
		}
		if err := a.readIn(tx); err != nil {
			return err
		}
		if err := a.refusal(at); err != nil {
			return err
		}
		// The node is already running, so the joining machine may be a clone of the node's machine.
		if token.Node == "" && a.Known != nil && a.Known.Present {
			return ErrNameTaken
		}
		if err := a.enrol(tx, &token, at); err != nil {
			return err
		}
		guest.Node = a.Node.Node
		if guest.Foreign, err = a.disableIf(tx, foreign(&a), at); err != nil {
			return err
		}
		token.Guests = append(slices.DeleteFunc(slices.Clone(token.Guests), func(g record.Guest) bool { return g.Node == guest.Node }), guest)
		token.LastUseTS = &at
		return tx.Put(key, token)
	})
	return a, err
}

// disableIf disables the node if a reason is given. Otherwise it enables the node.
func (a *Admission) disableIf(tx Tx, reason string, at time.Time) (disabled bool, err error) {
	if reason == "" {
		return false, a.enable(tx)
	}
	a.Disabled = &record.DisabledNode{ClusterID: a.Node.Cluster, NodeID: a.Node.Node, Reason: reason, DisabledTS: at, AtJoin: true}
	return true, tx.Put(disabledKey(a.Node), *a.Disabled)
}

// Invitation reads an invitation to a cluster, or returns ErrNotFound.
func Invitation(ctx context.Context, s Store, cluster, id string) (record.Token, error) {
	token, err := named[record.Token](ctx, s, "Tokens", TableTokens, id)
	if err == nil && (token.Kind != record.TokenInvite || token.Cluster != cluster) {
		return record.Token{}, ErrNotFound
	}
	return token, err
}
