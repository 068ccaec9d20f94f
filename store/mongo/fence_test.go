package mongo

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/store"
)

func TestAFencedWriteThatHasWaitedTooLongDoesNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Store{fencing: make(chan struct{}, 1)}
		s.fencing <- struct{}{} // simulate another write that holds the lock
		time.AfterFunc(9500*time.Millisecond, func() { <-s.fencing })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := s.lockFence(ctx)
		if !errors.Is(err, store.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, want %v at once", err, store.ErrUnavailable)
		}
		if len(s.fencing) > 0 {
			t.Error("the next write cannot begin")
		}
	})
}
