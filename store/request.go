package store

import (
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// What every store decides in the same way about the records of requests.

// MatchDigest returns ErrKeyReused unless recorded is the record of a request with this digest.
func MatchDigest(recorded record.IdempotencyRecord, digest string) error {
	if recorded.Digest != digest {
		return fmt.Errorf("idempotency key %s: %w", recorded.Key, ErrKeyReused)
	}
	return nil
}

// KeyIsRecorded is the error of a write under a key that recorded, the record of the same key, keeps from being carried out:
// ErrExists if both have the same digest, ErrKeyReused if not.
func KeyIsRecorded(recorded, written record.IdempotencyRecord) error {
	if err := MatchDigest(recorded, written.Digest); err != nil {
		return err
	}
	return fmt.Errorf("idempotency key %s: %w", written.Key, ErrExists)
}

// KeyFinishTS is the finish_ts of a new idempotency record: one that is about a run gets the run's when that has ended; any
// other one expires like a run that ended when it was written.
func KeyFinishTS(written record.IdempotencyRecord) *time.Time {
	if written.RunID != "" {
		return nil
	}
	return new(record.Now())
}

// RequestList lists the record of a write that has at most one.
func RequestList(request *record.RequestRecord) []record.RequestRecord {
	if request == nil {
		return nil
	}
	return []record.RequestRecord{*request}
}

// KeysOf are the idempotency records of requests.
func KeysOf(requests []record.RequestRecord) []record.IdempotencyRecord {
	var keys []record.IdempotencyRecord
	for _, request := range requests {
		if request.Idempotency != nil {
			keys = append(keys, *request.Idempotency)
		}
	}
	return keys
}

// AuditOf are the audit entries of requests.
func AuditOf(requests []record.RequestRecord) []record.AuditEntry {
	var entries []record.AuditEntry
	for _, request := range requests {
		if request.Audit != nil {
			entries = append(entries, *request.Audit)
		}
	}
	return entries
}

// AuditIsRecorded is the error of a write whose audit entry is recorded already.
func AuditIsRecorded(id string) error { return fmt.Errorf("audit entry %s: %w", id, ErrExists) }
