package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// This file has the rules for playbooks, schedules, freezes and cluster documents. Each change is one Store.Write. The request
// argument may be nil.

// Apply stores documents atomically, and returns them as stored. No two documents may have the same kind and name.
//
// A playbook becomes a new revision. If the latest revision has the same Digest, only its Text is updated. For the other kinds, see
// NextSchedule, NextFreeze and NextCluster. If a stored document does not have its revision in documents.Bases, Apply returns a
// *ChangedError.
//
// The answer callback builds the response from the stored documents. The same transaction saves the response under the request's
// idempotency key.
func Apply(ctx context.Context, s Store, term int64, documents record.Documents, request *record.RequestRecord, answer func(record.Documents) string) (record.Documents, error) {
	var applied record.Documents
	err := s.Write(ctx, Write{Call: "Apply", Term: term, Do: func(tx Tx) (err error) {
		if applied, err = applyAll(tx, documents); err != nil {
			return err
		}
		if request == nil || request.Idempotency == nil || answer == nil {
			return tx.Record(request)
		}
		answered, key := *request, *request.Idempotency
		key.Answer, answered.Idempotency = answer(applied), &key
		return tx.Record(&answered)
	}})
	if err != nil {
		return record.Documents{}, fmt.Errorf("apply documents: %w", err)
	}
	return applied, nil
}

// ChangedError says that a stored document does not have the revision that an apply is based on. It wraps ErrConflict.
type ChangedError struct {
	Base   record.BaseRevision
	Stored int64 // 0 if the document does not exist
}

func (e *ChangedError) Error() string {
	return fmt.Sprintf("%s %s has revision %d, not %d", e.Base.Kind, e.Base.Name, e.Stored, e.Base.Revision)
}

func (*ChangedError) Unwrap() error { return ErrConflict }

// storedRevision returns the latest revision of a document, or 0 if the document does not exist.
func storedRevision(tx Tx, kind, name string) (revision int64, err error) {
	switch kind {
	case "schedule":
		var stored record.Schedule
		err = tx.Get(TableSchedules.key(name), &stored)
		revision = stored.Revision
	case "freeze":
		var stored record.Freeze
		err = tx.Get(TableFreezes.key(name), &stored)
		revision = stored.Revision
	case "cluster":
		var stored record.Cluster
		err = tx.Get(TableClusters.key(name), &stored)
		revision = stored.Revision
	default:
		var stored record.Playbook
		stored, err = tx.LatestPlaybook(name)
		revision = stored.Revision
	}
	if errors.Is(err, ErrNotFound) {
		return 0, nil
	}
	return revision, err
}

func applyAll(tx Tx, documents record.Documents) (applied record.Documents, err error) {
	for _, base := range documents.Bases {
		if stored, err := storedRevision(tx, base.Kind, base.Name); err != nil {
			return applied, fmt.Errorf("%s %s: %w", base.Kind, base.Name, err)
		} else if stored != base.Revision {
			return applied, &ChangedError{Base: base, Stored: stored}
		}
	}
	for _, playbook := range documents.Playbooks {
		stored, err := applyPlaybook(tx, playbook)
		if err != nil {
			return applied, fmt.Errorf("playbook %s: %w", playbook.Name, err)
		}
		applied.Playbooks = append(applied.Playbooks, stored)
	}
	for _, schedule := range documents.Schedules {
		stored, err := applyNamed(tx, TableSchedules.key(schedule.Name), schedule, NextSchedule)
		if err != nil {
			return applied, fmt.Errorf("schedule %s: %w", schedule.Name, err)
		}
		applied.Schedules = append(applied.Schedules, stored)
	}
	for _, freeze := range documents.Freezes {
		stored, err := applyNamed(tx, TableFreezes.key(freeze.Name), freeze, NextFreeze)
		if err != nil {
			return applied, fmt.Errorf("freeze %s: %w", freeze.Name, err)
		}
		applied.Freezes = append(applied.Freezes, stored)
	}
	for _, cluster := range documents.Clusters {
		stored, err := applyNamed(tx, TableClusters.key(cluster.Name), cluster, NextCluster)
		if err != nil {
			return applied, fmt.Errorf("cluster %s: %w", cluster.Name, err)
		}
		applied.Clusters = append(applied.Clusters, stored)
	}
	return applied, nil
}

func applyPlaybook(tx Tx, playbook record.Playbook) (record.Playbook, error) {
	latest, err := tx.LatestPlaybook(playbook.Name)
	switch {
	case err != nil && !errors.Is(err, ErrNotFound):
		return latest, err
	case err != nil || latest.Digest != playbook.Digest:
		playbook.Revision = latest.Revision + 1
		return playbook, tx.AddPlaybook(playbook)
	case playbook.Text == "" || playbook.Text == latest.Text:
		return latest, nil
	}
	latest.Text = playbook.Text
	return latest, tx.SetPlaybookText(latest.Name, latest.Revision, latest.Text)
}

// applyNamed calls next() to merge an applied document with the stored document, and writes the result if it changed.
func applyNamed[T any](tx Tx, key Key, applied T, next func(stored *T, applied T) (T, bool)) (T, error) {
	before, err := find[T](tx, key)
	if err != nil {
		return applied, err
	}
	stored, changed := next(before, applied)
	if changed {
		err = tx.Put(key, stored)
	}
	return stored, err
}

// Schedule reads a schedule, or returns ErrNotFound.
func Schedule(ctx context.Context, s Store, name string) (record.Schedule, error) {
	return named[record.Schedule](ctx, s, "Schedule", TableSchedules, name)
}

// Schedules pages through the schedules by name.
func Schedules(ctx context.Context, s Store, page Page) ([]record.Schedule, string, error) {
	return paged(ctx, s, "Schedules", TableSchedules, page, func(schedule *record.Schedule) string { return schedule.Name })
}

// SaveSchedule replaces a schedule if the stored Rev is schedule.Rev-1. Otherwise it returns ErrConflict, or ErrNotFound if the
// schedule does not exist.
func SaveSchedule(ctx context.Context, s Store, term int64, schedule record.Schedule, request *record.RequestRecord) error {
	return change(ctx, s, Write{Call: "SaveSchedule", Term: term, Shared: true}, request, TableSchedules.key(schedule.Name), func(tx Tx, key Key) error {
		var stored record.Schedule
		if err := tx.Get(key, &stored); err != nil {
			return err
		}
		if stored.Rev != schedule.Rev-1 {
			return fmt.Errorf("it has rev %d, not %d: %w", stored.Rev, schedule.Rev-1, ErrConflict)
		}
		return tx.Put(key, schedule)
	})
}

// DeleteSchedule deletes a schedule, or returns ErrNotFound.
func DeleteSchedule(ctx context.Context, s Store, term int64, name string, request *record.RequestRecord) error {
	return change(ctx, s, Write{Call: "DeleteSchedule", Term: term}, request, TableSchedules.key(name), Tx.Delete)
}

// Freeze reads a freeze, or returns ErrNotFound.
func Freeze(ctx context.Context, s Store, name string) (record.Freeze, error) {
	return named[record.Freeze](ctx, s, "Freeze", TableFreezes, name)
}

// Freezes pages through the freezes by name.
func Freezes(ctx context.Context, s Store, page Page) ([]record.Freeze, string, error) {
	return paged(ctx, s, "Freezes", TableFreezes, page, func(freeze *record.Freeze) string { return freeze.Name })
}

// DeleteFreeze deletes a freeze, or returns ErrNotFound.
func DeleteFreeze(ctx context.Context, s Store, term int64, name string, request *record.RequestRecord) error {
	return change(ctx, s, Write{Call: "DeleteFreeze", Term: term}, request, TableFreezes.key(name), Tx.Delete)
}

// ClusterDocument reads the document of a cluster, or returns ErrNotFound.
func ClusterDocument(ctx context.Context, s Store, name string) (record.Cluster, error) {
	return named[record.Cluster](ctx, s, "ClusterDocument", TableClusters, name)
}

// ClusterDocuments pages through the cluster documents, sorted by name.
func ClusterDocuments(ctx context.Context, s Store, page Page) ([]record.Cluster, string, error) {
	return paged(ctx, s, "ClusterDocuments", TableClusters, page, func(cluster *record.Cluster) string { return cluster.Name })
}

// ClusterHead holds the fields of a cluster document that lists show. It is much cheaper to decode than the whole spec.
type ClusterHead struct {
	Name     string            `json:"name"`
	Revision int64             `json:"revision"`
	Labels   map[string]string `json:"labels"`
	Spec     struct {
		Description string `json:"description"`
	} `json:"spec"`
}

// ClusterHeads returns the ClusterHead of every cluster document, sorted by name.
func ClusterHeads(ctx context.Context, s Store) ([]ClusterHead, error) {
	return list[ClusterHead](ctx, s, Query{Call: "ClusterDocuments", Table: TableClusters})
}

// DeleteClusterDocument deletes the document of a cluster, or returns ErrNotFound.
func DeleteClusterDocument(ctx context.Context, s Store, term int64, name string, request *record.RequestRecord) error {
	return change(ctx, s, Write{Call: "DeleteClusterDocument", Term: term}, request, TableClusters.key(name), Tx.Delete)
}

// NextCluster returns the record to store when a cluster document is applied, and whether it changed. The argument "stored" is nil
// for a new document.
func NextCluster(stored *record.Cluster, applied record.Cluster) (record.Cluster, bool) {
	applied.Revision, applied.UpdateTS = 1, applied.CreatedTS
	if stored == nil {
		return applied, true
	}
	if sameJSON(stored.Labels, applied.Labels) && sameJSON(stored.Spec, applied.Spec) {
		return *stored, false
	}
	applied.CreatedTS, applied.Revision = stored.CreatedTS, stored.Revision+1
	return applied, true
}

// NextSchedule returns the record to store when a schedule is applied, and whether it changed. The argument "stored" is nil for a
// new schedule. The schedule keeps its history. If its times change or it is resumed, it does not start the runs that it missed.
func NextSchedule(stored *record.Schedule, applied record.Schedule) (record.Schedule, bool) {
	applied.SinceTS, applied.Revision, applied.Rev = applied.CreatedTS, 1, 1
	applied.UpdateTS = applied.CreatedTS
	if stored == nil {
		applied.KeepSuspended = false
		return applied, true
	}
	if applied.KeepSuspended {
		applied.Spec.Suspended, applied.KeepSuspended = stored.Spec.Suspended, false
	}
	if sameJSON(stored.Labels, applied.Labels) && sameJSON(stored.Spec, applied.Spec) && (stored.AppliedAs != nil || applied.AppliedAs == nil) {
		return *stored, false
	}
	next := applied
	next.CreatedTS, next.Revision, next.Rev = stored.CreatedTS, stored.Revision+1, stored.Rev+1
	next.LastDueTS, next.Results, next.LastRunID = stored.LastDueTS, stored.Results, stored.LastRunID
	resumed := stored.Spec.Suspended && !applied.Spec.Suspended
	if !resumed && sameTimes(&stored.Spec, &applied.Spec) {
		next.SinceTS, next.Waiting = stored.SinceTS, stored.Waiting
	}
	return next, true
}

// sameTimes reports whether two schedules have the same due times.
func sameTimes(a, b *record.ScheduleSpec) bool {
	if a.At != nil && b.At != nil {
		return a.At.Equal(*b.At)
	}
	return a.At == b.At && a.Cron == b.Cron && a.TimeZone == b.TimeZone
}

// NextFreeze returns the record to store when a freeze is applied, and whether it changed. The argument "stored" is nil for a new
// freeze.
func NextFreeze(stored *record.Freeze, applied record.Freeze) (record.Freeze, bool) {
	applied.Revision, applied.UpdateTS = 1, applied.CreatedTS
	if stored == nil {
		return applied, true
	}
	if sameJSON(stored.Labels, applied.Labels) && sameJSON(stored.Spec, applied.Spec) {
		return *stored, false
	}
	next := applied
	next.CreatedTS, next.Revision = stored.CreatedTS, stored.Revision+1
	return next, true
}

// sameJSON compares two values by their stored JSON form, in which map keys are sorted and empty optional fields are omitted.
func sameJSON(a, b any) bool {
	textA, errA := json.Marshal(a)
	textB, errB := json.Marshal(b)
	return errA == nil && errB == nil && bytes.Equal(textA, textB)
}
