package store

import (
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rules for request records that all Store implementations share.

// MatchDigest returns ErrKeyReused if the recorded request has a different digest.
func MatchDigest(recorded record.IdempotencyRecord, digest string) error {
	if recorded.Digest != digest {
		return fmt.Errorf("idempotency key %s: %w", recorded.Key, ErrKeyReused)
	}
	return nil
}

// KeyIsRecorded returns the error for a write whose idempotency key is already recorded. The error is ErrExists if both records have
// the same digest, and ErrKeyReused otherwise.
func KeyIsRecorded(recorded, written record.IdempotencyRecord) error {
	if err := MatchDigest(recorded, written.Digest); err != nil {
		return err
	}
	return fmt.Errorf("idempotency key %s: %w", written.Key, ErrExists)
}

// KeyFinishTS returns the finish_ts of a new idempotency record, from which its TTL counts. It returns nil for a record that belongs
// to a run, because that record gets the run's finish_ts later. For other records it returns the current time.
func KeyFinishTS(written record.IdempotencyRecord) *time.Time {
	if written.RunID != "" {
		return nil
	}
	return new(record.Now())
}

// RequestList converts an optional request to a slice.
func RequestList(request *record.RequestRecord) []record.RequestRecord {
	if request == nil {
		return nil
	}
	return []record.RequestRecord{*request}
}

// KeysOf returns the idempotency records of the requests.
func KeysOf(requests []record.RequestRecord) []record.IdempotencyRecord {
	var keys []record.IdempotencyRecord
	for _, request := range requests {
		if request.Idempotency != nil {
			keys = append(keys, *request.Idempotency)
		}
	}
	return keys
}

// AuditOf returns the audit entries of the requests.
func AuditOf(requests []record.RequestRecord) []record.AuditEntry {
	var entries []record.AuditEntry
	for _, request := range requests {
		if request.Audit != nil {
			entries = append(entries, *request.Audit)
		}
	}
	return entries
}

// AuditIsRecorded returns the error for a write whose audit entry already exists.
func AuditIsRecorded(id string) error { return fmt.Errorf("audit entry %s: %w", id, ErrExists) }
