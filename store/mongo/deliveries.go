package mongo

import (
	"context"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// deliveryDocument is a stored delivery. It gets the finish_ts of its run, and expires with the run.
type deliveryDocument struct {
	ID              string `bson:"_id"`
	record.Delivery `bson:",inline"`
	FinishTS        *time.Time `bson:"finish_ts,omitempty"`
}

func deliveryID(run, hook string) string { return run + "/" + hook }

// storedDeliveries reads the stored versions of deliveries, by id.
func (s *database) storedDeliveries(ctx context.Context, deliveries ...record.Delivery) (map[string]deliveryDocument, error) {
	var ids []string
	for _, delivery := range deliveries {
		ids = append(ids, deliveryID(delivery.RunID, delivery.Hook))
	}
	docs, _, err := readPage[deliveryDocument](ctx, s.deliveries, byID(bson.D{{Key: "$in", Value: ids}}), options.Find(), 0, nil)
	stored := map[string]deliveryDocument{}
	for _, doc := range docs {
		stored[doc.ID] = doc
	}
	return stored, err
}

// commitDeliveries writes the deliveries of commits, in their transaction.
func (s *database) commitDeliveries(ctx context.Context, committed []record.Delivery) error {
	if len(committed) == 0 {
		return nil
	}
	stored, err := s.storedDeliveries(ctx, committed...)
	if err != nil {
		return err
	}
	var writes []mongo.WriteModel
	for _, delivery := range committed {
		id := deliveryID(delivery.RunID, delivery.Hook)
		doc, exists := stored[id]
		var before *record.Delivery
		if exists {
			before = &doc.Delivery
		}
		doc.ID, doc.Delivery = id, store.CommittedDelivery(before, delivery)
		writes = append(writes, mongo.NewReplaceOneModel().SetFilter(byID(id)).SetReplacement(doc).SetUpsert(true))
	}
	_, err = s.deliveries.BulkWrite(ctx, writes)
	return err
}

// saveDelivery replaces or deletes a delivery, in a transaction.
func (s *database) saveDelivery(ctx context.Context, delivery record.Delivery) (record.Delivery, error) {
	where := byID(deliveryID(delivery.RunID, delivery.Hook))
	var doc deliveryDocument
	if err := s.deliveries.FindOne(ctx, where).Decode(&doc); err != nil {
		return record.Delivery{}, err
	}
	next, keep, err := store.SavedDelivery(doc.Delivery, delivery)
	doc.Delivery = next
	if err == nil && keep {
		_, err = s.deliveries.ReplaceOne(ctx, where, doc)
	} else if err == nil {
		_, err = s.deliveries.DeleteOne(ctx, where)
	}
	return next, err
}

// SaveDelivery implements store.Store.
func (s *Store) SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error) {
	var next record.Delivery
	write := func(ctx context.Context) (err error) {
		next, err = s.saveDelivery(ctx, delivery)
		return err
	}
	var err error
	if request == nil {
		err = s.writeUnderTerm(ctx, term, write)
	} else {
		err = s.writeFenced(ctx, term, false, func(t *tx) error {
			if err := t.Record(request); err != nil {
				return err
			}
			return write(t.ctx)
		})
	}
	if err != nil {
		return next, fmt.Errorf("save the delivery to hook %s for run %s: %w", delivery.Hook, delivery.RunID, err)
	}
	return next, nil
}

// Delivery implements store.Store.
func (s *database) Delivery(ctx context.Context, runID, hook string) (record.Delivery, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var doc deliveryDocument
	if err := s.deliveries.FindOne(ctx, byID(deliveryID(runID, hook))).Decode(&doc); err != nil {
		return record.Delivery{}, fmt.Errorf("the delivery to hook %s for run %s: %w", hook, runID, translate(err))
	}
	return doc.Delivery, nil
}

// Deliveries implements store.Store.
func (s *database) Deliveries(ctx context.Context, hook string, page store.Page) ([]record.Delivery, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	list := "deliveries of " + hook
	after, ok, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list pending hook deliveries: %w", err)
	}
	where := bson.D{}
	if hook != "" {
		where = append(where, bson.E{Key: "hook", Value: hook})
	}
	if ok {
		where = append(where, bson.E{Key: "_id", Value: bson.D{{Key: "$gt", Value: after.Key}}})
	}
	found, next, err := readPage(ctx, s.deliveries, where, options.Find().SetSort(byID(1)), page.Limit, func(last *record.Delivery) store.Position {
		return store.Position{List: list, Key: deliveryID(last.RunID, last.Hook)}
	})
	if err != nil {
		return nil, "", fmt.Errorf("list pending hook deliveries: %w", err)
	}
	return found, next, nil
}
