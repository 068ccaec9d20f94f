package mongo

import (
	"errors"
	"testing"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/store"
)

// poolCleared imitates the driver's unexported error for a cleared connection pool.
type poolCleared struct{ error }

func (poolCleared) Retryable() bool { return true }

func TestWhatMayBeAskedAgainIsUnavailable(t *testing.T) {
	for what, err := range map[string]error{
		"an overloaded server":       mongo.CommandError{Code: 462, Labels: []string{"SystemOverloadedError", "RetryableError"}},
		"an overloaded write":        mongo.WriteException{Labels: []string{"SystemOverloadedError"}},
		"a pool that was cleared":    poolCleared{errors.New("connection reset by peer")},
		"a cursor that is gone":      mongo.CommandError{Code: 43, Name: "CursorNotFound"},
		"a cursor that was killed":   mongo.CommandError{Code: 237, Name: "CursorKilled"},
		"a snapshot that is gone":    mongo.CommandError{Code: 239, Name: "SnapshotTooOld"},
		"a majority that is not yet": mongo.CommandError{Code: 134, Name: "ReadConcernMajorityNotAvailableYet"},
	} {
		if got := translate(err); !errors.Is(got, store.ErrUnavailable) {
			t.Errorf("%s: %v", what, got)
		}
	}
	if err := translate(mongo.CommandError{Code: 9, Name: "FailedToParse"}); errors.Is(err, store.ErrUnavailable) {
		t.Errorf("a command that is wrong is no outage: %v", err)
	}
}
