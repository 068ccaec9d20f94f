package sqlite

import (
	"database/sql"
	"encoding/json"
	"runtime"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/store"
)

// itemError reports which item could not be encoded as JSON, and why.
type itemError struct {
	index int
	err   error
}

func (e *itemError) Error() string { return e.err.Error() }

// Unwrap makes the error match ErrNotStorable.
func (e *itemError) Unwrap() []error { return []error{store.ErrNotStorable, e.err} }

// encode marshals each item to JSON. Any error is an itemError.
func encode[T any](items []T) ([]string, error) {
	docs := make([]string, len(items))
	err := parallel(len(items), func(from, to int) error {
		var doc strings.Builder
		encoder := json.NewEncoder(&doc)
		for i := from; i < to; i++ {
			doc.Reset()
			if err := encoder.Encode(&items[i]); err != nil {
				return &itemError{i, err}
			}
			docs[i] = strings.TrimSuffix(doc.String(), "\n")
		}
		return nil
	})
	return docs, err
}

// decode unmarshals each JSON document.
func decode[T any](docs []string) ([]T, error) {
	items := make([]T, len(docs))
	err := parallel(len(docs), func(from, to int) error {
		for i := from; i < to; i++ {
			if err := json.Unmarshal([]byte(docs[i]), &items[i]); err != nil {
				return err
			}
		}
		return nil
	})
	return items, err
}

// parallel splits n items into ranges, calls work() for the ranges concurrently, and waits. A small n is handled in one call.
func parallel(n int, work func(from, to int) error) error {
	parts := min(runtime.GOMAXPROCS(0), 1+n/128)
	if parts == 1 {
		return work(0, n)
	}
	var group errgroup.Group
	for part := range parts {
		group.Go(func() error { return work(part*n/parts, (part+1)*n/parts) })
	}
	return group.Wait()
}

// scanJSON reads the row's columns as JSON.
func scanJSON(row *sql.Rows, values ...any) error {
	docs := make([]sql.RawBytes, len(values))
	columns := make([]any, len(values))
	for i := range docs {
		columns[i] = &docs[i]
	}
	if err := row.Scan(columns...); err != nil {
		return err
	}
	for i, doc := range docs {
		if err := json.Unmarshal(doc, values[i]); err != nil {
			return err
		}
	}
	return nil
}

// appendJSON returns a row callback that decodes a single JSON column and appends the value to items.
func appendJSON[T any](items *[]T) func(row *sql.Rows) error {
	return func(row *sql.Rows) error {
		var item T
		err := scanJSON(row, &item)
		*items = append(*items, item)
		return err
	}
}

// appendTexts returns a row callback that appends a text column to docs and sets *found. A NULL row only sets *found. Such a row
// means that the run exists but has no matching records.
func appendTexts(docs *[]string, found *bool) func(row *sql.Rows) error {
	return func(row *sql.Rows) error {
		*found = true
		var doc sql.NullString
		err := row.Scan(&doc)
		if doc.Valid {
			*docs = append(*docs, doc.String)
		}
		return err
	}
}
