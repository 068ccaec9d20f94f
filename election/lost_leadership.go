package election

import (
	"context"
	"sync"
)

// The leader's context ends if its lease is lost or not renewed in time (see internal/etcd.Hold), if its key is gone or no longer
// first, or if the replica stops. In each case, the candidate releases leadership only after the lead callback has returned.

// lead calls the callback under a context that also ends when the election key is lost.
func (c *Candidate) lead(ctx context.Context, own *candidacy, lead func(ctx context.Context, l *Leadership) error) {
	c.log.Debug("elected", "key", own.key)
	ctx, lose := context.WithCancelCause(ctx)
	var checking sync.WaitGroup
	checking.Go(func() { own.checkStillFirst(ctx, lose) })
	_ = lead(ctx, &Leadership{candidacy: own, self: c.self, ended: ctx.Done()}) // the callback logs its own error
	lose(nil)
	checking.Wait()
}

// checkStillFirst calls lose() as soon as the candidacy is no longer first, or returns when ctx ends. A deletion reported by the watch
// counts immediately. While etcd is unreachable, only the lease's expiry ends leadership.
func (c *candidacy) checkStillFirst(ctx context.Context, lose context.CancelCauseFunc) {
	for ctx.Err() == nil {
		changed := c.queue.next()
		if c.queue.seenGone(c.key, c.created) {
			lose(ErrKeyLost)
			return
		}
		if at, err := c.position(ctx); err == nil && at != positionFirst {
			lose(ErrKeyLost)
			return
		}
		c.waitForChange(ctx, changed)
	}
}
