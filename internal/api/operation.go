package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// register adds an operation under /api/v1. The handler checks the caller's permission, sets a deadline, turns errors into
// problem+json responses, and audits refused requests.
func register[I, O any](s *server, op huma.Operation, needs right[I], answer func(context.Context, *I) (*O, error)) {
	s.operations[op.OperationID] = true
	op.Path = "/api/v1" + op.Path
	op.MaxBodyBytes = MaxBody + 1 // add 1, so that a large body hits the server's own limit first
	op.BodyReadTimeout = writeTimeout
	op.Middlewares = append(op.Middlewares, compressAnswers)
	writes, audited := op.Metadata[writes] != nil, op.Metadata[audited] != nil
	if writes {
		op.Middlewares = append(op.Middlewares, s.leader.toLeader)
	} else if op.Method == http.MethodGet {
		op.Middlewares = append(op.Middlewares, s.boundReads)
	}
	huma.Register(s.api, op, func(ctx context.Context, input *I) (*O, error) {
		timeout := limit.ReadTimeout
		switch own, slow := op.Metadata[ownTimeout].(time.Duration); {
		case slow:
			timeout = own
		case writes:
			timeout = writeTimeout
		case s.runs.StoreWait() != nil:
			timeout = view.DegradedAfter
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := needs.check(ctx, s.rights, input)
		var output *O
		if err == nil {
			output, err = answer(ctx, input)
		}
		if err == nil {
			return output, nil
		}
		failure := problem.Of(ctx, err, s.Log)
		switch {
		// Do not audit a rate-limited request. The failed logins that triggered the limit are already in the audit log.
		case failure == auth.ErrManyLogins:
		case failure.Status == http.StatusForbidden:
			s.gate.RecordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditDenied, failure)
		case audited && failure.Status < http.StatusInternalServerError: // a write that fails with 5xx may still have been executed
			s.gate.RecordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditRejected, failure)
		}
		return nil, failure
	})
}

// right describes the permission that an operation requires, and how to find its target in an input of type I.
type right[I any] struct {
	permission access.Permission
	// target returns the cluster and playbook that the permission must cover; see Rights.Check. If this field is nil, the handler
	// must check the exact target itself.
	target func(context.Context, *I) (access.Target, error)
	// run returns the id of the run that the input names. It may be nil.
	run func(*I) string
	// node returns the node that may also call the operation, using its own certificate. The field may be nil.
	node func(*I) record.NodeKey
}

// check refuses a request whose caller lacks the right.
func (r right[I]) check(ctx context.Context, rights *auth.Rights, in *I) error {
	if caller := auth.CallerOf(ctx); r.node != nil && caller.Kind == record.CallerNode {
		if node := r.node(in); caller.Name != node.Cluster+"/"+node.Node || caller.OnBehalfOf != "" {
			return problem.Forbidden(caller.Name + " may do this only for itself")
		}
		return nil
	}
	if r.target == nil {
		return rights.Check(ctx, r.permission, nil)
	}
	return rights.Check(ctx, r.permission, func() (access.Target, error) { return r.target(ctx, in) })
}

// about returns the audit target of a refused request, as far as it is known.
func (r right[I]) about(ctx context.Context, in *I) (about record.AuditTarget) {
	if r.run != nil {
		about.RunID = r.run(in)
	}
	if r.node != nil {
		about.Node = r.node(in).Node
	}
	if r.target != nil {
		target, err := r.target(ctx, in)
		if err == nil {
			about.Cluster, about.Playbook = target.Cluster, target.Playbook
		}
	}
	return about
}

// somewhere requires the permission on at least one target. The handler must check the exact target, or filter its response.
func somewhere[I any](permission access.Permission) right[I] { return right[I]{permission: permission} }

// on requires the permission on a target that needs a lookup, such as a read from the store.
func on[I any](permission access.Permission, target func(context.Context, *I) (access.Target, error)) right[I] {
	return right[I]{permission: permission, target: target}
}

// onKnown requires the permission on a target that the input names directly.
func onKnown[I any](permission access.Permission, target func(*I) access.Target) right[I] {
	return on(permission, func(_ context.Context, in *I) (access.Target, error) { return target(in), nil })
}

// onRun requires the permission on the run that the input names. A caller who may not read the run gets a 404.
func onRun[I any](s *server, permission access.Permission, id func(*I) string) right[I] {
	needs := on(permission, func(ctx context.Context, in *I) (access.Target, error) {
		target, err := s.runs.Target(ctx, id(in))
		if err != nil {
			return target, err
		}
		if !s.rights.Sees(ctx)(target.Cluster, target.Playbook) {
			return target, problem.NoRun(id(in), store.ErrNotFound)
		}
		return target, nil
	})
	needs.run = id
	return needs
}

// The keys of huma.Operation.Metadata.
const (
	writes     = "writes"  // only the leader executes the operation
	audited    = "audited" // the operation is recorded in the audit log
	ownTimeout = "timeout" // replaces the default timeout, even while the store is unavailable
)

// write marks an operation that stores data. The operation is audited, and the leader executes it at most once per idempotency key.
func write(op huma.Operation) huma.Operation {
	op = onLeader(op)
	op.Metadata[audited] = true
	op.Parameters = append(op.Parameters, &huma.Param{Name: headerKey, In: "header", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "A request that is retried with the same key is executed only once, and gets the same response."})
	return op
}

// onLeader marks an operation that only the leader can carry out, and that is safe to repeat.
func onLeader(op huma.Operation) huma.Operation {
	op.Metadata = map[string]any{writes: true}
	op.Parameters = []*huma.Param{{Name: auth.HeaderOnBehalf, In: "header", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "The user on whose behalf a program makes the request. The program needs the delegate role."}}
	return op
}

// all returns the target that stands for every cluster and playbook.
func all[I any](*I) access.Target { return access.Target{} }

type idInput struct {
	ID string `path:"id"`
}

// PageInput selects a page. It is exported because huma ignores unexported embedded structs.
type PageInput struct {
	Limit  int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Cursor string `query:"cursor" doc:"The next_cursor of the previous page."`
}

func (p *PageInput) page() store.Page { return store.Page{Limit: p.Limit, Cursor: p.Cursor} }

// List is one page of a list. NextCursor is empty on the last page.
type List[T any] struct {
	Items      []T    `json:"items"`
	NextCursor string `json:"next_cursor"`
	// Partial is true if the leader served the list from memory, which holds only unfinished runs.
	Partial bool `json:"partial,omitempty" doc:"True if only unfinished runs are listed, because the primary store is unavailable."`
}

type listOutput[T any] struct {
	Body List[T]
}

// list turns a page from the store into a response.
func list[T any](items []T, next string, err error) (*listOutput[T], error) {
	if errors.Is(err, store.ErrConflict) {
		return nil, problem.New(http.StatusBadRequest, problem.CodeBadCursor, "query.cursor is not the next_cursor of an earlier page")
	}
	if err != nil {
		return nil, err
	}
	if items == nil {
		items = []T{}
	}
	return &listOutput[T]{Body: List[T]{Items: items, NextCursor: next}}, nil
}

// withTexts returns a new slice with fill() applied to each item.
func withTexts[T any](items []T, fill func(T) T) []T {
	out := make([]T, len(items))
	for i := range items {
		out[i] = fill(items[i])
	}
	return out
}

type oneOutput[T any] struct {
	Body T
}
