package sqlite

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Init creates any missing tables and the installation id, and applies the configured TTL.
func (s *Store) Init(ctx context.Context) error {
	f, err := s.connect(ctx)
	if err == nil && !f.ready.Load() && checkNeverUsed(s.path, "empty") != nil {
		s.log.Warn("the store has vanished, and an empty one takes its place; if you have a backup, restore it instead", "file", s.path)
	}
	if err == nil {
		err = f.exclusively(ctx, func() error { return f.init(ctx, s.settings) })
	}
	if err == nil {
		// A failure is not fatal, because the store works without the marker file and the next Init tries again.
		if err := markUsed(s.path); err != nil {
			s.log.Warn("cannot record that the store is in use, so its loss may go unnoticed", "error", err)
		}
	}
	return s.wrap("set up the store", err)
}

func (f *file) init(ctx context.Context, settings store.Config) error {
	if f.ready.Load() {
		// Ignore the caller's timeout. Building an index in a large file may take longer, and then every attempt would be rolled back.
		ctx := context.WithoutCancel(ctx)
		return f.begin(ctx, func(w *writer) error {
			if err := w.createMissing(ctx); err != nil { // a file from an earlier version may lack tables or indexes
				return err
			}
			term, err := w.term()
			if err != nil || !settings.ChangeTTL(&term) {
				return err
			}
			return w.putTerm(term)
		})
	}
	// These pragmas cannot be set inside a transaction. Both are stored in the file.
	for _, pragma := range []string{"page_size = 8192", "journal_mode = WAL"} {
		if _, err := f.conn.ExecContext(ctx, "PRAGMA "+pragma); err != nil {
			return err
		}
	}
	err := f.begin(ctx, func(w *writer) error {
		if err := w.createMissing(ctx); err != nil {
			return err
		}
		if err := w.setFormat(); err != nil {
			return err
		}
		return w.putTerm(settings.NewTerm(rand.Text()))
	})
	if err == nil {
		err = atomicfile.SyncDirectory(filepath.Dir(f.path))
	}
	if err == nil {
		f.ready.Store(true)
	}
	return err
}

// createMissing creates missing tables and indexes, and recreates any view whose definition differs from this version's.
func (w *writer) createMissing(ctx context.Context) error {
	for _, definition := range append(definitions(), fmt.Sprintf("PRAGMA application_id = %d", applicationID)) {
		if _, err := w.conn.ExecContext(ctx, definition); err != nil {
			return fmt.Errorf("%s: %w", definition, err)
		}
	}
	for _, table := range tables {
		var have string
		err := w.conn.QueryRowContext(ctx, "SELECT sql FROM sqlite_schema WHERE type = 'view' AND name = ?", table.name).Scan(&have)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		if have == table.view() {
			continue
		}
		for _, statement := range []string{"DROP VIEW IF EXISTS " + table.name, table.view()} {
			if _, err := w.conn.ExecContext(ctx, statement); err != nil {
				return fmt.Errorf("%s: %w", statement, err)
			}
		}
	}
	return nil
}

func (w *writer) putTerm(term record.Term) error {
	doc, err := json.Marshal(term)
	if err == nil {
		_, err = w.exec("INSERT INTO terms_data (id, doc) VALUES (1, ?) ON CONFLICT DO UPDATE SET doc = excluded.doc", string(doc))
	}
	return err
}

func (w *writer) term() (record.Term, error) {
	var doc string
	var term record.Term
	if err := w.row("SELECT doc FROM terms_data", nil, &doc); err != nil {
		return term, err
	}
	return term, json.Unmarshal([]byte(doc), &term)
}

// fence refuses a term that is not the latest. Reading the terms record is enough, because there are no concurrent writers.
func (w *writer) fence(term int64) error {
	latest, err := w.term()
	switch {
	case err != nil:
		return err
	case latest.Term > term:
		return fmt.Errorf("term %d has begun, but this request belongs to term %d: %w", latest.Term, term, store.ErrStaleTerm)
	case latest.Term < term:
		return fmt.Errorf("the latest term is %d, this is term %d: %w", latest.Term, term, store.ErrConflict)
	}
	return nil
}

// Ping checks that the terms record can be read.
func (s *Store) Ping(ctx context.Context) error {
	_, err := s.Term(ctx)
	return err
}

// Term reads the terms record.
func (s *Store) Term(ctx context.Context) (record.Term, error) {
	var term record.Term
	f, err := s.connect(ctx)
	if err == nil && !f.ready.Load() {
		err = fmt.Errorf("%s is not set up, run `replicore store init`: %w", s.path, store.ErrNotFound)
	}
	if err != nil {
		return term, s.wrap("read the term", err)
	}
	err = s.read(ctx, "read the term", "SELECT doc FROM terms_data", nil, func(row *sql.Rows) error {
		return scanJSON(row, &term)
	})
	return term, err
}

// BeginTerm begins a new term.
func (s *Store) BeginTerm(ctx context.Context, floor int64) (record.Term, error) {
	var term record.Term
	err := s.write(ctx, "begin a term", func(w *writer) (err error) {
		if term, err = w.term(); err != nil {
			return err
		}
		if term.Term, err = store.NextTerm(term, floor); err != nil {
			return err
		}
		if err := w.putTerm(term); err != nil {
			return err
		}
		first, err := w.maybeFirstFormat()
		term.Upgrading = term.Upgrading || first
		return err
	})
	return term, err
}
