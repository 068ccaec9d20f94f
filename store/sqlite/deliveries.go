package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// delivery reads the delivery record for a run and a hook. It returns nil if there is none.
func (w *writer) delivery(runID, hook string) (*record.Delivery, error) {
	var doc string
	err := w.row("SELECT doc FROM deliveries_data WHERE run_id = ? AND hook = ?", []any{runID, hook}, &doc)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	found := new(record.Delivery)
	return found, json.Unmarshal([]byte(doc), found)
}

func (w *writer) putDelivery(delivery record.Delivery) error {
	doc, err := json.Marshal(delivery)
	if err == nil {
		_, err = w.exec("INSERT INTO deliveries_data (run_id, hook, doc) VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET doc = excluded.doc",
			delivery.RunID, delivery.Hook, string(doc))
	}
	return err
}

// commitDeliveries writes the deliveries of a commit.
func (w *writer) commitDeliveries(committed []record.Delivery) error {
	for _, delivery := range committed {
		stored, err := w.delivery(delivery.RunID, delivery.Hook)
		if err == nil {
			err = w.putDelivery(store.CommittedDelivery(stored, delivery))
		}
		if err != nil {
			return fmt.Errorf("save the delivery to hook %s: %w", delivery.Hook, err)
		}
	}
	return nil
}

// SaveDelivery replaces a delivery.
func (s *Store) SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error) {
	var next record.Delivery
	err := s.write(ctx, fmt.Sprintf("save the delivery to hook %s for run %s", delivery.Hook, delivery.RunID), func(w *writer) error {
		if err := w.fence(term); err != nil {
			return err
		}
		if err := w.insertRequests(store.RequestList(request)); err != nil {
			return err
		}
		stored, err := w.delivery(delivery.RunID, delivery.Hook)
		if err != nil {
			return err
		}
		if stored == nil {
			return store.ErrNotFound
		}
		var keep bool
		if next, keep, err = store.SavedDelivery(*stored, delivery); err != nil {
			return err
		}
		if keep {
			return w.putDelivery(next)
		}
		return w.deleteOne("DELETE FROM deliveries_data WHERE run_id = ? AND hook = ?", delivery.RunID, delivery.Hook)
	})
	return next, err
}

// Delivery reads the delivery record for a run and a hook. The record tracks the events that have not been sent to the hook.
func (s *Store) Delivery(ctx context.Context, runID, hook string) (record.Delivery, error) {
	what := fmt.Sprintf("read the delivery to hook %s for run %s", hook, runID)
	var found []record.Delivery
	err := s.read(ctx, what, "SELECT doc FROM deliveries_data WHERE run_id = ? AND hook = ?", []any{runID, hook}, appendJSON(&found))
	return first(s, what, found, err)
}

// Deliveries pages through the delivery records of one hook, or of all hooks.
func (s *Store) Deliveries(ctx context.Context, hook string, page store.Page) ([]record.Delivery, string, error) {
	var where conditions
	if page.Cursor != "" {
		var run, name string
		if err := parseCursor(page.Cursor, "deliveries "+hook, &run, &name); err != nil {
			return nil, "", err
		}
		where.and("(run_id, hook) > (?, ?)", run, name)
	}
	if hook != "" {
		where.and("hook = ?", hook)
	}
	var found []record.Delivery
	err := s.read(ctx, "list pending hook deliveries", "SELECT doc FROM deliveries_data WHERE "+where.String()+" ORDER BY run_id, hook LIMIT ?",
		append(where.args, limitOf(page)), appendJSON(&found))
	found, next := trim(found, page, func(last record.Delivery) string { return formatCursor("deliveries "+hook, last.RunID, last.Hook) })
	return found, next, err
}
