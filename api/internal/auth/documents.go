package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// schedule reads a schedule, and returns what it is about. A schedule that the caller may not read does not exist.
func (r *Rights) schedule(ctx context.Context, name string) (record.Schedule, access.Target, error) {
	schedule, err := store.Schedule(ctx, r.Store, name)
	target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
	if err == nil && !r.CanRead(ctx, target.Cluster, target.Playbook) {
		err = problem.Missing("schedule", name, store.ErrNotFound)
	}
	return schedule, target, err
}

// OnSchedule returns the cluster and the playbook of a schedule. It refuses a caller who lacks one of the permissions there.
func (r *Rights) OnSchedule(ctx context.Context, name string, permissions ...access.Permission) (access.Target, error) {
	_, target, err := r.schedule(ctx, name)
	for i := 0; err == nil && i < len(permissions); i++ {
		err = r.Allow(ctx, permissions[i], target)
	}
	return target, err
}

// ToDeleteSchedule is OnSchedule for a deletion. A schedule of a single run may also be deleted by a caller who may start that run.
func (r *Rights) ToDeleteSchedule(ctx context.Context, name string) (access.Target, error) {
	schedule, target, err := r.schedule(ctx, name)
	if errors.Is(err, store.ErrNotFound) && !r.somewhere(ctx, access.Write, access.Start) {
		err = r.forbidden(ctx, access.Write, nil)
	}
	if err != nil {
		return target, err
	}
	err = r.Allow(ctx, access.Write, target)
	if err != nil && schedule.Spec.At != nil {
		err = r.Allow(ctx, access.Start, target)
	}
	return target, err
}

// OnFreeze refuses a caller who lacks a permission on one of the clusters of a freeze. To read it, one of them is enough.
// A freeze that the caller may not read does not exist.
func (r *Rights) OnFreeze(ctx context.Context, name string, permission access.Permission) (target access.Target, err error) {
	freeze, err := store.Freeze(ctx, r.Store, name)
	if err != nil {
		return target, err
	}
	if sees := r.SeesFreeze(ctx); sees != nil && !sees(&freeze) {
		return target, problem.Missing("freeze", name, store.ErrNotFound)
	}
	if permission == access.Read {
		return target, nil
	}
	for _, target.Cluster = range freeze.Spec.Clusters {
		if err := r.Allow(ctx, permission, target); err != nil {
			return target, err
		}
	}
	return target, nil
}

// SeesFreeze returns whether the caller may read about a cluster that a freeze is for; nil: everything.
func (r *Rights) SeesFreeze(ctx context.Context) func(*record.Freeze) bool {
	sees := r.Sees(ctx)
	if sees == nil {
		return nil
	}
	return func(freeze *record.Freeze) bool {
		return slices.ContainsFunc(freeze.Spec.Clusters, func(cluster string) bool { return sees(cluster, "") })
	}
}

// errTaken refuses to replace what the caller may not see: only that there is such a thing can be told.
func errTaken(kind, name string) error {
	return problem.Forbidden(fmt.Sprintf("a %s that you may not see has the name %q: choose another name", kind, name))
}

// MayStore refuses documents that the caller may not store, each for its playbook and its clusters. A schedule starts runs: it needs the
// right to start them, and where it replaces another one, the right to that.
func (r *Rights) MayStore(ctx context.Context, documents record.Documents) error {
	if CallerOf(ctx).Kind == record.CallerAnonymous {
		return nil
	}
	for i := range documents.Playbooks {
		if err := r.Allow(ctx, access.Write, access.Target{Playbook: documents.Playbooks[i].Name}); err != nil {
			return err
		}
	}
	for i := range documents.Clusters {
		if err := r.Allow(ctx, access.Describe, access.Target{Cluster: documents.Clusters[i].Name}); err != nil {
			return err
		}
	}
	for i := range documents.Schedules {
		schedules := []record.Schedule{documents.Schedules[i]}
		before, err := store.Schedule(ctx, r.Store, documents.Schedules[i].Name)
		switch {
		case err == nil && !r.Sees(ctx)(before.Spec.Cluster, before.Spec.Playbook):
			return errTaken("schedule", before.Name)
		case err == nil:
			schedules = append(schedules, before)
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		for _, schedule := range schedules {
			target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
			for _, permission := range []access.Permission{access.Write, access.Start} {
				if err := r.Allow(ctx, permission, target); err != nil {
					return err
				}
			}
		}
	}
	for i := range documents.Freezes {
		clusters := documents.Freezes[i].Spec.Clusters
		before, err := store.Freeze(ctx, r.Store, documents.Freezes[i].Name)
		switch {
		case err == nil && !r.SeesFreeze(ctx)(&before):
			return errTaken("freeze", before.Name)
		case err == nil:
			clusters = slices.Concat(clusters, before.Spec.Clusters)
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		for _, cluster := range clusters {
			if err := r.Allow(ctx, access.Write, access.Target{Cluster: cluster}); err != nil {
				return err
			}
		}
	}
	return nil
}
