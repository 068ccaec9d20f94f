package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Upgrade runs all migration steps in one transaction.
func (s *Store) Upgrade(ctx context.Context, term int64, schema int) (record.Term, error) {
	var upgraded record.Term
	err := s.write(ctx, "upgrade the store", func(w *writer) (err error) {
		if err := w.fence(term); err != nil {
			return err
		}
		if upgraded, err = w.term(); err != nil {
			return err
		}
		var steps []store.Step
		if first, err := w.isFirstFormat(); err != nil {
			return err
		} else if first {
			steps = store.FirstFormat()
		}
		for upgraded.Schema < schema {
			upgraded.Schema++
			steps = append(steps, w.settings.StepTo(upgraded.Schema))
		}
		for _, step := range steps {
			s.log.Info("migrating the store's records", "schema", upgraded.Schema, "step", step.Name)
			for collection, change := range step.Changes {
				if err := w.changeAll(ctx, collection, change); err != nil {
					return fmt.Errorf("%s: %w", collection, err)
				}
			}
		}
		if err := w.setFormat(); err != nil {
			return err
		}
		return w.putTerm(upgraded)
	})
	return upgraded, err
}

// maybeFirstFormat reports whether the file may contain records from the first release. Older versions leave user_version at 0.
func (w *writer) maybeFirstFormat() (bool, error) {
	var format int
	err := w.row("PRAGMA user_version", nil, &format)
	return format < store.Format, err
}

// isFirstFormat reports whether any records from the first release remain. It checks only runs, because they are converted last.
func (w *writer) isFirstFormat() (bool, error) {
	if maybe, err := w.maybeFirstFormat(); err != nil || !maybe {
		return false, err
	}
	first, err := w.texts("SELECT id FROM playbook_runs_data WHERE ifnull(json_extract(doc, '$.stages[0].pass_number'), 0) = 0 LIMIT 1")
	return len(first) > 0, err
}

func (w *writer) setFormat() error {
	_, err := w.exec(fmt.Sprintf("PRAGMA user_version = %d", store.Format))
	return err
}

// changeAll applies a change to each record of a collection. The change must not alter any search column except a node's state.
func (w *writer) changeAll(ctx context.Context, collection string, change store.Change) error {
	at := slices.IndexFunc(tables, func(t table) bool { return t.name == collection })
	if at < 0 {
		return fmt.Errorf("there is no such collection: %w", store.ErrUnusable)
	}
	keys := tables[at].primary
	columns := strings.Count(keys, ",") + 1
	query := fmt.Sprintf("SELECT %s, doc FROM %s_data ", keys, collection)
	next := fmt.Sprintf("WHERE (%s) > %s ", keys, tuples(1, columns))
	update := fmt.Sprintf("UPDATE %s_data SET doc = ? WHERE (%s) = %s", collection, keys, tuples(1, columns))
	row := make([]any, columns+1)
	into := make([]any, columns+1)
	for i := range row {
		into[i] = &row[i]
	}
	for after, where := []any(nil), ""; ; after, where = slices.Clone(row[:columns]), next {
		if err := ctx.Err(); err != nil {
			return err
		}
		found, err := w.find(query+where+"ORDER BY "+keys+" LIMIT 1", after, into)
		if err != nil || !found {
			return err
		}
		var document record.Document
		if err := json.Unmarshal([]byte(row[columns].(string)), &document); err != nil {
			return err
		}
		fields := change(document)
		if len(fields) == 0 {
			continue
		}
		for name, value := range fields {
			document[name] = value
			if value == nil {
				delete(document, name)
			}
		}
		doc, err := json.Marshal(document)
		if err != nil {
			return err
		}
		if _, err := w.exec(update, append([]any{string(doc)}, row[:columns]...)...); err != nil {
			return err
		}
		if collection == "playbook_run_agents" && fields["state"] != nil {
			if _, err := w.exec("UPDATE playbook_run_agents_data SET state = ? WHERE (run_id, node) = (?, ?)", append([]any{fields["state"]}, row[:columns]...)...); err != nil {
				return err
			}
		}
	}
}

// find reads the first row, if there is one.
func (w *writer) find(query string, args []any, into []any) (bool, error) {
	err := w.row(query, args, into...)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}
