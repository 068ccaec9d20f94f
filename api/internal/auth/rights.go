package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Rights decides what the caller of a request may do and see.
type Rights struct {
	Store     store.Store
	Directory *Directory // nil if nobody logs in
}

// Bindings returns all bindings. It reads the store first; if that does not answer, it returns those that were read last.
func (r *Rights) Bindings(ctx context.Context) []record.Binding { return r.Directory.readBindings(ctx) }

// KnownBindings returns the bindings that were read last.
func (r *Rights) KnownBindings() []record.Binding { return r.Directory.bindings() }

// Changed makes the directory read the store again soon. Call it after a write to tokens, bindings or disabled nodes.
func (r *Rights) Changed() { r.Directory.reread() }

// Check refuses a caller who lacks a permission on what lookup returns. Without a lookup, the permission on anything is enough.
// It is also enough if lookup returns store.ErrNotFound: the handler then says what does not exist.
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

// somewhere reports whether the caller has one of the permissions on anything.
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

// granted reports whether the bindings allow something. The known bindings may be old, so it reads them again before it says no.
func (r *Rights) granted(ctx context.Context, by func([]record.Binding) bool) bool {
	return by(r.Directory.bindings()) || by(r.Directory.readBindings(ctx))
}

// forbidden returns a failure that names the missing role and its target. A nil target means that the role on anything would do.
func (r *Rights) forbidden(ctx context.Context, permission access.Permission, target *access.Target) error {
	caller, hint, who := CallerOf(ctx), "", CallerOf(ctx).Actor()
	if caller.Kind == record.CallerUser && (caller.How == howSession || caller.How == record.HowLogin) && len(caller.Groups) == 0 {
		hint = "; the provider has sent no groups with this login: the log of the replica says why"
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
	return problem.Forbidden(fmt.Sprintf("%s may not do this: it needs the role %s%s%s", who, strings.Join(roles, " or "), scope, hint))
}

// Sees returns a function that reports whether the caller may read about a cluster and a playbook. An empty name stands for any.
func (r *Rights) Sees(ctx context.Context) func(cluster, playbook string) bool {
	caller, bindings := CallerOf(ctx), r.Directory.bindings()
	return func(cluster, playbook string) bool {
		return caller.Kind == record.CallerAnonymous || access.Can(caller, bindings, access.Read, access.Target{Cluster: cluster, Playbook: playbook})
	}
}

// StillReads reports whether a caller who was admitted earlier may still read about a target. Its token may have been revoked since.
func (r *Rights) StillReads(ctx context.Context, target access.Target) bool {
	caller := CallerOf(ctx)
	valid := caller.Kind == record.CallerAnonymous || caller.TokenID == "" || r.Directory.usable(caller.TokenID)
	return valid && r.Sees(ctx)(target.Cluster, target.Playbook)
}

// Reader limits a read of runs to those that the caller may see.
func (r *Rights) Reader(ctx context.Context) store.Reader {
	if CallerOf(ctx).Kind == record.CallerAnonymous {
		return store.Reader{}
	}
	reader := store.Reader{Sees: r.Sees(ctx), For: access.Reading(CallerOf(ctx), r.Directory.bindings())}
	for i := range reader.For { // so that the store also finds campaigns, whose cluster is *
		reader.For[i].Clusters = append(slices.Clip(reader.For[i].Clusters), "?")
	}
	return reader
}

// MayGrant refuses a binding that covers more than the caller may grant roles for.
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

// schedule returns a schedule and its target. If the caller may not read it, the error says that it does not exist.
func (r *Rights) schedule(ctx context.Context, name string) (record.Schedule, access.Target, error) {
	schedule, err := store.Schedule(ctx, r.Store, name)
	target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
	if err == nil && !r.Sees(ctx)(target.Cluster, target.Playbook) {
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

// OnFreeze requires a permission on every cluster of a freeze. To read it, one cluster is enough. If the caller may not read it, the error
// says that it does not exist.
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

// SeesFreeze returns a function that reports whether the caller may read about any cluster of a freeze.
func (r *Rights) SeesFreeze(ctx context.Context) func(*record.Freeze) bool {
	sees := r.Sees(ctx)
	return func(freeze *record.Freeze) bool {
		return CallerOf(ctx).Kind == record.CallerAnonymous || slices.ContainsFunc(freeze.Spec.Clusters, func(cluster string) bool { return sees(cluster, "") })
	}
}

// errTaken refuses to replace a document that the caller may not see. It reveals only that the name is taken.
func errTaken(kind, name string) error {
	return problem.Forbidden(fmt.Sprintf("a %s that you may not see has the name %q: choose another name", kind, name))
}

// MayStore refuses documents unless the caller may write each for its playbook and its clusters. A schedule also needs the right to start its
// runs. Replacing a schedule or a freeze needs the same rights on the old one.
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
