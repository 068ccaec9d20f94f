package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/auth"
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// register adds an operation of /api/v1, which its caller needs a right for. Its errors become problems, and its context has a deadline.
func register[I, O any](s *server, op huma.Operation, needs right[I], answer func(context.Context, *I) (*O, error)) {
	op.Path = "/api/v1" + op.Path
	op.MaxBodyBytes = MaxBody + 1 // the server's limit is reached first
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
		switch {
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
		case failure == auth.ErrManyLogins: // there are entries enough
		case failure.Status == http.StatusForbidden:
			s.gate.RecordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditDenied, failure)
		case audited && failure.Status < http.StatusInternalServerError: // else it may have been carried out
			s.gate.RecordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditRejected, failure)
		}
		return nil, failure
	})
}

// right is what an operation with inputs of type I needs: a permission on something.
type right[I any] struct {
	permission access.Permission
	// target is on what; nil: the handler asks for it by allow, and the permission is needed on anything at least. ErrNotFound leaves
	// it to the handler to say that there is no such thing.
	target func(context.Context, *I) (access.Target, error)
	// run is the run that the input names; nil: none.
	run func(*I) string
}

// check refuses a request whose caller lacks the right.
func (r right[I]) check(ctx context.Context, rights *auth.Rights, in *I) error {
	if r.target == nil {
		return rights.Check(ctx, r.permission, nil)
	}
	return rights.Check(ctx, r.permission, func() (access.Target, error) { return r.target(ctx, in) })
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

// onRun is a right on the run that the input names. A run that the caller may not read about is one that does not exist.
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

// Metadata of an operation.
const (
	writes  = "writes"  // only the leader carries it out
	audited = "audited" // it stores something
)

func write(op huma.Operation) huma.Operation {
	op = onLeader(op)
	op.Metadata[audited] = true
	op.Parameters = append(op.Parameters, &huma.Param{Name: headerKey, In: "header", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "A request that is repeated under the same key is carried out once and gets the same answer."})
	return op
}

// onLeader is an operation that only the leader can carry out; what it does may be repeated.
func onLeader(op huma.Operation) huma.Operation {
	op.Metadata = map[string]any{writes: true}
	op.Parameters = []*huma.Param{{Name: auth.HeaderOnBehalf, In: "header", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "The user for whom a program asks, which needs the role delegate."}}
	return op
}

// all is the target of what is about every cluster and playbook.
func all[I any](*I) access.Target { return access.Target{} }

type idInput struct {
	ID string `path:"id"`
}

// PageInput selects a page. It is exported for huma, which ignores embedded structs that are not.
type PageInput struct {
	Limit  int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Cursor string `query:"cursor" doc:"The next_cursor of the page before."`
}

func (p *PageInput) page() store.Page { return store.Page{Limit: p.Limit, Cursor: p.Cursor} }

// List is a page of a list; NextCursor is "" on the last one.
type List[T any] struct {
	Items      []T    `json:"items"`
	NextCursor string `json:"next_cursor"`
	// Partial is true where the leader answers from memory, with its unfinished runs only.
	Partial bool `json:"partial,omitempty" doc:"The primary store does not answer: only unfinished runs are listed."`
}

type listOutput[T any] struct {
	Body List[T]
}

// list is the answer for a page that the store has read.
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

// withTexts returns the items, each as fill returns it.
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
