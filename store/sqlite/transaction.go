package sqlite

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/replicante-io/playbooks/store"
)

// insertRows is how many rows one statement of insertMany inserts.
const insertRows = 64

var errClosed = fmt.Errorf("closed: %w", store.ErrUnavailable)

// exclusively runs do() while holding writeLock. It gives up waiting for the lock when ctx ends.
func (f *file) exclusively(ctx context.Context, do func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-f.closed:
		return errClosed
	case <-f.writeLock:
		defer func() { f.writeLock <- struct{}{} }()
		return do()
	}
}

// begin runs do() in a transaction of its own. The caller holds writeLock.
func (f *file) begin(ctx context.Context, do func(w *writer) error) error {
	// Statements ignore ctx, because a running statement waits only for the disk.
	_, err := f.writer.exec("BEGIN IMMEDIATE")
	if err == nil {
		err = do(f.writer)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		_, err = f.writer.exec("COMMIT")
	}
	if err != nil {
		// The rollback fails if SQLite has rolled back already. If it fails for another reason, the next BEGIN fails
		// too, and the rollback is tried again.
		_, _ = f.conn.ExecContext(context.Background(), "ROLLBACK")
	}
	return err
}

// writer runs statements on the write connection, inside a transaction.
type writer struct {
	conn     *sql.Conn
	settings store.Config
	prepared map[string]*sql.Stmt
}

func (w *writer) prepare(query string) (*sql.Stmt, error) {
	if prepared, ok := w.prepared[query]; ok {
		return prepared, nil
	}
	prepared, err := w.conn.PrepareContext(context.Background(), query)
	if err == nil {
		w.prepared[query] = prepared
	}
	return prepared, err
}

// exec runs a statement, and returns the number of changed rows.
func (w *writer) exec(query string, args ...any) (int64, error) {
	prepared, err := w.prepare(query)
	if err != nil {
		return 0, err
	}
	result, err := prepared.Exec(args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// deleteOne runs a DELETE statement. It returns store.ErrNotFound if no row matches.
func (w *writer) deleteOne(query string, args ...any) error {
	deleted, err := w.exec(query, args...)
	if err == nil && deleted == 0 {
		err = store.ErrNotFound
	}
	return err
}

// row reads the first row of a query. It returns sql.ErrNoRows if there is no row.
func (w *writer) row(query string, args []any, into ...any) error {
	prepared, err := w.prepare(query)
	if err != nil {
		return err
	}
	return prepared.QueryRow(args...).Scan(into...)
}

// texts runs a query that selects one text column, and returns the values.
func (w *writer) texts(query string, args ...any) ([]string, error) {
	prepared, err := w.prepare(query)
	if err != nil {
		return nil, err
	}
	rows, err := prepared.Query(args...)
	if err != nil {
		return nil, err
	}
	var found []string
	err = forEach(rows, func(row *sql.Rows) error {
		var text string
		err := row.Scan(&text)
		found = append(found, text)
		return err
	})
	return found, err
}

// insertMany inserts many rows. Each statement consists of the "insert" argument, which must end in VALUES, the placeholders, and
// the "conflict" argument. A statement inserts either a full batch (insertRows) or a single row, so that only two statements need to
// be prepared.
func (w *writer) insertMany(insert, conflict string, columns int, values []any) error {
	for len(values) > 0 {
		rows := 1
		if len(values) >= insertRows*columns {
			rows = insertRows
		}
		if _, err := w.exec(insert+tuples(rows, columns)+conflict, values[:rows*columns]...); err != nil {
			return err
		}
		values = values[rows*columns:]
	}
	return nil
}
