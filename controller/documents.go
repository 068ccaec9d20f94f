package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Apply stores documents with store.Apply. They are in force when it returns.
func (c *Controller) Apply(ctx context.Context, documents record.Documents, written *record.RequestRecord,
	answer func(record.Documents) string) (stored record.Documents, err error) {
	t, err := c.current()
	if err != nil {
		return stored, err
	}
	if err := c.config.KnownToOthers(ctx, documents); err != nil {
		return stored, err
	}
	if written.Audit != nil {
		by := written.Audit.Caller
		documents.Schedules = slices.Clone(documents.Schedules)
		for i := range documents.Schedules {
			documents.Schedules[i].AppliedThrough = by.Program()
			documents.Schedules[i].AppliedAs = &record.Caller{Name: by.Name, Kind: by.Kind, Groups: by.Groups, OnBehalfOf: by.OnBehalfOf}
		}
	}
	err = t.change(ctx, func() error {
		stored, err = store.Apply(ctx, t.shared.Store, t.shared.Term.Term, documents, written.About(targetOf(documents)), answer)
		if err != nil {
			return err
		}
		if len(stored.Freezes)+len(stored.Clusters) > 0 {
			t.rules.Put(stored, false)
		}
		for _, schedule := range stored.Schedules {
			t.scheduler.Put(schedule)
		}
		return nil
	})
	return stored, err
}

// object returns the audit target of a request about one document.
func object(kind, name string) record.AuditTarget {
	return record.AuditTarget{Objects: []string{kind + "/" + name}}
}

// targetOf returns the audit target of a request that applies documents.
func targetOf(documents record.Documents) record.AuditTarget {
	var target record.AuditTarget
	for _, playbook := range documents.Playbooks {
		target.Objects = append(target.Objects, "playbook/"+playbook.Name)
	}
	for _, schedule := range documents.Schedules {
		target.Objects = append(target.Objects, "schedule/"+schedule.Name)
	}
	for _, freeze := range documents.Freezes {
		target.Objects = append(target.Objects, "freeze/"+freeze.Name)
	}
	for _, cluster := range documents.Clusters {
		target.Objects = append(target.Objects, "cluster/"+cluster.Name)
	}
	target.Objects = target.Objects[:min(len(target.Objects), record.MaxAuditObjects)]
	return target
}

// Suspend suspends or resumes a schedule. A resumed schedule does not catch up on the due times that it has missed.
func (c *Controller) Suspend(ctx context.Context, request record.Request, name string, suspended bool) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.change(ctx, func() error {
			return t.suspend(ctx, request, name, suspended, written.About(object("schedule", name)))
		})
	})
	return err
}

// suspend stores the new state of a schedule. It retries after a conflict, so that it never overwrites a result from the
// scheduler.
func (t *term) suspend(ctx context.Context, request record.Request, name string, suspended bool, written *record.RequestRecord) error {
	for {
		schedule, err := store.Schedule(ctx, t.shared.Store, name)
		if err != nil {
			return fmt.Errorf("read schedule %s: %w", name, err)
		}
		if schedule.Spec.Suspended && !suspended {
			schedule.ResumedThrough = request.Caller.Program()
		}
		schedule.Suspend(suspended, request.Actor, t.wall())
		schedule.Rev++
		switch err := store.SaveSchedule(ctx, t.shared.Store, t.shared.Term.Term, schedule, written); {
		case err == nil:
			t.scheduler.Put(schedule)
			return nil
		case !errors.Is(err, store.ErrConflict):
			return fmt.Errorf("save schedule %s: %w", name, err)
		}
	}
}

// DeleteSchedule deletes a schedule. Its runs continue.
func (c *Controller) DeleteSchedule(ctx context.Context, request record.Request, name string) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.change(ctx, func() error {
			if err := store.DeleteSchedule(ctx, t.shared.Store, t.shared.Term.Term, name, written.About(object("schedule", name))); err != nil {
				return fmt.Errorf("delete schedule %s: %w", name, err)
			}
			t.scheduler.Remove(name)
			return nil
		})
	})
	return err
}

// DeleteFreeze deletes a freeze.
func (c *Controller) DeleteFreeze(ctx context.Context, request record.Request, name string) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.change(ctx, func() error {
			if err := store.DeleteFreeze(ctx, t.shared.Store, t.shared.Term.Term, name, written.About(object("freeze", name))); err != nil {
				return fmt.Errorf("delete freeze %s: %w", name, err)
			}
			t.rules.DeleteFreeze(name)
			return nil
		})
	})
	return err
}

// DeleteCluster deletes the document of a cluster. Its nodes stay.
func (c *Controller) DeleteCluster(ctx context.Context, request record.Request, name string) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.change(ctx, func() error {
			about := object("cluster", name)
			about.Cluster = name
			if err := store.DeleteClusterDocument(ctx, t.shared.Store, t.shared.Term.Term, name, written.About(about)); err != nil {
				return fmt.Errorf("delete the document of cluster %s: %w", name, err)
			}
			t.rules.DeleteCluster(name)
			return nil
		})
	})
	return err
}

// Save carries out a write that no run depends on, once per idempotency key. It passes the term and the request's record to save().
// The callback must store that record together with its own data.
func (c *Controller) Save(ctx context.Context, request record.Request, about record.AuditTarget,
	save func(ctx context.Context, term int64, written *record.RequestRecord) error) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		if about.Node != "" {
			t.history.ExpectAccessChange(record.NodeKey{Cluster: about.Cluster, Node: about.Node}, request.Actor)
		}
		return record.Run{}, save(ctx, t.shared.Term.Term, written.About(about))
	})
	return err
}

// change serializes the writes of documents. If the outcome of a write is unknown, it reloads all documents from the store.
func (t *term) change(ctx context.Context, write func() error) error {
	select {
	case t.changing <- struct{}{}:
		defer func() { <-t.changing }()
	case <-ctx.Done():
		return fmt.Errorf("another change is in progress: %w", store.ErrUnavailable)
	}
	err := write()
	if err == nil || errors.As(err, new(*record.RejectedError)) {
		return err
	}
	for _, nothing := range []error{store.ErrNotFound, store.ErrExists, store.ErrKeyReused, store.ErrNotStorable, store.ErrStaleTerm} {
		if errors.Is(err, nothing) {
			return err
		}
	}
	t.spawn(func(ctx context.Context) error {
		select {
		case t.changing <- struct{}{}:
			defer func() { <-t.changing }()
			return t.loadDocuments(ctx)
		case <-ctx.Done():
			return nil
		}
	})
	return err
}

// loadDocuments reads the freezes, schedules and cluster documents from the store into memory.
func (t *term) loadDocuments(ctx context.Context) error {
	return store.RetryUnavailable(ctx, func() error {
		schedules, _, err := store.Schedules(ctx, t.shared.Store, store.Page{})
		if err != nil {
			return fmt.Errorf("list the schedules: %w", err)
		}
		freezes, _, err := store.Freezes(ctx, t.shared.Store, store.Page{})
		if err != nil {
			return fmt.Errorf("list the freezes: %w", err)
		}
		clusters, _, err := store.ClusterDocuments(ctx, t.shared.Store, store.Page{})
		if err != nil {
			return fmt.Errorf("list the documents of clusters: %w", err)
		}
		t.rules.Put(record.Documents{Freezes: freezes, Clusters: clusters}, true)
		t.scheduler.Set(schedules)
		return nil
	})
}
