package mongo

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *database) encodeAudit(entries []record.AuditEntry) ([]any, error) {
	var docs []any
	for _, entry := range entries {
		raw, err := encode("audit entry "+entry.ID, auditDocument{ID: entry.ID, AuditEntry: entry, ExpireTS: s.config.AuditExpireTS()})
		if err != nil {
			return nil, err
		}
		docs = append(docs, raw)
	}
	return docs, nil
}

func (s *database) isAudited(ctx context.Context, id string) (bool, error) {
	count, err := s.audit.CountDocuments(ctx, byID(id))
	if err != nil {
		return false, fmt.Errorf("audit entry %s: %w", id, translate(err))
	}
	return count > 0, nil
}

// SaveAudit implements store.Store.
func (s *database) SaveAudit(ctx context.Context, entries []record.AuditEntry) error {
	docs, err := s.encodeAudit(entries)
	if err != nil || len(docs) == 0 {
		return err
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	_, err = s.audit.InsertMany(ctx, docs, options.InsertMany().SetOrdered(false))
	if err != nil && !onlyDuplicates(err) {
		return fmt.Errorf("save audit entries: %w", translate(err))
	}
	return nil
}

// onlyDuplicates reports whether a bulk write failed only with duplicate key errors.
func onlyDuplicates(err error) bool {
	var bulk mongo.BulkWriteException
	return errors.As(err, &bulk) && bulk.WriteConcernError == nil &&
		!slices.ContainsFunc(bulk.WriteErrors, func(failure mongo.BulkWriteError) bool { return !mongo.IsDuplicateKeyError(failure) })
}

// AuditEntries implements store.Store.
func (s *database) AuditEntries(ctx context.Context, filter store.AuditFilter, page store.Page) ([]record.AuditEntry, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	const list = "audit"
	after, ok, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list audit entries: %w", err)
	}
	where := auditWhere(filter)
	if ok {
		at := time.UnixMilli(after.Time)
		where = append(where, bson.E{Key: "$or", Value: bson.A{
			bson.D{{Key: "ts", Value: bson.D{{Key: "$lt", Value: at}}}},
			bson.D{{Key: "ts", Value: at}, {Key: "_id", Value: bson.D{{Key: "$lt", Value: after.Key}}}},
		}})
	}
	find := options.Find().SetSort(bson.D{{Key: "ts", Value: -1}, {Key: "_id", Value: -1}})
	entries, next, err := readPage(ctx, s.audit, where, find, page.Limit, func(last *record.AuditEntry) store.Position {
		return store.Position{List: list, Time: last.TS.UnixMilli(), Key: last.ID}
	})
	if err != nil {
		return nil, "", fmt.Errorf("list audit entries: %w", err)
	}
	return entries, next, nil
}

func auditWhere(filter store.AuditFilter) bson.D {
	where := bson.D{}
	for _, equal := range [][2]string{
		{"operation", filter.Operation}, {"target.cluster", filter.Cluster}, {"target.run_id", filter.RunID}, {"result", string(filter.Result)},
	} {
		if equal[1] != "" {
			where = append(where, bson.E{Key: equal[0], Value: equal[1]})
		}
	}
	if filter.OperationPart != "" {
		where = append(where, bson.E{Key: "operation", Value: bson.Regex{Pattern: regexp.QuoteMeta(filter.OperationPart)}})
	}
	if filter.Caller != "" {
		where = append(where, bson.E{Key: "$and", Value: bson.A{bson.D{{Key: "$or", Value: bson.A{
			bson.D{{Key: "caller.name", Value: filter.Caller}}, bson.D{{Key: "caller.on_behalf_of", Value: filter.Caller}},
		}}}}})
	}
	span := bson.D{}
	if !filter.Since.IsZero() {
		span = append(span, bson.E{Key: "$gte", Value: record.Time(filter.Since)})
	}
	if !filter.Until.IsZero() {
		span = append(span, bson.E{Key: "$lt", Value: record.Time(filter.Until)})
	}
	if len(span) > 0 {
		where = append(where, bson.E{Key: "ts", Value: span})
	}
	return where
}
