package mongo

import (
	"context"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// upgradedTogether is how many documents a migration step reads in one transaction.
const upgradedTogether = 500

// Upgrade implements store.Store.
func (s *Store) Upgrade(ctx context.Context, term int64, schema int) (record.Term, error) {
	if err := s.convertFirstFormat(ctx, term); err != nil {
		return record.Term{}, fmt.Errorf("upgrade the store: %w", err)
	}
	for {
		stored, err := s.Term(ctx)
		if err == nil && !stored.Upgrading && stored.Schema >= schema && stored.Term == term {
			return stored, nil
		}
		if err == nil && !stored.Upgrading {
			stored.Schema++
			err = s.setSchema(ctx, term, stored.Schema, true) // locks older versions out of the store
		}
		if err == nil {
			err = s.takeStep(ctx, term, stored.Schema, s.config.StepTo(stored.Schema))
		}
		if err == nil {
			err = s.setSchema(ctx, term, stored.Schema, false)
		}
		if err != nil {
			return record.Term{}, fmt.Errorf("upgrade the store: %w", err)
		}
	}
}

// convertFirstFormat converts any records of the first released version. Run records are converted last, so the conversion is
// complete if no old run is left.
func (s *Store) convertFirstFormat(ctx context.Context, term int64) error {
	doc, err := s.readTerms(ctx)
	if err != nil || doc.Format >= store.Format {
		return err
	}
	first := bson.D{{Key: "stages.0.pass_number", Value: bson.D{{Key: "$not", Value: bson.D{{Key: "$gt", Value: 0}}}}}}
	err = s.runs.FindOne(ctx, first, options.FindOne().SetProjection(byID(1))).Err()
	if err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
		return translate(err)
	}
	if err == nil {
		for _, step := range store.FirstFormat() {
			if err := s.takeStep(ctx, term, doc.Schema, step); err != nil {
				return err
			}
		}
	}
	return s.writeFenced(ctx, term, false, func(t *tx) error {
		_, err := s.terms.UpdateOne(t.ctx, byID(termsID), bson.D{{Key: "$set", Value: bson.D{{Key: "format", Value: store.Format}}}})
		return err
	})
}

// takeStep applies one migration step.
func (s *Store) takeStep(ctx context.Context, term int64, schema int, step store.Step) error {
	s.log.Info("migrating the store's records", "schema", schema, "step", step.Name)
	for collection, change := range step.Changes {
		if err := s.changeAll(ctx, term, s.db.Collection(collection), change); err != nil {
			return fmt.Errorf("change collection %s for schema %d: %w", collection, schema, err)
		}
	}
	return nil
}

func (s *Store) setSchema(ctx context.Context, term int64, schema int, upgrading bool) error {
	return s.writeFenced(ctx, term, false, func(t *tx) error {
		_, err := s.terms.UpdateOne(t.ctx, byID(termsID), bson.D{{Key: "$set", Value: bson.D{{Key: "schema", Value: schema}, {Key: "upgrading", Value: upgrading}}}})
		return err
	})
}

// changeAll applies a change to each document of a collection. It processes the documents in id order, with one transaction for each
// batch.
func (s *Store) changeAll(ctx context.Context, term int64, collection *mongo.Collection, change store.Change) error {
	filter := bson.D{}
	for {
		var last any
		err := s.writeFenced(ctx, term, false, func(t *tx) error {
			ctx := t.ctx
			last = nil
			// The decoded values have the same Go types as in a record.Document, except for timestamps.
			documents, err := findAll[map[string]any](ctx, collection, filter, options.Find().SetSort(byID(1)).SetLimit(upgradedTogether))
			if err != nil {
				return err
			}
			var updates []mongo.WriteModel
			for _, document := range documents {
				last = document["_id"]
				if update := updateOf(change(document)); len(update) > 0 {
					updates = append(updates, mongo.NewUpdateOneModel().SetFilter(byID(last)).SetUpdate(update))
				}
			}
			if len(updates) > 0 {
				_, err = collection.BulkWrite(ctx, updates)
			}
			return err
		})
		if err != nil || last == nil {
			return err
		}
		filter = byID(bson.D{{Key: "$gt", Value: last}})
	}
}

// updateOf returns an update that sets the given fields, or removes a field if its value is nil. The update is empty if there are no
// fields.
func updateOf(fields record.Document) bson.D {
	var set, unset, update bson.D
	for name, value := range fields {
		if value == nil {
			unset = append(unset, bson.E{Key: name, Value: ""})
		} else {
			set = append(set, bson.E{Key: name, Value: value})
		}
	}
	if set != nil {
		update = append(update, bson.E{Key: "$set", Value: set})
	}
	if unset != nil {
		update = append(update, bson.E{Key: "$unset", Value: unset})
	}
	return update
}
