package membership

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// relayedKey maintains one node's key on a relay. A relay has thousands of nodes, so unlike Registrar.Run it runs a goroutine only
// while the key may need a write.
type relayedKey struct {
	*Registrar
	ctx     context.Context // ends when stop is called
	cancel  context.CancelFunc
	wakes   atomic.Int64 // the number of unhandled wake-ups; work() runs while this number is above 0
	stopped chan struct{}

	// Only work() uses the following fields.
	unfollow func()
	lease    *sharedLease // nil while the key has no lease
	unwatch  func() bool  // cancels the wake-up on lease loss; nil until the key is on the lease
	takeover *time.Timer
}

// keep maintains a node's key until stop is called. It fails if the node is invalid or too large.
func (s *shared) keep(c RegistrarConfig) (*relayedKey, error) {
	k := &relayedKey{stopped: make(chan struct{})}
	k.Registrar = newRegistrar(c, k.wake)
	k.shared = s
	if err := k.check(); err != nil {
		return nil, err
	}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	k.wake()
	return k, nil
}

// stop ends the maintenance of the key, and waits for work() to exit. It does not remove the key.
func (k *relayedKey) stop() {
	k.cancel()
	k.wake()
	<-k.stopped
}

// wake schedules a check of the key. It takes no lock and does not block.
func (k *relayedKey) wake() {
	if k.wakes.Add(1) == 1 {
		go k.work()
	}
}

func (k *relayedKey) work() {
	if k.unfollow == nil {
		k.unfollow = k.shared.follow(k)
	}
	for wakes := k.wakes.Load(); wakes > 0; wakes = k.wakes.Add(-wakes) {
		k.settle()
		if k.ctx.Err() != nil { // k.wakes stays above 0, so wake() never starts another goroutine
			k.leave()
			k.unfollow()
			close(k.stopped)
			return
		}
	}
}

// settle retries until the key is written or is known to belong to another agent. It gets a new lease if necessary.
func (k *relayedKey) settle() {
	g := &k.registration
	for backoff := etcd.NewBackoff(); k.ctx.Err() == nil; backoff.Wait(k.ctx) {
		if k.lease == nil {
			k.lease = k.shared.join(max(k.ttl, minSharedLease))
		}
		err := k.lease.use(k.ctx, g.settle)
		if err == nil {
			k.watch()
			return
		}
		k.leave()
		if k.ctx.Err() == nil {
			g.failed(err)
		}
	}
}

// watch schedules a wake-up for when the lease is lost, and for when a refused agent may take over its node.
func (k *relayedKey) watch() {
	if k.unwatch == nil {
		k.unwatch = context.AfterFunc(k.lease.held, k.wake)
	}
	if k.takeover != nil {
		k.takeover.Stop()
	}
	if at, may := k.registration.takeoverAt(); may {
		k.takeover = time.AfterFunc(time.Until(at), k.wake)
	}
}

// leave releases the lease, and cancels the wake-ups that watch scheduled.
func (k *relayedKey) leave() {
	if k.unwatch != nil {
		k.unwatch()
	}
	if k.takeover != nil {
		k.takeover.Stop()
	}
	if k.lease != nil {
		k.shared.leave(k.lease)
	}
	k.lease, k.unwatch = nil, nil
}
