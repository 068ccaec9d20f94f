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

// Allow refuses what the caller may not do. What a caller may not even see is as if it did not exist.
func (r *Rights) Allow(ctx context.Context, permission access.Permission, target access.Target) error {
	caller := CallerOf(ctx)
	if caller.Kind == record.CallerAnonymous ||
		r.granted(ctx, func(bindings []record.Binding) bool { return access.Can(caller, bindings, permission, target) }) {
		return nil
	}
	return r.forbidden(ctx, permission, &target)
}

// granted reports whether the bindings allow something. Those that this replica knows may be old: nobody is refused before they were read again.
func (r *Rights) granted(ctx context.Context, by func([]record.Binding) bool) bool {
	return by(r.Directory.bindings()) || by(r.Directory.readBindings(ctx))
}

// forbidden says which role is missing, and for what: nil where it is enough for anything.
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

// Sees returns whether the caller may read about something of a cluster and a playbook; nil: everything.
func (r *Rights) Sees(ctx context.Context) func(cluster, playbook string) bool {
	caller := CallerOf(ctx)
	if caller.Kind == record.CallerAnonymous {
		return nil
	}
	bindings := r.Directory.bindings()
	return func(cluster, playbook string) bool {
		return access.Can(caller, bindings, access.Read, access.Target{Cluster: cluster, Playbook: playbook})
	}
}

// CanRead reports whether the caller may read about a cluster and a playbook. An empty name stands for any.
func (r *Rights) CanRead(ctx context.Context, cluster, playbook string) bool {
	sees := r.Sees(ctx)
	return sees == nil || sees(cluster, playbook)
}

// StillReads reports whether a caller who was admitted earlier may read about a target now: its token may have been revoked since.
func (r *Rights) StillReads(ctx context.Context, target access.Target) bool {
	caller := CallerOf(ctx)
	valid := caller.Kind == record.CallerAnonymous || caller.TokenID == "" || r.Directory.usable(caller.TokenID)
	return valid && r.CanRead(ctx, target.Cluster, target.Playbook)
}

// Reader limits a read of runs to those that the caller may see.
func (r *Rights) Reader(ctx context.Context) store.Reader {
	reader := store.Reader{Sees: r.Sees(ctx)}
	if reader.Sees != nil {
		reader.For = access.Reading(CallerOf(ctx), r.Directory.bindings())
		for i := range reader.For { // so that the store also finds campaigns, whose cluster is *
			reader.For[i].Clusters = append(slices.Clip(reader.For[i].Clusters), "?")
		}
	}
	return reader
}

// MayGrant refuses a binding that is for more than what the caller may grant roles for.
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
	return r.CanRead(ctx, record.AllClusters, "*")
}
