package limit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// unread simulates a client that never reads its response. A write blocks until a write deadline is set.
type unread struct {
	*httptest.ResponseRecorder
	cut chan struct{}
}

func (u *unread) SetWriteDeadline(time.Time) error {
	close(u.cut)
	return nil
}

func TestAnUnreadResponseLosesItsSlotToAWaitingRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bound := NewReads()
		for range maxReads {
			answer := &unread{httptest.NewRecorder(), make(chan struct{})}
			taken := bound.Take(t.Context(), http.NewResponseController(answer))
			go func() {
				<-answer.cut
				bound.Leave(taken)
			}()
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2*maxReads*unreadTimeout)
		defer cancel()
		for range maxReads { // each waiting request evicts a different blocked response
			answer := bound.Take(ctx, http.NewResponseController(httptest.NewRecorder()))
			if answer == nil {
				t.Fatal("no slot")
			}
			defer bound.Leave(answer)
			if time.Since(began) < unreadTimeout {
				t.Fatal("an answer was cut off at once")
			}
		}
	})
}
