package store

import (
	"errors"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rule of a restore: it gives back no access that the former store had taken away. It also keeps the conditions of
// clusters, because they say which incidents are open at the hooks' receivers.

// ErrNoFormerStore means that a restore has found nothing to compare its backup with.
var ErrNoFormerStore = errors.New("there is no former store of this installation")

// ComparedTables are the tables that a restore reads from both the backup and the former store.
var ComparedTables = []Table{TableTokens, TableBindings, TableDisabled, TableEnrolments, TableConditions}

// Compared holds the records of ComparedTables.
type Compared struct {
	tokens     []record.Token
	bindings   []record.Binding
	disabled   []record.DisabledNode
	enrolments []record.Enrolment
	conditions []record.ConditionRecord
}

// Add adds a record. It ignores those of other tables.
func (c *Compared) Add(table Table, decode Decode) error {
	switch table {
	case TableTokens:
		return appendDecoded(&c.tokens, decode)
	case TableBindings:
		return appendDecoded(&c.bindings, decode)
	case TableDisabled:
		return appendDecoded(&c.disabled, decode)
	case TableEnrolments:
		return appendDecoded(&c.enrolments, decode)
	case TableConditions:
		return appendDecoded(&c.conditions, decode)
	}
	return nil
}

func appendDecoded[T any](list *[]T, decode Decode) error {
	*list = append(*list, *new(T))
	return decode(&(*list)[len(*list)-1])
}

// Logins lists means of access. Nodes stands for certificates of those nodes.
type Logins struct {
	Tokens   []record.Token
	Bindings []record.Binding
	Nodes    []record.NodeKey
}

// Restored is the result of a restore.
type Restored struct {
	TakenTS time.Time // when the backup was taken; zero if it does not say
	Copy    string    // the file with the former store, or ""
	// Unread says why the former store could not be compared with the backup. If it is nil, Logins has the logins of the backup that stay
	// revoked. Otherwise it has the tokens and bindings that are valid again.
	Unread error
	Logins Logins
}

// restoredStore is a store that holds a backup, and that nobody can use yet.
type restoredStore interface {
	Put(key Key, value any) error
	Delete(key Key) error
}

// Reconcile changes a restored store, and sets r.Logins. It ignores the former store unless r.Unread is nil.
func (r *Restored) Reconcile(to restoredStore, backup, former *Compared, now time.Time) error {
	if r.Unread != nil {
		for _, token := range backup.tokens {
			if token.Usable(now) {
				r.Logins.Tokens = append(r.Logins.Tokens, token)
			}
		}
		r.Logins.Bindings = backup.bindings
		return nil
	}
	if err := errors.Join(r.keepTokens(to, backup, former, now), r.keepUnbound(to, backup, former), r.keepNodes(to, backup, former)); err != nil {
		return err
	}
	for _, c := range former.conditions {
		if err := to.Put(TableConditions.key(c.Cluster), c); err != nil {
			return err
		}
	}
	return nil
}

func indexed[K comparable, T any](list []T, keyOf func(*T) K) map[K]*T {
	index := make(map[K]*T, len(list))
	for i := range list {
		index[keyOf(&list[i])] = &list[i]
	}
	return index
}

// keepTokens keeps what has been revoked or used. That includes the tokens that the backup lacks, because a later restore may bring them.
func (r *Restored) keepTokens(to restoredStore, backup, former *Compared, now time.Time) error {
	restored := indexed(backup.tokens, func(t *record.Token) string { return t.ID })
	for _, token := range former.tokens {
		old := restored[token.ID]
		if token.Usable(now) && (old == nil || len(token.Guests) <= len(old.Guests)) || old != nil && !old.Usable(now) {
			continue
		}
		if old != nil && !token.Usable(now) {
			r.Logins.Tokens = append(r.Logins.Tokens, token)
		}
		if err := to.Put(TableTokens.key(token.ID), token); err != nil {
			return err
		}
	}
	return nil
}

// keepUnbound deletes the bindings that the former store lacks. A deleted binding leaves no record, so this also deletes those that an
// earlier restore has lost.
func (r *Restored) keepUnbound(to restoredStore, backup, former *Compared) error {
	present := indexed(former.bindings, func(b *record.Binding) string { return b.ID })
	for _, binding := range backup.bindings {
		if present[binding.ID] != nil {
			continue
		}
		r.Logins.Bindings = append(r.Logins.Bindings, binding)
		if err := to.Delete(TableBindings.key(binding.ID)); err != nil {
			return err
		}
	}
	return nil
}

// keepNodes keeps the certificates of disabled, forgotten and replaced machines refused.
func (r *Restored) keepNodes(to restoredStore, backup, former *Compared) error {
	refused := map[record.NodeKey]bool{}
	report := func(node record.NodeKey, isNews bool) {
		if isNews && !refused[node] {
			refused[node], r.Logins.Nodes = true, append(r.Logins.Nodes, node)
		}
	}
	disabled, enrolled := indexed(backup.disabled, (*record.DisabledNode).Key), indexed(backup.enrolments, (*record.Enrolment).Key)
	for _, d := range former.disabled {
		if old := disabled[d.Key()]; old == nil || d.DisabledTS.After(old.DisabledTS) {
			report(d.Key(), old == nil)
			if err := to.Put(disabledKey(d.Key()), d); err != nil {
				return err
			}
		}
	}
	for _, e := range former.enrolments {
		if old := enrolled[e.Key()]; old == nil || e.EnrolledTS.After(old.EnrolledTS) {
			e.Replaces = e.Replaces || old != nil
			report(e.Key(), e.Replaces)
			if err := to.Put(enrolmentKey(e.Key()), e); err != nil {
				return err
			}
		}
	}
	return nil
}
