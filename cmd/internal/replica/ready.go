package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/store"
)

// answerTimeout is how long the store, etcd or another replica may take to answer before it counts as unavailable.
const answerTimeout = 3 * time.Second

// readyCacheTTL is how long the answers of the store and etcd are cached.
const readyCacheTTL = time.Second

// readiness caches the latest check of the store and etcd. The field "token" is a lock that guards both the check and the other fields.
type readiness struct {
	token   chan struct{}
	askedAt time.Time
	reasons []string
}

// NotReady returns the reasons why this replica is not ready, or nothing if it is ready. The checks of the store and etcd are
// read-only, and their result is cached for readyCacheTTL. Other replicas recognize a reason by its first words, so keep those: see
// record.ReleasedNotReadyFinding.
func (r *Replica) NotReady(ctx context.Context) []string {
	select {
	case r.readiness.token <- struct{}{}:
	case <-ctx.Done():
		return []string{"the primary store or etcd: no answer yet"}
	}
	if time.Since(r.readiness.askedAt) >= readyCacheTTL {
		// Ignore the cancellation of this request, because other requests share the result.
		r.readiness.reasons = r.ask(context.WithoutCancel(ctx))
		r.readiness.askedAt = time.Now()
	}
	reasons := slices.Clone(r.readiness.reasons)
	<-r.readiness.token
	for _, reason := range []string{descriptorsNotReady(), r.commitsNotReady(), r.leaderNotReady(), r.tooOldNotReady()} {
		if reason != "" {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// ask checks the store and etcd, and returns their problems.
func (r *Replica) ask(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var ofStore, ofEtcd string
	var other bool
	asking.Go(func() { ofStore = r.storeNotReady(ctx) })
	asking.Go(func() {
		if err := r.checkInstallation(ctx); err != nil {
			ofEtcd = "etcd: " + err.Error()
			other = errors.Is(err, ErrOtherInstallation)
		}
	})
	asking.Wait()
	if other {
		return []string{ofEtcd} // omit the store's message, which would wrongly suggest waiting for a leader
	}
	var reasons []string
	for _, reason := range []string{ofStore, ofEtcd} {
		if reason != "" {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

func (r *Replica) storeNotReady(ctx context.Context) string {
	err := r.store.Ping(ctx)
	if errors.Is(err, store.ErrNotFound) {
		return "the primary store: not prepared yet; the leader prepares it"
	}
	if err != nil {
		return "the primary store: " + err.Error()
	}
	return ""
}

func descriptorsNotReady() string {
	if err := transport.CheckDescriptors(); err != nil {
		return "file descriptors: " + err.Error() + "; agents are not called until some are free: raise the limit (LimitNOFILE in the unit)"
	}
	return ""
}

func (r *Replica) commitsNotReady() string {
	if c, leads := r.controller(); leads {
		if stats, _ := c.Stats(); stats.DelayedRuns > 0 {
			return fmt.Sprintf("the primary store: it accepts no commits of %s: %s", text.Plural(stats.DelayedRuns, "run"), stats.DelayReason)
		}
	}
	return ""
}

func (r *Replica) leaderNotReady() string {
	if _, known := r.leader(); known {
		return ""
	}
	if why := r.whyNotLeading.Load(); why != nil {
		return "the leader: this replicore process was elected and cannot lead: " + *why
	}
	return api.NoLeaderKnown
}
