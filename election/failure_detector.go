package election

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/transport"
)

const (
	// stableCall is a minimum duration: after a presence call that lasted this long, the next call skips the backoff.
	stableCall = time.Second
	// maxDeclared limits how many dead instances the detector remembers.
	maxDeclared = 100
)

// failureDetector speeds up failover. If a candidate ahead in the queue has died, it revokes that peer's lease instead of waiting
// for the lease to expire.
//
// The detector keeps a presence call open to each peer ahead (see Presence). The kernel ends the call when the peer's process dies.
// A peer counts as dead in three cases:
//
//   - An address at which the peer has answered now refuses connections, or another instance answers there.
//   - The peer has our name and we answer at its address, so it was an earlier process of this replica.
//   - The peer has been silent for one lease TTL and is not renewing its lease. Such a lease can outlive its TTL: if the etcd
//     leader died with the same machine, the new etcd leader resets all leases.
//
// Otherwise the lease must expire. A hang or packet loss alone proves nothing. Neither does a failure at an address that never
// reached the peer, such as a loopback address.
//
// Terms make revoking safe, whatever the timing. A leader that is still alive stops as soon as etcd reports that its key is gone.
// Until then, the store and the agents refuse it, because the next leader has a later term. So a false alarm costs only one
// election. A leader that shuts down cleanly also refuses connections while it still has its lease. Revoking is harmless then,
// because a leader closes its port only after its work has ended.
//
// An instance is declared dead only once. If it campaigns again, the network has misled us, and from then on only its lease counts.
// This keeps a faulty network from causing endless elections.
type failureDetector struct {
	client *clientv3.Client
	log    hclog.Logger
	tls    *transport.Credentials

	name, instance string // the name and instance ID of this replica
	silence        time.Duration

	mu       sync.Mutex // no other lock is taken while mu is held
	declared []string   // the instances declared dead, oldest first
}

// peer is a candidate that is ahead of this replica in the queue.
type peer struct {
	Leader
	lease clientv3.LeaseID
}

// watch monitors all peers ahead of the candidacy until ctx ends.
func (d *failureDetector) watch(ctx context.Context, own *candidacy) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watched := map[string]context.CancelFunc{} // by key
	for ctx.Err() == nil {
		changed := own.queue.next()
		ahead := own.queue.ahead(own.created)
		for key, stop := range watched {
			if _, exists := ahead[key]; !exists {
				stop()
				delete(watched, key)
			}
		}
		for key, p := range ahead {
			if watched[key] != nil || d.wasDeclared(p.Instance) {
				continue
			}
			ctx, stop := context.WithCancel(ctx)
			watched[key] = stop
			watching.Go(func() {
				defer stop()
				d.watchPeer(ctx, own, p)
			})
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// watchPeer makes presence calls to one peer until it declares the peer dead or ctx ends.
func (d *failureDetector) watchPeer(ctx context.Context, own *candidacy, p peer) {
	c := caller{peer: p, own: d.instance, tls: d.tls, silence: d.silence}
	backoff := etcd.NewBackoff()
	for ctx.Err() == nil {
		began := time.Now()
		reached := c.address != ""
		found := c.call(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case reached && (found == portRefuses || found == otherAnswers || found == selfAnswers), found == selfAnswers && p.Name == d.name,
			found == peerSilent && d.isAbandoned(ctx, p.lease):
			d.declareDead(ctx, p, found)
			select {
			case own.noticed <- struct{}{}:
			default:
			}
			return
		case found == peerAnswered && time.Since(began) > stableCall:
			backoff.Reset()
			continue
		}
		backoff.Wait(ctx)
	}
}

// isAbandoned polls a lease until it can tell whether its holder has stopped renewing it. A renewed lease always has two thirds of
// its TTL left, and each renewal increases the remaining time.
func (d *failureDetector) isAbandoned(ctx context.Context, lease clientv3.LeaseID) bool {
	last := int64(math.MaxInt64)
	for {
		var answer *clientv3.LeaseTimeToLiveResponse
		if err := etcd.Ask(ctx, d.client, presenceTimeout, func(ctx context.Context) (err error) {
			answer, err = d.client.TimeToLive(ctx, lease)
			return err
		}); err == nil {
			if answer.TTL < 0 || answer.TTL > last {
				return false
			}
			if 3*(answer.TTL+1) < 2*answer.GrantedTTL { // +1 because etcd rounds the TTL down to whole seconds
				return true
			}
			last = answer.TTL
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pulse / 2):
		}
	}
}

// declareDead removes a dead peer from the queue by revoking its lease. If that fails, the lease eventually expires.
func (d *failureDetector) declareDead(ctx context.Context, p peer, why evidence) {
	d.mu.Lock()
	d.declared = append(d.declared, p.Instance)
	d.declared = d.declared[max(0, len(d.declared)-maxDeclared):]
	d.mu.Unlock()
	d.log.Warn("a replicore process ahead in the election queue has died; revoking its lease", "name", p.Name, "instance", p.Instance,
		"advertise", p.Advertise, "reason", string(why))
	etcd.Revoke(ctx, d.client, p.lease)
}

func (d *failureDetector) wasDeclared(instance string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.declared, instance)
}
