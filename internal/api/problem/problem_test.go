package problem

import (
	"net/http"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAChangeOfTheLeaderIsWorthAnotherTry(t *testing.T) {
	if f := Rejection(&record.RejectedError{Code: record.CodeNotLeading}); f.Status != http.StatusServiceUnavailable || f.retryAfter == 0 {
		t.Errorf("want 503 with Retry-After; got %+v", f)
	}
}
