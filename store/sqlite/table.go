package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// List implements store.Store.
func (s *Store) List(ctx context.Context, query store.Query, each func(store.Decode) error) error {
	key := keyColumns(query.Table)
	var where conditions
	if query.Name != "" {
		where.and(key+" = ?", query.Name)
	} else if query.After != "" {
		where.and(key+" > ?", query.After)
	}
	if query.ExpiresAfter != nil {
		where.and("expire_ms > ?", query.ExpiresAfter.UnixMilli())
	}
	statement := fmt.Sprintf("SELECT doc FROM %s_data WHERE %s ORDER BY %s LIMIT ?", query.Table, &where, key)
	err := s.read(ctx, "query", statement, append(where.args, cmp.Or(query.Limit, -1)), func(row *sql.Rows) error {
		return each(func(into any) error { return scanJSON(row, into) })
	})
	// The table may not exist yet, because an upgraded replica serves callers before Init has run.
	if (query.Table == store.TableEnrolments || query.Table == store.TableConditions) && lacksTable(err) {
		return nil
	}
	return err
}

// Write implements store.Store.
func (s *Store) Write(ctx context.Context, write store.Write) error {
	return s.write(ctx, "transaction", func(w *writer) error {
		if err := w.fence(write.Term); err != nil {
			return err
		}
		return write.Do(tx{w})
	})
}

// tx implements store.Tx.
type tx struct{ *writer }

func tableOf(name store.Table) *table {
	return &tables[slices.IndexFunc(tables, func(t table) bool { return t.name == string(name) })]
}

func keyColumns(name store.Table) string { return tableOf(name).primary }

func keyValues(key store.Key) (values []any) {
	for _, part := range key.Parts {
		values = append(values, part)
	}
	return values
}

// fromKey returns the FROM and WHERE clauses that select one record. keyValues() supplies the values for the placeholders.
func fromKey(key store.Key) string {
	return fmt.Sprintf("FROM %s_data WHERE (%s) = %s", key.Table, keyColumns(key.Table), tuples(1, len(key.Parts)))
}

func (t tx) get(into any, query string, args ...any) error {
	var doc []byte
	if err := t.row(query, args, &doc); errors.Is(err, sql.ErrNoRows) {
		return store.ErrNotFound
	} else if err != nil {
		return err
	}
	return json.Unmarshal(doc, into)
}

// executor runs a statement that returns no rows.
type executor func(statement string, args ...any) error

func (t tx) run(statement string, args ...any) error {
	_, err := t.exec(statement, args...)
	return err
}

func put(run executor, value any, table store.Table, columns string, values ...any) error {
	doc, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return run(fmt.Sprintf("REPLACE INTO %s_data (%s, doc) VALUES %s", table, columns, tuples(1, len(values)+1)), append(values, string(doc))...)
}

func putRecord(run executor, key store.Key, value any) error {
	if token, ok := value.(record.Token); ok {
		return put(run, token, key.Table, "id, expire_ms", token.ID, token.ExpireTS.UnixMilli())
	}
	return put(run, value, key.Table, keyColumns(key.Table), keyValues(key)...)
}

func (t tx) Get(key store.Key, into any) error {
	return t.get(into, "SELECT doc "+fromKey(key), keyValues(key)...)
}

func (t tx) Put(key store.Key, value any) error { return putRecord(t.run, key, value) }

func (t tx) Delete(key store.Key) error {
	return t.deleteOne("DELETE "+fromKey(key), keyValues(key)...)
}

func (t tx) LatestPlaybook(name string) (latest record.Playbook, err error) {
	err = t.get(&latest, "SELECT doc FROM playbooks_data WHERE name = ? ORDER BY revision DESC LIMIT 1", name)
	return latest, err
}

func (t tx) AddPlaybook(playbook record.Playbook) error {
	return put(t.run, playbook, "playbooks", "name, revision", playbook.Name, playbook.Revision)
}

func (t tx) SetPlaybookText(name string, revision int64, text string) error {
	_, err := t.exec("UPDATE playbooks_data SET doc = json_set(doc, '$.text', ?) WHERE name = ? AND revision = ?", text, name, revision)
	return err
}

func (t tx) Record(request *record.RequestRecord) error {
	return t.insertRequests(store.RequestList(request))
}

func (t tx) AccessChanged() error {
	latest, err := t.term()
	if err != nil {
		return err
	}
	latest.AccessRevision++
	return t.putTerm(latest)
}
