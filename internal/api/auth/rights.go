package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Rights decides what the caller of a request may do and see.
type Rights struct {
	Store     store.Store
	Directory *Directory // nil if logins are switched off
}

// Bindings reads all bindings from the store. If the store is unavailable, it returns the cached bindings.
func (r *Rights) Bindings(ctx context.Context) []record.Binding { return r.Directory.readBindings(ctx) }

// KnownBindings returns the cached bindings.
func (r *Rights) KnownBindings() []record.Binding { return r.Directory.bindings() }

// Changed makes the directory read the store again soon. Call it after a write to tokens, bindings or disabled nodes.
func (r *Rights) Changed() { r.Directory.reread() }

// Check fails if the caller lacks the permission on the target returned by lookup(). If that callback is nil, the permission on any
// target is enough. It is also enough if lookup() returns store.ErrNotFound, so that the handler can report the missing object.
func (r *Rights) Check(ctx context.Context, permission access.Permission, lookup func() (access.Target, error)) error {
	if CallerOf(ctx).Kind == record.CallerAnonymous {
		return nil
	}
	if !r.somewhere(ctx, permission) {
		if lookup != nil {
			if target, err := lookup(); err == nil {
				return r.forbidden(ctx, permission, &target)
			}
		}
		return r.forbidden(ctx, permission, nil)
	}
	if lookup == nil {
		return nil
	}
	target, err := lookup()
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return r.Allow(ctx, permission, target)
}

// somewhere reports whether the caller has one of the permissions on at least one target.
func (r *Rights) somewhere(ctx context.Context, permissions ...access.Permission) bool {
	caller := CallerOf(ctx)
	return caller.Kind == record.CallerAnonymous || r.granted(ctx, func(bindings []record.Binding) bool {
		return slices.ContainsFunc(permissions, func(p access.Permission) bool { return access.Somewhere(caller, bindings, p) })
	})
}

// Allow refuses a caller who lacks a permission on a target.
func (r *Rights) Allow(ctx context.Context, permission access.Permission, target access.Target) error {
	caller := CallerOf(ctx)
	if caller.Kind == record.CallerAnonymous ||
		r.granted(ctx, func(bindings []record.Binding) bool { return access.Can(caller, bindings, permission, target) }) {
		return nil
	}
	return r.forbidden(ctx, permission, &target)
}

// granted evaluates a permission check against the bindings. The cache may be stale, so it is refreshed before access is denied.
func (r *Rights) granted(ctx context.Context, by func([]record.Binding) bool) bool {
	return by(r.Directory.bindings()) || by(r.Directory.readBindings(ctx))
}

// forbidden returns a failure that names the missing role and its target. Pass a nil target if the role on any target would be
// enough.
func (r *Rights) forbidden(ctx context.Context, permission access.Permission, target *access.Target) error {
	caller, hint, who := CallerOf(ctx), "", CallerOf(ctx).Actor()
	if caller.Kind == record.CallerUser && (caller.How == howSession || caller.How == record.HowLogin) && len(caller.Groups) == 0 {
		hint = "; this login has no groups: the log of the replicore process says why"
	}
	if name := otherSpelling(caller, r.Directory.bindings()); name != "" {
		hint = "; the user " + name + " has a role, but names must match in upper and lower case too: ask an admin to bind " + who
	}
	may := func(c record.Caller, permission access.Permission) bool {
		return r.granted(ctx, func(bindings []record.Binding) bool {
			if target == nil {
				return access.Somewhere(c, bindings, permission)
			}
			return access.Can(c, bindings, permission, *target)
		})
	}
	if program := caller; caller.OnBehalfOf != "" && caller.Kind != record.CallerUser {
		program.OnBehalfOf = ""
		if !may(program, access.OnBehalf) {
			permission, who = access.OnBehalf, program.Actor()
			hint = ": it asks on behalf of " + caller.OnBehalfOf
		}
	}
	roles := []string{}
	for _, role := range access.RolesWith(permission) {
		roles = append(roles, string(role))
	}
	of := func(kind, name string) string {
		if name == "" {
			return "all " + kind + "s"
		}
		return kind + " " + name
	}
	scope := ""
	if target != nil {
		scope = " for " + of("cluster", target.Cluster) + " and " + of("playbook", target.Playbook)
	}
	return problem.Forbidden(fmt.Sprintf("%s is not allowed to do this without the role %s%s%s", who, strings.Join(roles, " or "), scope, hint))
}

// otherSpelling returns a user who has a role, and whose name differs from the caller's only in case. It returns "" if there is none.
func otherSpelling(caller record.Caller, bindings []record.Binding) string {
	for i := range bindings {
		if user := bindings[i].User; user != caller.Actor() && user != "" && strings.EqualFold(user, caller.Actor()) {
			return user
		}
	}
	return ""
}

// Sees returns a function that reports whether the caller has read access to a cluster and a playbook. An empty name means any.
func (r *Rights) Sees(ctx context.Context) func(cluster, playbook string) bool {
	caller, bindings := CallerOf(ctx), r.Directory.bindings()
	return func(cluster, playbook string) bool {
		return caller.Kind == record.CallerAnonymous || access.Can(caller, bindings, access.Read, access.Target{Cluster: cluster, Playbook: playbook})
	}
}

// StillReads reports whether the caller of a long-running request still has read access to a target. The caller's token may have
// been revoked since the request began.
func (r *Rights) StillReads(ctx context.Context, target access.Target) bool {
	caller := CallerOf(ctx)
	valid := caller.Kind == record.CallerAnonymous || caller.TokenID == "" || r.Directory.usable(caller.TokenID)
	return valid && r.Sees(ctx)(target.Cluster, target.Playbook)
}

// Reader returns a store.Reader that is restricted to the runs that the caller may see.
func (r *Rights) Reader(ctx context.Context) store.Reader {
	if CallerOf(ctx).Kind == record.CallerAnonymous {
		return store.Reader{}
	}
	reader := store.Reader{Sees: r.Sees(ctx), For: access.Reading(CallerOf(ctx), r.Directory.bindings())}
	// Add the pattern "?", so that the store also finds campaigns. A campaign's cluster is the single character "*".
	for i := range reader.For {
		reader.For[i].Clusters = append(slices.Clip(reader.For[i].Clusters), "?")
	}
	return reader
}

// MayGrant fails unless the caller may grant roles on every cluster and playbook that the binding covers.
func (r *Rights) MayGrant(ctx context.Context, binding *record.Binding) error {
	for _, cluster := range binding.Clusters {
		for _, playbook := range binding.Playbooks {
			if err := r.Allow(ctx, access.Grant, access.Target{Cluster: cluster, Playbook: playbook}); err != nil {
				return err
			}
		}
	}
	return nil
}

// SeesAll reports whether the caller may read every run.
func (r *Rights) SeesAll(ctx context.Context) bool {
	return r.Sees(ctx)(record.AllClusters, "*")
}

// schedule returns a schedule and its target. A caller who may not read the schedule gets a 404.
func (r *Rights) schedule(ctx context.Context, name string) (record.Schedule, access.Target, error) {
	schedule, err := store.Schedule(ctx, r.Store, name)
	target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
	if err == nil && !r.Sees(ctx)(target.Cluster, target.Playbook) {
		err = problem.Missing("schedule", name, store.ErrNotFound)
	}
	return schedule, target, err
}

// OnSchedule returns the cluster and the playbook of a schedule. It fails unless the caller has all the permissions on them.
func (r *Rights) OnSchedule(ctx context.Context, name string, permissions ...access.Permission) (access.Target, error) {
	_, target, err := r.schedule(ctx, name)
	for i := 0; err == nil && i < len(permissions); i++ {
		err = r.Allow(ctx, permissions[i], target)
	}
	return target, err
}

// ToDeleteSchedule returns the target of a schedule, and fails unless the caller may delete the schedule. Deleting requires write
// permission. For a one-time schedule, permission to start the run is also enough.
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

// OnFreeze requires a permission on every cluster of a freeze. For reading the freeze, access to one of its clusters is enough. A
// caller who may not read the freeze gets a 404.
func (r *Rights) OnFreeze(ctx context.Context, name string, permission access.Permission) (target access.Target, err error) {
	freeze, err := store.Freeze(ctx, r.Store, name)
	if err != nil {
		return target, err
	}
	if !r.SeesFreeze(ctx)(&freeze) {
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

// SeesFreeze returns a function that reports whether the caller has read access to at least one cluster of a freeze.
func (r *Rights) SeesFreeze(ctx context.Context) func(*record.Freeze) bool {
	sees := r.Sees(ctx)
	return func(freeze *record.Freeze) bool {
		return CallerOf(ctx).Kind == record.CallerAnonymous || slices.ContainsFunc(freeze.Spec.Clusters, func(cluster string) bool { return sees(cluster, "") })
	}
}

// errTaken refuses to replace a document that the caller may not see. It reveals only that the name is taken.
func errTaken(kind, name string) error {
	return problem.Forbidden(fmt.Sprintf("a %s that is hidden from you already has the name %q: choose another name", kind, name))
}

// MayStore fails unless the caller has write permission on the playbook and the clusters of each document. A schedule also requires
// permission to start its runs. Replacing a schedule or a freeze requires the same permissions for the stored version.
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
