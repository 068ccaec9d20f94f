package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rules for tokens, bindings and disabled nodes. Each change is one Store.Write. The request argument may be nil.

// TokenKept is how long a token stays in the store after it expires.
const TokenKept = 7 * 24 * time.Hour

// Access reads the usable tokens, all bindings and all disabled nodes, each sorted by key. The records are at least as new as the
// result's Revision.
func Access(ctx context.Context, s Store) (access record.Access, err error) {
	now := time.Now()
	if access.Revision, err = s.AccessRevision(ctx); err != nil {
		return record.Access{}, err
	}
	if access.Tokens, err = list[record.Token](ctx, s, Query{Call: "Access", Table: TableTokens, ExpiresAfter: &now}); err != nil {
		return record.Access{}, err
	}
	if access.Bindings, err = Bindings(ctx, s); err != nil {
		return record.Access{}, err
	}
	if access.Disabled, err = list[record.DisabledNode](ctx, s, Query{Call: "Access", Table: TableDisabled}); err != nil {
		return record.Access{}, err
	}
	access.Tokens = slices.DeleteFunc(access.Tokens, func(token record.Token) bool { return !token.Usable(now) })
	return access, nil
}

// Bindings reads all bindings.
func Bindings(ctx context.Context, s Store) ([]record.Binding, error) {
	return list[record.Binding](ctx, s, Query{Call: "Access", Table: TableBindings})
}

// changeAccess changes a record that affects access, such as a token or a binding, and increments the access revision in the same
// transaction.
func changeAccess(ctx context.Context, s Store, call string, term int64, request *record.RequestRecord, key Key, do func(Tx, Key) error) error {
	return change(ctx, s, Write{Call: call, Term: term}, request, key, func(tx Tx, key Key) error {
		if err := do(tx, key); err != nil {
			return err
		}
		return tx.AccessChanged()
	})
}

// Tokens pages through all tokens by id, including those that can no longer be used.
func Tokens(ctx context.Context, s Store, page Page) ([]record.Token, string, error) {
	return paged(ctx, s, "Tokens", TableTokens, page, func(token *record.Token) string { return token.ID })
}

// SaveToken stores a new token. It returns ErrExists if a token with this ID already exists.
func SaveToken(ctx context.Context, s Store, term int64, token record.Token, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "SaveToken", term, request, TableTokens.key(token.ID), func(tx Tx, key Key) error {
		if stored, err := find[record.Token](tx, key); stored != nil {
			return cmp.Or(err, ErrExists)
		}
		return tx.Put(key, token)
	})
}

// UseToken consumes a node's enrolment token, records the enrolment, enables the node, and returns the token. Only one call can succeed
// for a token. It returns ErrConflict if the token is not valid for this node and time, or was created before the node was disabled.
// It returns ErrNameTaken if the name is in use, unless the token names the node.
func UseToken(ctx context.Context, s Store, term int64, id string, node record.NodeKey, at time.Time, request *record.RequestRecord) (record.Token, error) {
	at = record.Time(at)
	var token record.Token
	err := changeAccess(ctx, s, "UseToken", term, request, TableTokens.key(id), func(tx Tx, key Key) error {
		token = record.Token{}
		if err := tx.Get(key, &token); err != nil {
			return err
		}
		if !token.Enrols(node, at) {
			return fmt.Errorf("the token cannot enrol this node: %w", ErrConflict)
		}
		a := Admission{Node: node}
		if err := a.readIn(tx); err != nil {
			return err
		}
		if a.distrusts(&token) {
			return fmt.Errorf("the token was created before the node was disabled: %w", ErrConflict)
		}
		if token.Node == "" && a.taken() {
			return ErrNameTaken
		}
		if err := a.enrol(tx, &token, at); err != nil {
			return err
		}
		if err := a.enable(tx); err != nil {
			return err
		}
		token.LastUseTS = &at
		return tx.Put(key, token)
	})
	if err != nil {
		return record.Token{}, err
	}
	return token, nil
}

// RevokeToken revokes a token, or returns ErrNotFound. Revoking a token again does not change its RevokedTS.
func RevokeToken(ctx context.Context, s Store, term int64, id string, at time.Time, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "RevokeToken", term, request, TableTokens.key(id), func(tx Tx, key Key) error {
		var token record.Token
		if err := tx.Get(key, &token); err != nil || token.RevokedTS != nil {
			return err
		}
		token.RevokedTS = new(record.Time(at))
		return tx.Put(key, token)
	})
}

// SaveBinding inserts or replaces a binding.
func SaveBinding(ctx context.Context, s Store, term int64, binding record.Binding, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "SaveBinding", term, request, TableBindings.key(binding.ID), func(tx Tx, key Key) error { return tx.Put(key, binding) })
}

// DeleteBinding deletes a binding, or returns ErrNotFound.
func DeleteBinding(ctx context.Context, s Store, term int64, id string, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "DeleteBinding", term, request, TableBindings.key(id), Tx.Delete)
}

func disabledKey(node record.NodeKey) Key { return TableDisabled.key(node.Cluster, node.Node) }

// DisableNode disables a node. The node need not exist in the store.
func DisableNode(ctx context.Context, s Store, term int64, disabled record.DisabledNode, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "DisableNode", term, request, disabledKey(disabled.Key()), func(tx Tx, key Key) error { return tx.Put(key, disabled) })
}

// EnableNode enables a node. It returns ErrNotFound if the node is not disabled.
func EnableNode(ctx context.Context, s Store, term int64, node record.NodeKey, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "EnableNode", term, request, disabledKey(node), Tx.Delete)
}

// ForgetNode deletes a node and releases its name, or returns ErrNotFound. It also disables the node, unless the argument "disabled"
// is nil.
func ForgetNode(ctx context.Context, s Store, term int64, node record.NodeKey, disabled *record.DisabledNode, request *record.RequestRecord) error {
	return changeAccess(ctx, s, "ForgetNode", term, request, TableNodes.key(node.Cluster, node.Node), func(tx Tx, key Key) error {
		if err := tx.Delete(key); err != nil {
			return err
		}
		if err := freeName(tx, node); err != nil || disabled == nil {
			return err
		}
		return tx.Put(disabledKey(node), *disabled)
	})
}
