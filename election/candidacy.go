package election

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// ErrKeyLost means that leadership ended because the election key was deleted or its lease was revoked.
var ErrKeyLost = errors.New("the election key is gone")

// candidacy is one candidate's key in the election queue. The key with the lowest creation revision leads.
type candidacy struct {
	client  *clientv3.Client
	queue   *queue
	prefix  string
	key     string
	lease   clientv3.LeaseID
	created int64
	pause   time.Duration // the interval for polling etcd while the watch is silent
	// The channel noticed wakes the candidacy when a peer is found dead. The watch alone is not enough, because it may be stuck on a
	// dead etcd member.
	noticed chan struct{}
}

// position is where a candidacy is in the queue.
type position int

const (
	positionGone position = iota
	positionWaiting
	positionFirst
)

// position reads the candidacy's position from etcd with a linearizable read.
func (c *candidacy) position(ctx context.Context) (position, error) {
	var answer *clientv3.TxnResponse
	err := etcd.Ask(ctx, c.client, c.pause, func(ctx context.Context) (err error) {
		answer, err = c.client.Txn(ctx).
			If(c.exists()).
			Then(clientv3.OpGet(c.prefix, clientv3.WithFirstCreate()...)).
			Commit()
		return err
	})
	if err != nil {
		return positionGone, fmt.Errorf("read the election: %w", err)
	}
	if !answer.Succeeded {
		return positionGone, nil
	}
	if kvs := answer.Responses[0].GetResponseRange().Kvs; len(kvs) == 1 && string(kvs[0].Key) == c.key {
		return positionFirst, nil
	}
	return positionWaiting, nil
}

// exists returns an etcd condition that holds until the key is deleted or recreated.
func (c *candidacy) exists() clientv3.Cmp {
	return clientv3.Compare(clientv3.CreateRevision(c.key), "=", c.created)
}

// waitUntilFirst returns nil once the candidacy is first in the queue. It reads etcd whenever the watch reports a change. It also
// polls, because a watch can fail silently.
func (c *candidacy) waitUntilFirst(ctx context.Context) error {
	for {
		changed := c.queue.next()
		at, err := c.position(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil && at == positionGone:
			return ErrKeyLost
		case err == nil && at == positionFirst:
			return nil
		}
		c.waitForChange(ctx, changed)
	}
}

// waitForChange waits until the queue changes, but no longer than c.pause.
func (c *candidacy) waitForChange(ctx context.Context, changed <-chan struct{}) {
	timer := time.NewTimer(c.pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-c.noticed:
	case <-timer.C:
	}
}
