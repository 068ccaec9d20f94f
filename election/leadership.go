package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// ErrNotLeader means that this replica is no longer the leader.
var ErrNotLeader = errors.New("this replicore process is no longer the leader")

// Leadership represents one period as the leader. It is valid until the context that was passed with it ends.
type Leadership struct {
	candidacy *candidacy
	self      Leader
	ended     <-chan struct{} // closed when the context has ended
}

// Confirm checks with a linearizable read that this replica was still the leader at the time of the call. It returns ErrNotLeader if
// it was not, and another error if etcd did not respond.
func (l *Leadership) Confirm(ctx context.Context) error {
	at, err := l.candidacy.position(ctx)
	select {
	case <-l.ended:
		return ErrNotLeader
	default:
	}
	switch {
	case err != nil:
		return fmt.Errorf("confirm the leadership: %w", err)
	case at != positionFirst:
		return ErrNotLeader
	}
	return nil
}

// Announce publishes the leader's term in its election key.
func (l *Leadership) Announce(ctx context.Context, term int64) error {
	self := l.self
	self.Term = term
	value, err := json.Marshal(self)
	if err != nil {
		return fmt.Errorf("encode election key: %w", err)
	}
	var answer *clientv3.TxnResponse
	if err := etcd.Ask(ctx, l.candidacy.client, l.candidacy.pause, func(ctx context.Context) (err error) {
		answer, err = l.candidacy.client.Txn(ctx).
			If(l.candidacy.exists()).
			Then(clientv3.OpPut(l.candidacy.key, string(value), clientv3.WithLease(l.candidacy.lease))).
			Commit()
		return err
	}); err != nil {
		return fmt.Errorf("announce term %d: %w", term, err)
	}
	if !answer.Succeeded {
		return fmt.Errorf("announce term %d: %w", term, ErrNotLeader)
	}
	return nil
}
