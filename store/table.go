package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Table names a collection that the database treats as plain key-value records. The functions of this package enforce the rules for
// these records.
type Table string

// The tables have the same names in every database.
const (
	TableSchedules  Table = "schedules"
	TableFreezes    Table = "freezes"
	TableClusters   Table = "clusters"
	TableTokens     Table = "tokens"
	TableBindings   Table = "bindings"
	TableDisabled   Table = "disabled_nodes"
	TableEnrolments Table = "enrolments"
	TableConditions Table = "conditions"
	TableNodes      Table = "nodes" // inserted and replaced only by SaveNodes
)

// Key identifies one record. Parts is a single name or id, or a cluster ID followed by a node ID.
type Key struct {
	Table Table
	Parts []string
}

func (t Table) key(parts ...string) Key { return Key{t, parts} }

// Query selects records of a table, in the order of their keys. Empty fields select all.
type Query struct {
	Call         string // the metrics label for this read
	Table        Table
	Name, After  string     // Name selects one key, and After selects all greater keys; both need single-part keys
	ExpiresAfter *time.Time // only for tokens
	Limit        int
}

// Decode unmarshals one record. Pass a pointer to a value of the record's type.
type Decode func(into any) error

// Write is one transaction over tables.
type Write struct {
	Call string // the metrics label for this write
	Term int64
	// Do is the body of the transaction. It may be retried, and each attempt starts without the writes of earlier attempts. If Do
	// returns an error, nothing is written.
	Do func(tx Tx) error
	// Shared says that the write is small and rarely refused, so that it may share a transaction with others.
	Shared bool
}

// Tx is a transaction. Write.Do must return every error from these methods except ErrNotFound. It must not read a record after
// changing it.
type Tx interface {
	// Get reads a record, Put inserts or replaces it, and Delete deletes it. Get and Delete return ErrNotFound if there is none.
	Get(key Key, into any) error
	Put(key Key, value any) error
	Delete(key Key) error
	// LatestPlaybook reads the latest revision of a playbook, or returns ErrNotFound. AddPlaybook inserts a revision.
	LatestPlaybook(name string) (record.Playbook, error)
	AddPlaybook(playbook record.Playbook) error
	// SetPlaybookText replaces the text of a revision that exists.
	SetPlaybookText(name string, revision int64, text string) error
	// Record stores a request record, which may be nil. Like Store.Create, it fails if the request is already recorded.
	Record(request *record.RequestRecord) error
	// AccessChanged increments the revision that Store.AccessRevision reads.
	AccessChanged() error
}

func list[T any](ctx context.Context, s Store, query Query) (found []T, err error) {
	err = s.List(ctx, query, func(decode Decode) error { return appendDecoded(&found, decode) })
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", query.Table, err)
	}
	return found, nil
}

func named[T any](ctx context.Context, s Store, call string, table Table, name string) (none T, err error) {
	found, err := list[T](ctx, s, Query{Call: call, Table: table, Name: name, Limit: 1})
	switch {
	case err != nil:
		return none, err
	case len(found) == 0 || name == "":
		return none, fmt.Errorf("read %s of %s: %w", name, table, ErrNotFound)
	}
	return found[0], nil
}

func paged[T any](ctx context.Context, s Store, call string, table Table, page Page, nameOf func(*T) string) ([]T, string, error) {
	after, _, err := ParseCursor(string(table), page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list %s: %w", table, err)
	}
	query := Query{Call: call, Table: table, After: after.Key}
	if page.Limit > 0 {
		query.Limit = page.Limit + 1
	}
	found, err := list[T](ctx, s, query)
	found, next := Trim(found, page.Limit, func(last *T) Position { return Position{List: string(table), Key: nameOf(last)} })
	return found, next, err
}

// find reads a record in a transaction. It returns nil if there is none.
func find[T any](tx Tx, key Key) (*T, error) {
	found := new(T)
	err := tx.Get(key, found)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return found, err
}

// RecordRequest stores the idempotency key and the audit entry of a request that writes nothing else.
func RecordRequest(ctx context.Context, s Store, term int64, request *record.RequestRecord) error {
	return s.Write(ctx, Write{Call: "RecordRequest", Term: term, Do: func(tx Tx) error { return tx.Record(request) }})
}

// change modifies one record, and stores the request record in the same transaction.
func change(ctx context.Context, s Store, write Write, request *record.RequestRecord, key Key, do func(Tx, Key) error) error {
	write.Do = func(tx Tx) error {
		if err := tx.Record(request); err != nil {
			return err
		}
		return do(tx, key)
	}
	if err := s.Write(ctx, write); err != nil {
		return fmt.Errorf("change %s of %s: %w", strings.Join(key.Parts, "/"), key.Table, err)
	}
	return nil
}
