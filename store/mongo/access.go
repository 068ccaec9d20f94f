package mongo

import (
	"context"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
)

// AccessRevision implements store.Store.
func (s *database) AccessRevision(ctx context.Context) (int64, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	doc, err := s.readTerms(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the revision of tokens and bindings: %w", err)
	}
	return doc.AccessRevision, nil
}

// TouchTokens implements store.Store. It uses no transaction, because non-leader replicas call it too. If such a replica died, no
// other replica could abort its open transaction.
func (s *database) TouchTokens(ctx context.Context, used map[string]time.Time) error {
	if len(used) == 0 {
		return nil
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var updates []mongo.WriteModel
	for id, at := range used {
		updates = append(updates, mongo.NewUpdateOneModel().SetFilter(byID(id)).
			SetUpdate(bson.D{{Key: "$max", Value: bson.D{{Key: "last_use_ts", Value: record.Time(at)}}}}))
	}
	if _, err := s.tokens.BulkWrite(ctx, updates, options.BulkWrite().SetOrdered(false)); err != nil {
		return fmt.Errorf("record when tokens were used: %w", translate(err))
	}
	return nil
}
