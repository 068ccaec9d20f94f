package membership

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// relayedKey is Registrar.Run for a relay, which has thousands of nodes. It has a goroutine only while its key may need to be put.
type relayedKey struct {
	*Registrar
	ctx     context.Context // until stop is called
	cancel  context.CancelFunc
	wakes   atomic.Int64 // that work has not dealt with; a goroutine runs unless it is 0
	stopped chan struct{}

	// Of work, which alone uses them.
	unfollow func()
	lease    *sharedLease // nil: it has none
	unwatch  func() bool  // stops waking at the loss of the lease; nil until the key has been settled on it
	inherits *time.Timer
}

// keep keeps the key of a node until stop is called. It fails for a node that cannot have a key.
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

// stop leaves the key as it is, and returns once it is no longer kept.
func (k *relayedKey) stop() {
	k.cancel()
	k.wake()
	<-k.stopped
}

// wake has the key looked at. It takes no lock, and does not block.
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
		if k.ctx.Err() != nil { // wakes stays above 0, so no goroutine follows
			k.leave()
			k.unfollow()
			close(k.stopped)
			return
		}
	}
}

// settle returns once the key is as it can be, with another lease if need be.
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

// watch has the key looked at again if its lease is lost, and when a refused agent may take its node.
func (k *relayedKey) watch() {
	if k.unwatch == nil {
		k.unwatch = context.AfterFunc(k.lease.held, k.wake)
	}
	if k.inherits != nil {
		k.inherits.Stop()
	}
	if g := &k.registration; !g.vacant.IsZero() {
		k.inherits = time.AfterFunc(time.Until(g.inheritsAt()), k.wake)
	}
}

// leave gives the lease up, and undoes watch.
func (k *relayedKey) leave() {
	if k.unwatch != nil {
		k.unwatch()
	}
	if k.inherits != nil {
		k.inherits.Stop()
	}
	if k.lease != nil {
		k.shared.leave(k.lease)
	}
	k.lease, k.unwatch = nil, nil
}
