package store

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/replicante-io/playbooks/record"
)

// Once describes an idempotent write. The write takes effect only once per Idempotency-Key, even if the request is repeated.
//
// The write stores its key and its audit entry in the same commit as its effect. If the key is already recorded, the original
// response is replayed. If two leaders execute the same request, the store refuses the second write, and that leader also replays
// the original response.
type Once[T any] struct {
	Request record.Request
	// Find reads the record of a key, as Store.IdempotencyRecord does.
	Find func(ctx context.Context, key, digest string) (record.IdempotencyRecord, error)
	// Replay builds the response from the record of an earlier request.
	Replay func(ctx context.Context, done record.IdempotencyRecord) (T, error)
	// Do executes the request. It must store the record of the request in the same commit as its effect. ErrExists means that the
	// key may have been recorded meanwhile.
	Do func(ctx context.Context, request *record.RequestRecord) (T, error)
}

// OpenKeys serializes the requests in this process that have the same key, such as an idempotency key. The zero value is ready for use.
type OpenKeys struct {
	mu   sync.Mutex
	held map[string]chan struct{} // a channel is closed when its key is released
}

// DoOnce executes the request, unless its key has been recorded. It first waits for other requests with the same key. If ctx ends
// meanwhile, the error is ErrUnavailable.
func DoOnce[T any](ctx context.Context, keys *OpenKeys, w Once[T]) (T, error) {
	release, err := keys.Lock(ctx, w.Request.Key)
	if err != nil {
		var none T
		return none, err
	}
	defer release()
	return w.once(ctx)
}

// Lock waits until no other request holds the key. The caller then holds the key until it calls release().
func (k *OpenKeys) Lock(ctx context.Context, key string) (release func(), err error) {
	if key == "" {
		return func() {}, nil
	}
	for {
		k.mu.Lock()
		other := k.held[key]
		if other == nil {
			mine := make(chan struct{})
			if k.held == nil {
				k.held = map[string]chan struct{}{}
			}
			k.held[key] = mine
			k.mu.Unlock()
			return func() {
				k.mu.Lock()
				delete(k.held, key)
				k.mu.Unlock()
				close(mine)
			}, nil
		}
		k.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, fmt.Errorf("another request with the key %s is in progress: %w", key, ErrUnavailable)
		}
	}
}

// once executes the write. If an earlier or a concurrent request has recorded the key, it replays that response instead.
func (w Once[T]) once(ctx context.Context) (T, error) {
	if w.Request.Key == "" {
		return w.Do(ctx, w.Request.Record())
	}
	value, found, err := w.replay(ctx)
	if found || err != nil {
		return value, err
	}
	value, err = w.Do(ctx, w.Request.Record())
	if errors.Is(err, ErrExists) {
		if value, found, findErr := w.replay(ctx); found || findErr != nil {
			return value, findErr
		}
	}
	return value, err
}

func (w Once[T]) replay(ctx context.Context) (value T, found bool, err error) {
	done, err := w.Find(ctx, w.Request.Key, w.Request.Digest)
	switch {
	case errors.Is(err, ErrNotFound):
		return value, false, nil
	case err != nil:
		return value, false, fmt.Errorf("find idempotency key %s: %w", w.Request.Key, err)
	}
	value, err = w.Replay(ctx, done)
	if err != nil {
		return value, true, fmt.Errorf("replay the response for idempotency key %s: %w", w.Request.Key, err)
	}
	return value, true, nil
}
