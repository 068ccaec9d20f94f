package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// maxCalls limits a relay's concurrent etcd calls. Without a limit, all calls would time out when thousands of agents connect at once.
const maxCalls = 64

// shared holds the resources that all registrars of a relay share: one lease per TTL, and one watch. With a lease and a watch per
// node, a few thousand nodes would overload the relay and etcd, and no lease would be renewed in time.
type shared struct {
	client *clientv3.Client
	prefix string
	log    hclog.Logger
	calls  chan struct{} // a semaphore for etcd calls

	mu       sync.Mutex // no other lock is taken while mu is held
	leases   map[time.Duration]*sharedLease
	keys     map[string][]*relayedKey // the registrars to wake when a key changes
	unfollow func()                   // stops the watch and waits for it; nil while there is no watch
}

// sharedLease is a lease that is renewed while it has users, and then left to expire.
type sharedLease struct {
	ttl   time.Duration
	users int
	end   context.CancelCauseFunc
	begun chan struct{} // closed once the grant has succeeded or failed
	id    clientv3.LeaseID
	held  context.Context // ends when the lease is lost
	err   error           // why the lease could not be granted
	over  chan struct{}
}

func newShared(client *clientv3.Client, prefix string, log hclog.Logger) *shared {
	return &shared{client: client, prefix: prefix, log: log.Named("membership"), calls: make(chan struct{}, maxCalls),
		leases: map[time.Duration]*sharedLease{}, keys: map[string][]*relayedKey{}}
}

// use calls work() once the lease is granted, with a context that also ends when the lease is lost.
func (lease *sharedLease) use(ctx context.Context, work func(context.Context, clientv3.LeaseID) error) error {
	select {
	case <-lease.begun:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if lease.err != nil {
		return lease.err
	}
	if lost := context.Cause(lease.held); lost != nil {
		return lost
	}
	working, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(lease.held, func() { stop(context.Cause(lease.held)) })()
	return work(working, lease.id)
}

// join returns the shared lease for a TTL. The lease is renewed until its last user leaves. It is not revoked then, so its keys
// remain until it expires.
func (s *shared) join(ttl time.Duration) *sharedLease {
	s.mu.Lock()
	defer s.mu.Unlock()
	lease := s.leases[ttl]
	if lease == nil {
		keeping, end := context.WithCancelCause(context.Background())
		lease = &sharedLease{ttl: ttl, end: end, begun: make(chan struct{}), over: make(chan struct{})}
		s.leases[ttl] = lease
		go s.hold(keeping, lease)
	}
	lease.users++
	return lease
}

// hold renews a lease until it is lost or nobody uses it.
func (s *shared) hold(ctx context.Context, lease *sharedLease) {
	defer close(lease.over)
	err := etcd.Hold(ctx, s.client, lease.ttl, func(held context.Context, id clientv3.LeaseID) error {
		lease.id, lease.held = id, held
		close(lease.begun)
		<-held.Done()
		s.forget(lease)
		// Do not revoke the lease. If its renewal was only late, the keys still exist and can move to a new lease.
		lease.end(etcd.ErrLeaseLeft)
		return context.Cause(held)
	})
	if lease.held == nil {
		s.forget(lease)
		lease.err = err
		close(lease.begun)
	}
}

// forget drops a lease from the table, so that the next registrar gets a new lease.
func (s *shared) forget(lease *sharedLease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leases[lease.ttl] == lease {
		delete(s.leases, lease.ttl)
	}
}

func (s *shared) leave(lease *sharedLease) {
	s.mu.Lock()
	lease.users--
	last := lease.users == 0
	if last && s.leases[lease.ttl] == lease {
		delete(s.leases, lease.ttl)
	}
	s.mu.Unlock()
	if last {
		lease.end(etcd.ErrLeaseLeft)
		<-lease.over
	}
}

// follow wakes k whenever its key may have changed, until stop is called.
func (s *shared) follow(k *relayedKey) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys[k.key] = append(s.keys[k.key], k)
	if s.unfollow == nil {
		s.unfollow = follow(etcd.Follower{Client: s.client, Key: keysPrefix(s.prefix), Prefix: true, Log: s.log}, s.tell)
	}
	return func() {
		unfollow := func() {}
		s.mu.Lock()
		s.keys[k.key] = slices.DeleteFunc(s.keys[k.key], func(other *relayedKey) bool { return other == k })
		if len(s.keys[k.key]) == 0 {
			delete(s.keys, k.key)
		}
		if len(s.keys) == 0 {
			unfollow, s.unfollow = s.unfollow, nil
		}
		s.mu.Unlock()
		unfollow()
	}
}

func (s *shared) tell(batch etcd.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if batch.Complete {
		for _, followers := range s.keys {
			for _, k := range followers {
				k.wake()
			}
		}
	}
	for _, event := range batch.Events {
		for _, k := range s.keys[string(event.Kv.Key)] {
			k.wake()
		}
	}
}

// enter waits for one of the maxCalls slots for etcd calls. Call leave() to release the slot.
func (s *shared) enter(ctx context.Context) (leave func()) {
	select {
	case s.calls <- struct{}{}:
		return func() { <-s.calls }
	case <-ctx.Done():
		return func() {}
	}
}
