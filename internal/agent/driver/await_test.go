package driver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitReturnsTheReasonAndNotItsOwnTimeout(t *testing.T) {
	refusal := errors.New("refused")
	for _, early := range []time.Duration{0, 30 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			refused := false
			err := Await(t.Context(), time.Second, func(ctx context.Context) error {
				if !refused {
					refused = true
					return refusal
				}
				deadline, _ := ctx.Deadline()
				time.Sleep(time.Until(deadline) - early)
				return context.DeadlineExceeded
			})
			if !errors.Is(err, refusal) {
				t.Errorf("want the refusal if the client gives up %s before the deadline; got %v", early, err)
			}
		})
	}
}
