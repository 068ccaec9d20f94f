package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// right is what an operation with inputs of type I needs: a permission on something.
type right[I any] struct {
	permission access.Permission
	// target is on what; nil: the handler asks for it by allow, and the permission is needed on anything at least. ErrNotFound leaves
	// it to the handler to say that there is no such thing.
	target func(context.Context, *I) (access.Target, error)
	// run is the run that the input names; nil: none.
	run func(*I) string
}

// about is what a request was about that was refused, as far as that is known.
func (r right[I]) about(ctx context.Context, in *I) (about record.AuditTarget) {
	if r.run != nil {
		about.RunID = r.run(in)
	}
	if r.target != nil {
		target, err := r.target(ctx, in)
		if err == nil {
			about.Cluster, about.Playbook = target.Cluster, target.Playbook
		}
	}
	return about
}

// somewhere is a right on anything; what is asked for exactly is checked, or left out of the answer, by the handler.
func somewhere[I any](permission access.Permission) right[I] { return right[I]{permission: permission} }

func on[I any](permission access.Permission, target func(context.Context, *I) (access.Target, error)) right[I] {
	return right[I]{permission: permission, target: target}
}

// onKnown is a right on something that the input names.
func onKnown[I any](permission access.Permission, target func(*I) access.Target) right[I] {
	return on(permission, func(_ context.Context, in *I) (access.Target, error) { return target(in), nil })
}

// check refuses a request whose caller lacks the right.
func (r right[I]) check(ctx context.Context, s *server, in *I) error {
	caller := callerOf(ctx)
	if caller.Kind == record.CallerAnonymous {
		return nil
	}
	if !s.granted(ctx, func(bindings []record.Binding) bool { return access.Somewhere(caller, bindings, r.permission) }) {
		if r.target != nil {
			if target, err := r.target(ctx, in); err == nil {
				return s.forbidden(ctx, r.permission, &target)
			}
		}
		return s.forbidden(ctx, r.permission, nil)
	}
	if r.target == nil {
		return nil
	}
	target, err := r.target(ctx, in)
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.allow(ctx, r.permission, target)
}

// allow refuses what the caller may not do. What a caller may not even see is as if it did not exist.
func (s *server) allow(ctx context.Context, permission access.Permission, target access.Target) error {
	caller := callerOf(ctx)
	if caller.Kind == record.CallerAnonymous ||
		s.granted(ctx, func(bindings []record.Binding) bool { return access.Can(caller, bindings, permission, target) }) {
		return nil
	}
	return s.forbidden(ctx, permission, &target)
}

// granted reports whether the bindings allow something. Those that this replica knows may be old: nobody is refused before they were read again.
func (s *server) granted(ctx context.Context, by func([]record.Binding) bool) bool {
	return by(s.Directory.bindings()) || by(s.Directory.readBindings(ctx))
}

// forbidden says which role is missing, and for what: nil where it is enough for anything.
func (s *server) forbidden(ctx context.Context, permission access.Permission, target *access.Target) error {
	caller, hint, who := callerOf(ctx), "", callerOf(ctx).Actor()
	if caller.Kind == record.CallerUser && (caller.How == howSession || caller.How == record.HowLogin) && len(caller.Groups) == 0 {
		hint = "; the provider has sent no groups with this login: the log of the replica says why"
	}
	may := func(c record.Caller, permission access.Permission) bool {
		return s.granted(ctx, func(bindings []record.Binding) bool {
			if target == nil {
				return access.Somewhere(c, bindings, permission)
			}
			return access.Can(c, bindings, permission, *target)
		})
	}
	if program := caller; caller.OnBehalfOf != "" && caller.Kind != record.CallerUser {
		if program.OnBehalfOf = ""; !may(program, access.OnBehalf) {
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
	return fail(http.StatusForbidden, codeForbidden, fmt.Sprintf("%s may not do this: it needs the role %s%s%s", who, strings.Join(roles, " or "), scope, hint))
}

// sees returns whether the caller may read about something of a cluster and a playbook; nil: everything.
func (s *server) sees(ctx context.Context) func(cluster, playbook string) bool {
	caller := callerOf(ctx)
	if caller.Kind == record.CallerAnonymous {
		return nil
	}
	bindings := s.Directory.bindings()
	return func(cluster, playbook string) bool {
		return access.Can(caller, bindings, access.Read, access.Target{Cluster: cluster, Playbook: playbook})
	}
}

// visible keeps of items those that the caller may read about.
func visible[T any](ctx context.Context, s *server, of func(*T) (cluster, playbook string)) func(*T) bool {
	sees := s.sees(ctx)
	if sees == nil {
		return nil
	}
	return func(item *T) bool { return sees(of(item)) }
}

// runTargets remembers what runs are about, which never changes.
type runTargets struct {
	mu     sync.Mutex
	known  map[string]access.Target
	oldest []string
}

// maxRunTargets bounds what is remembered.
const maxRunTargets = 10000

func (t *runTargets) get(id string) (access.Target, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	target, known := t.known[id]
	return target, known
}

func (t *runTargets) put(id string, target access.Target) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil {
		t.known = map[string]access.Target{}
	}
	if _, known := t.known[id]; known {
		return
	}
	if len(t.oldest) == maxRunTargets {
		delete(t.known, t.oldest[0])
		t.oldest = slices.Delete(t.oldest, 0, 1)
	}
	t.known[id], t.oldest = target, append(t.oldest, id)
}

// targetOfRun is what a run is about.
func (s *server) targetOfRun(ctx context.Context, id string) (access.Target, error) {
	if target, known := s.targets.get(id); known {
		return target, nil
	}
	run, err := s.readRun(ctx, id)
	if err != nil {
		return access.Target{}, err
	}
	target := targetOf(&run)
	s.targets.put(id, target)
	return target, nil
}

func targetOf(run *record.Run) access.Target {
	return access.Target{Cluster: run.Cluster, Playbook: run.Playbook.Name}
}

// onRun is a right on the run that the input names. A run that the caller may not read about is one that does not exist.
func onRun[I any](s *server, permission access.Permission, id func(*I) string) right[I] {
	needs := on(permission, func(ctx context.Context, in *I) (access.Target, error) {
		target, err := s.targetOfRun(ctx, id(in))
		if err != nil {
			return target, err
		}
		if sees := s.sees(ctx); sees != nil && !sees(target.Cluster, target.Playbook) {
			return target, noRun(id(in), store.ErrNotFound)
		}
		return target, nil
	})
	needs.run = id
	return needs
}

// onSchedule is a right on the cluster and the playbook of a schedule; further permissions are needed there as well. A schedule that the
// caller may not read about is one that does not exist.
func (s *server) onSchedule(permission access.Permission, further ...access.Permission) right[nameInput] {
	return on(permission, func(ctx context.Context, in *nameInput) (access.Target, error) {
		schedule, err := store.Schedule(ctx, s.Store, in.Name)
		if err != nil {
			return access.Target{}, err
		}
		target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
		if sees := s.sees(ctx); sees != nil && !sees(target.Cluster, target.Playbook) {
			return target, noSchedule(in.Name, store.ErrNotFound)
		}
		for _, permission := range further {
			if err := s.allow(ctx, permission, target); err != nil {
				return target, err
			}
		}
		return target, nil
	})
}

// onFreeze is a right on all clusters that a freeze is for; to read it, one of them is enough. A freeze that the caller may not read is one
// that does not exist.
func (s *server) onFreeze(permission access.Permission) right[nameInput] {
	return on(permission, func(ctx context.Context, in *nameInput) (target access.Target, err error) {
		freeze, err := store.Freeze(ctx, s.Store, in.Name)
		if err != nil {
			return target, err
		}
		if sees := s.seesFreeze(ctx); sees != nil && !sees(&freeze) {
			return target, noFreeze(in.Name, store.ErrNotFound)
		}
		if permission == access.Read { // a binding for all of them is not needed
			return target, nil
		}
		for _, target.Cluster = range freeze.Spec.Clusters {
			if err := s.allow(ctx, permission, target); err != nil {
				return target, err
			}
		}
		return target, nil
	})
}

// seesFreeze returns whether the caller may read about a cluster that a freeze is for; nil: everything.
func (s *server) seesFreeze(ctx context.Context) func(*record.Freeze) bool {
	sees := s.sees(ctx)
	if sees == nil {
		return nil
	}
	return func(freeze *record.Freeze) bool {
		return slices.ContainsFunc(freeze.Spec.Clusters, func(cluster string) bool { return sees(cluster, "") })
	}
}

// errTaken refuses to replace what the caller may not see: only that there is such a thing can be told.
func errTaken(kind, name string) error {
	return fail(http.StatusForbidden, codeForbidden, fmt.Sprintf("a %s that you may not see has the name %q: choose another name", kind, name))
}

// mayStore refuses documents that the caller may not store, each for its playbook and its clusters. A schedule starts runs: it needs the
// right to start them, and where it replaces another one, the right to that.
func (s *server) mayStore(ctx context.Context, documents record.Documents) error {
	if callerOf(ctx).Kind == record.CallerAnonymous {
		return nil
	}
	for i := range documents.Playbooks {
		if err := s.allow(ctx, access.Write, access.Target{Playbook: documents.Playbooks[i].Name}); err != nil {
			return err
		}
	}
	for i := range documents.Clusters {
		if err := s.allow(ctx, access.Describe, access.Target{Cluster: documents.Clusters[i].Name}); err != nil {
			return err
		}
	}
	for i := range documents.Schedules {
		schedules := []record.Schedule{documents.Schedules[i]}
		before, err := store.Schedule(ctx, s.Store, documents.Schedules[i].Name)
		switch {
		case err == nil && !s.sees(ctx)(before.Spec.Cluster, before.Spec.Playbook):
			return errTaken("schedule", before.Name)
		case err == nil:
			schedules = append(schedules, before)
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		for _, schedule := range schedules {
			target := access.Target{Cluster: schedule.Spec.Cluster, Playbook: schedule.Spec.Playbook}
			for _, permission := range []access.Permission{access.Write, access.Start} {
				if err := s.allow(ctx, permission, target); err != nil {
					return err
				}
			}
		}
	}
	for i := range documents.Freezes {
		clusters := documents.Freezes[i].Spec.Clusters
		before, err := store.Freeze(ctx, s.Store, documents.Freezes[i].Name)
		switch {
		case err == nil && !s.seesFreeze(ctx)(&before):
			return errTaken("freeze", before.Name)
		case err == nil:
			clusters = slices.Concat(clusters, before.Spec.Clusters)
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		for _, cluster := range clusters {
			if err := s.allow(ctx, access.Write, access.Target{Cluster: cluster}); err != nil {
				return err
			}
		}
	}
	return nil
}
