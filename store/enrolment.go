package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rules for enrolling a machine as a node, and for replacing the node's previous machine.

// enrolmentKey joins the cluster ID and the node ID, because a Query supports only single-part keys. IDs never contain a slash.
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

// Replacements reads the enrolments that replaced a machine, and so invalidate older certificates. Call it after Access(). A
// replacement also enables its node, so in the opposite order a caller could see the node enabled but miss the replacement.
func Replacements(ctx context.Context, s Store) ([]record.Enrolment, error) {
	all, err := list[record.Enrolment](ctx, s, Query{Call: "Access", Table: TableEnrolments})
	return slices.DeleteFunc(all, func(e record.Enrolment) bool { return !e.Replaces }), err
}

// readIn loads a.Known, a.Disabled and a.Enrolment inside a transaction.
func (a *Admission) readIn(tx Tx) (err error) {
	node := a.Node
	if a.Known, err = find[record.Node](tx, TableNodes.key(node.Cluster, node.Node)); err != nil {
		return err
	}
	if a.Disabled, err = find[record.DisabledNode](tx, disabledKey(node)); err != nil {
		return err
	}
	a.Enrolment, err = find[record.Enrolment](tx, enrolmentKey(node))
	return err
}

// read loads a.Known, a.Disabled and a.Enrolment outside a transaction.
func (a *Admission) read(ctx context.Context, from Store) error {
	node := a.Node
	if known, err := from.Node(ctx, node); err == nil {
		a.Known = &known
	} else if !errors.Is(err, ErrNotFound) {
		return err
	}
	disabled, err := list[record.DisabledNode](ctx, from, Query{Call: "Access", Table: TableDisabled})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(disabled, func(d record.DisabledNode) bool { return d.Key() == node }); i >= 0 {
		a.Disabled = &disabled[i]
	}
	a.Enrolment, err = Enrolment(ctx, from, node)
	return err
}

// disabledTS returns the time at which the node was last disabled, even if its machine has been replaced since. It returns nil if
// the node was never disabled.
func (a *Admission) disabledTS() *time.Time {
	switch {
	case a.Disabled != nil:
		return &a.Disabled.DisabledTS
	case a.Enrolment != nil:
		return a.Enrolment.DisabledTS
	}
	return nil
}

// distrusts reports whether a token was created before the node was disabled. Such a token may have been stolen with the machine.
func (a *Admission) distrusts(token *record.Token) bool {
	at := a.disabledTS()
	return at != nil && !(&record.DisabledNode{DisabledTS: *at}).Admits(token)
}

// taken reports whether the node's name is in use, even by a machine whose agent has never started.
func (a *Admission) taken() bool {
	return a.Known != nil || a.Enrolment != nil && !a.Enrolment.Forgotten
}

// enrol registers a machine as this node, after the machine has presented the token.
func (a *Admission) enrol(tx Tx, token *record.Token, at time.Time) error {
	before := a.Enrolment
	if before != nil && before.TokenID == token.ID { // the same machine enrols again, so its first certificate stays valid
		before.Forgotten = false
		return tx.Put(enrolmentKey(a.Node), *before)
	}
	if before != nil && !at.After(before.EnrolledTS) { // keep enrolments in order despite clock skew between replicas
		at = before.EnrolledTS.Add(time.Millisecond)
	}
	// A token for a specific node always counts as a replacement. The store may not know the old machine, for example after a restore.
	replaces := token.Node != "" || before != nil || a.Known != nil || a.Disabled != nil
	return a.putEnrolment(tx, record.Enrolment{TokenID: token.ID, EnrolledTS: at, Replaces: replaces})
}

func (a *Admission) putEnrolment(tx Tx, next record.Enrolment) error {
	next.ClusterID, next.NodeID, next.DisabledTS = a.Node.Cluster, a.Node.Node, a.disabledTS()
	a.Enrolment = &next
	return tx.Put(enrolmentKey(a.Node), next)
}

// enable enables the node if it is disabled.
func (a *Admission) enable(tx Tx) error {
	if a.Disabled == nil {
		return nil
	}
	a.Disabled = nil
	return tx.Delete(disabledKey(a.Node))
}

// ReplaceNode enables a node, and invalidates its certificates that were issued before the given time. The node need not exist in
// the store.
func ReplaceNode(ctx context.Context, s Store, term int64, node record.NodeKey, since time.Time, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "EnableNode", term, request, enrolmentKey(node), func(tx Tx, _ Key) error {
		a := Admission{Node: node}
		if err := a.readIn(tx); err != nil {
			return err
		}
		if err := a.putEnrolment(tx, record.Enrolment{EnrolledTS: record.Time(since), Replaces: true}); err != nil {
			return err
		}
		return a.enable(tx)
	})
}

// freeName releases a node's name, so that a machine with any invitation can take it.
func freeName(tx Tx, node record.NodeKey) error {
	enrolment, err := find[record.Enrolment](tx, enrolmentKey(node))
	if err != nil || enrolment == nil {
		return err
	}
	enrolment.Forgotten = true
	return tx.Put(enrolmentKey(node), *enrolment)
}
