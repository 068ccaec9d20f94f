package mongo

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// encodedRequests holds the encoded idempotency keys and audit entries of requests.
type encodedRequests struct{ keys, audit []any }

func (s *database) encodeRequests(requests []record.RequestRecord) (encoded encodedRequests, err error) {
	for _, key := range store.KeysOf(requests) {
		raw, err := encode("idempotency key "+key.Key, keyDocument{ID: key.Key, IdempotencyRecord: key, FinishTS: store.KeyFinishTS(key)})
		if err != nil {
			return encoded, err
		}
		encoded.keys = append(encoded.keys, raw)
	}
	encoded.audit, err = s.encodeAudit(store.AuditOf(requests))
	return encoded, err
}

// insertRequests inserts request records inside a transaction. It returns errRefused if a record already exists.
func (s *database) insertRequests(ctx context.Context, encoded encodedRequests) error {
	if err := insert(ctx, s.keys, encoded.keys); err != nil {
		return refuseDuplicate(err)
	}
	return refuseDuplicate(insert(ctx, s.audit, encoded.audit))
}

// explainRequests returns why insertRequests refused one of the requests, or nil if all are new.
func (s *database) explainRequests(ctx context.Context, requests []record.RequestRecord) error {
	for _, key := range store.KeysOf(requests) {
		switch recorded, err := s.recordOf(ctx, key.Key); {
		case err == nil:
			return store.KeyIsRecorded(recorded, key)
		case !errors.Is(err, store.ErrNotFound):
			return fmt.Errorf("idempotency key %s: %w", key.Key, err)
		}
	}
	for _, entry := range store.AuditOf(requests) {
		switch recorded, err := s.isAudited(ctx, entry.ID); {
		case err != nil:
			return err
		case recorded:
			return store.AuditIsRecorded(entry.ID)
		}
	}
	return nil
}

// IdempotencyRecord implements store.Store.
func (s *database) IdempotencyRecord(ctx context.Context, key, digest string) (record.IdempotencyRecord, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	recorded, err := s.recordOf(ctx, key)
	if err != nil {
		return record.IdempotencyRecord{}, fmt.Errorf("idempotency key %s: %w", key, err)
	}
	if err := store.MatchDigest(recorded, digest); err != nil {
		return record.IdempotencyRecord{}, err
	}
	return recorded, nil
}

func (s *database) recordOf(ctx context.Context, key string) (record.IdempotencyRecord, error) {
	var doc keyDocument
	err := s.keys.FindOne(ctx, byID(key)).Decode(&doc)
	return doc.IdempotencyRecord, translate(err)
}
