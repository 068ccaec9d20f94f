package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/retry"
)

// ErrLeaseLost is the cause with which Hold cancels work() if the lease is gone or could not be renewed in time.
var ErrLeaseLost = errors.New("the etcd lease is lost")

// ErrLeaseLeft is a cancellation cause that tells Hold to let the lease expire instead of revoking it.
var ErrLeaseLeft = errors.New("the etcd lease is left to expire")

const (
	// maxGrantTimeout caps the timeout for requesting a lease, regardless of its TTL.
	maxGrantTimeout = 5 * time.Second
	// The timeout for revoking a lease, the timeout of each attempt, and the pause between attempts.
	revokeTimeout = 3 * time.Second
	revokeAttempt = 500 * time.Millisecond
	revokePause   = 50 * time.Millisecond
)

// Hold acquires a lease and keeps it alive while work() runs. It returns the result of work(), or an error if it cannot
// acquire the lease. The TTL is rounded up to whole seconds. If etcd grants a different TTL, that TTL applies.
//
// The context passed to work() ends when ctx ends. It is also cancelled, with the cause ErrLeaseLost, if etcd reports the lease gone
// or the lease is about to expire. That deadline is TTL − Margin(TTL) after the last successful renewal was sent. It uses the
// monotonic clock, and does not depend on a response from etcd.
//
// Hold renews the lease until work() returns, even after the context has ended. Then it revokes the lease, so the lease's keys are
// gone when Hold returns. If etcd is unreachable, or the cause of ctx is ErrLeaseLeft, the keys expire a TTL later instead.
func Hold(ctx context.Context, client *clientv3.Client, ttl time.Duration,
	work func(ctx context.Context, id clientv3.LeaseID) error) error {
	granting, cancel := context.WithTimeout(ctx, min(max(ttl/2, time.Second), maxGrantTimeout))
	defer cancel()
	sent := time.Now()
	grant, err := client.Grant(granting, max(1, int64((ttl+time.Second-1)/time.Second)))
	if err != nil {
		return fmt.Errorf("get a lease from etcd at %s: %w", strings.Join(client.Endpoints(), ", "), err)
	}
	k := &keeper{
		client: clientv3.RetryLeaseClient(client), id: grant.ID, length: time.Duration(grant.TTL) * time.Second, sent: sent,
	}
	err = k.hold(ctx, work)
	if !k.gone && !errors.Is(context.Cause(ctx), ErrLeaseLeft) {
		Revoke(context.WithoutCancel(ctx), client, grant.ID)
	}
	return err
}

// Margin returns how long before a lease expires its holder must stop. It allows for late timers and clock drift.
func Margin(ttl time.Duration) time.Duration { return max(ttl/5, 300*time.Millisecond) }

// keeper renews one lease.
type keeper struct {
	client pb.LeaseClient
	id     clientv3.LeaseID
	length time.Duration
	sent   time.Time // when the grant was requested

	expiry *time.Timer
	lose   context.CancelCauseFunc
	gone   bool
	stream pb.Lease_LeaseKeepAliveClient // nil if no stream is open
	end    context.CancelFunc            // closes the stream
}

// hold renews the lease while work() runs, and returns the result of work().
func (k *keeper) hold(ctx context.Context, work func(ctx context.Context, id clientv3.LeaseID) error) error {
	held, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	k.lose = lose
	k.expiry = time.AfterFunc(time.Until(k.sent.Add(k.length-Margin(k.length))), func() {
		lose(fmt.Errorf("%w: it could not be renewed in time", ErrLeaseLost))
	})
	defer k.expiry.Stop()
	keeping, stop := context.WithCancel(context.WithoutCancel(ctx))
	var renewing sync.WaitGroup
	renewing.Go(func() { k.keep(keeping) })
	defer renewing.Wait()
	defer stop()
	return work(held, k.id)
}

// keep renews the lease until ctx ends or the lease is gone. Each attempt has a short timeout, so a hung member costs only one
// attempt rather than the lease.
func (k *keeper) keep(ctx context.Context) {
	defer k.closeStream()
	pause := k.length / 3
	for retry.Sleep(ctx, pause) {
		sent := time.Now()
		ttl, err := k.renew(ctx)
		switch {
		case err != nil:
			pause = k.length / 20
		case ttl <= 0:
			k.gone = true
			k.lose(fmt.Errorf("%w: etcd no longer has it", ErrLeaseLost))
			return
		default:
			k.length = time.Duration(ttl) * time.Second
			pause = k.length / 3
			if k.expiry.Stop() { // once the timer has fired, the lease stays lost
				k.expiry.Reset(time.Until(sent.Add(k.length - Margin(k.length))))
			}
		}
	}
}

// renew sends one keepalive. It reuses the previous stream, or opens a new stream that may reach another member. A stream that
// timed out is discarded, because its late response could be mistaken for the response to a later attempt.
func (k *keeper) renew(ctx context.Context) (ttl int64, err error) {
	if k.stream == nil {
		streaming, end := context.WithCancel(ctx)
		k.end = end
		late := time.AfterFunc(k.attemptTimeout(), end)
		stream, err := k.client.LeaseKeepAlive(streaming)
		if !late.Stop() || err != nil {
			end()
			return 0, errors.Join(err, streaming.Err())
		}
		k.stream = stream
	}
	late := time.AfterFunc(k.attemptTimeout(), k.end)
	err = k.stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(k.id)})
	var answer *pb.LeaseKeepAliveResponse
	if err == nil {
		answer, err = k.stream.Recv()
	}
	if !late.Stop() || err != nil {
		k.closeStream()
	}
	return answer.GetTTL(), err
}

func (k *keeper) attemptTimeout() time.Duration { return max(k.length/6, 250*time.Millisecond) }

func (k *keeper) closeStream() {
	if k.stream != nil {
		k.end()
		k.stream = nil
	}
}

// Revoke ends a lease. It gives up after a few seconds: a lease that cannot be revoked expires.
func Revoke(ctx context.Context, client *clientv3.Client, id clientv3.LeaseID) {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	for {
		attempt, end := context.WithTimeout(ctx, revokeAttempt)
		_, err := client.Revoke(attempt, id)
		end()
		if err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound) || !retry.Sleep(ctx, revokePause) {
			return
		}
	}
}
