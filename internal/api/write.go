package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// headerKey is the request header that makes a write safe to retry.
const headerKey = "Idempotency-Key"

const maxKey = 200

// leadership executes writes. It calls the controller if this replica is the leader, and forwards the write otherwise.
type leadership struct {
	*Config
	controller func() controller // returns nil while this replica does not lead
	client     *http.Client      // forwards write requests to the leader
	rights     *auth.Rights
	uploads    *upload.Checker
}

// requestKey is the context key of a write's record.Request.
type requestKey struct{}

// bodyKey is the context key of a write's raw body.
type bodyKey struct{}

// requestOf returns the record.Request that toLeader put into the context.
func requestOf(ctx context.Context) record.Request {
	request, _ := ctx.Value(requestKey{}).(record.Request)
	return request
}

// toLeader is the middleware for writes. It passes a write to the handler if this replica is the leader, and forwards it otherwise.
// It reads the whole body first, because both paths need a copy.
func (l *leadership) toLeader(ctx huma.Context, next func(huma.Context)) {
	if failure := l.carryOut(ctx, next); failure != nil {
		_, w := humago.Unwrap(ctx)
		failure.Write(w)
	}
}

// carryOut executes a request locally or forwards it to the leader. If it returns a failure, no response has been written yet.
func (l *leadership) carryOut(ctx huma.Context, next func(huma.Context)) *Failure {
	r, w := humago.Unwrap(ctx)
	request, failure := requestFor(r, ctx.Operation().OperationID)
	if failure == nil && l.controller() == nil {
		_, failure = l.leaderFor(r)
	}
	if failure != nil { // fail early, without reading the body
		return failure
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return cmp.Or(problem.OfBody(err), problem.BadRequest("the request's body ended early"))
	}
	if failure := checkBody(r, body); failure != nil {
		return failure
	}
	request.Digest = digestOf(r, body)
	if l.controller() == nil {
		return l.forward(w, r, body, request)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	next(huma.WithValue(huma.WithValue(ctx, requestKey{}, request), bodyKey{}, body))
	return nil
}

// leading returns the controller. It fails if this replica has lost leadership since toLeader let the write through.
func (l *leadership) leading() (controller, error) {
	if c := l.controller(); c != nil {
		return c, nil
	}
	return nil, &record.RejectedError{Code: record.CodeNotLeading}
}

// requestFor returns the caller and the idempotency key of a write.
func requestFor(r *http.Request, operation string) (record.Request, *Failure) {
	request := auth.RequestOf(r.Context(), operation)
	request.Actor, request.Key = request.Caller.Actor(), r.Header.Get(headerKey)
	if !transport.Printable(request.Key, maxKey) {
		return request, problem.New(http.StatusBadRequest, problem.CodeBadIdempotencyKey, "an Idempotency-Key must be at most 200 printable ASCII characters")
	}
	if strings.HasPrefix(request.Key, record.ScheduleKeys) {
		return request, problem.New(http.StatusBadRequest, problem.CodeBadIdempotencyKey, "an Idempotency-Key cannot begin with "+record.ScheduleKeys+
			": such keys are reserved for scheduled runs")
	}
	return request, nil
}

// digestOf hashes the method, path and body of a request, so that a retry has the same digest.
func digestOf(r *http.Request, body []byte) string {
	digest := sha256.New()
	_, _ = io.WriteString(digest, r.Method+"\n"+r.URL.EscapedPath()+"\n")
	_, _ = digest.Write(body)
	return hex.EncodeToString(digest.Sum(nil))
}

// problemOfWrite returns problem.ErrInDoubt if the outcome of a write is unknown, because it timed out or this replica lost
// leadership. Otherwise it returns err.
func (l *leadership) problemOfWrite(ctx context.Context, err error) error {
	if errors.As(err, new(*record.RejectedError)) || errors.As(err, new(*Failure)) {
		return err
	}
	if ctx.Err() != nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return problem.ErrInDoubt
	}
	for _, known := range []error{store.ErrNotFound, store.ErrKeyReused, store.ErrUnavailable, store.ErrUnusable, store.ErrNotStorable} {
		if errors.Is(err, known) {
			return err
		}
	}
	if l.controller() == nil {
		return problem.ErrInDoubt
	}
	return err
}

// change calls do() with the controller. On success, it logs the message together with keysAndValues and the actor.
func (l *leadership) change(ctx context.Context, do func(controller) error, message string, keysAndValues ...any) error {
	c, err := l.leading()
	if err != nil {
		return err
	}
	if err := do(c); err != nil {
		return l.problemOfWrite(ctx, err)
	}
	l.Log.Info(message, append(keysAndValues, "actor", requestOf(ctx).Actor)...)
	return nil
}

// save stores a token, a binding or a disabled node, at most once per idempotency key.
func (l *leadership) save(ctx context.Context, about record.AuditTarget, save func(ctx context.Context, term int64, written *record.RequestRecord) error) error {
	c, err := l.leading()
	if err != nil {
		return err
	}
	defer l.rights.Changed()
	return l.problemOfWrite(ctx, c.Save(ctx, requestOf(ctx), about, save))
}
