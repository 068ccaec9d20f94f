package etcd

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestAVoterWithoutALeaderSaysMoreThanOneThatIsDown(t *testing.T) {
	results := []error{syscall.ECONNREFUSED, loginError{rpctypes.ErrNoLeader}, syscall.ECONNREFUSED}
	err := anyVoter(t.Context(), make([]*client, len(results)), func(context.Context, *client) (err error) {
		err, results = results[0], results[1:]
		return err
	})
	if !errors.Is(err, rpctypes.ErrNoLeader) || len(results) > 0 {
		t.Errorf("want the lack of a leader, after all voters were asked; got %v", err)
	}
}
