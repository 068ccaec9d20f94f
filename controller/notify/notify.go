// Package notify sends events to hooks, such as a chat or a pager. The events of schedules and clusters are in standalone.go.
//
// Each commit stores, along with its events, a record.Delivery for every hook that should receive them. The leader sends a run's
// events to each hook in order, and advances the delivery after each event. A new leader continues from the stored delivery. So a hook
// gets every event at least once, and may get the last event twice with the same id. An idle notifier does not query the store.
package notify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// GiveUpAfter is how long an event is retried. A new leader retries for at least leaderTries, even if GiveUpAfter passed while
	// there was no leader.
	GiveUpAfter = 24 * time.Hour
	leaderTries = time.Hour
	// firstBackoff and maxBackoff are roughly the shortest and the longest delay between attempts. maxHold limits a receiver's
	// Retry-After.
	firstBackoff = time.Second
	maxBackoff   = 10 * time.Minute
	maxHold      = time.Hour
)

// Config configures the hooks of a replica.
type Config struct {
	Hooks []Hook
	// URL is this replica's base URL, for links to runs.
	URL string
	// Result, if set, is called after every delivery attempt.
	Result func(hook string, delivered bool)
	Log    hclog.Logger
}

// Hooks holds the hooks of a replica. A nil *Hooks has no hooks.
type Hooks struct {
	config Config
	hooks  []*hook
}

// New reads the files of the hooks. The error lists every hook that is unusable.
func New(config Config) (*Hooks, error) {
	h := &Hooks{config: config}
	if h.config.Result == nil {
		h.config.Result = func(string, bool) {}
	}
	var problems []error
	for i, given := range config.Hooks {
		opened, err := newHook(given, config.Log)
		if err != nil {
			problems = append(problems, fmt.Errorf("notify[%d], hook %s: %w", i, given.Name, err))
			continue
		}
		h.hooks = append(h.hooks, opened)
	}
	return h, errors.Join(problems...)
}

// Notifier delivers events to the hooks during one leader's term.
type Notifier struct {
	*Hooks
	store  store.Store
	term   record.Term
	clock  record.Clock
	log    hclog.Logger
	queues []*queue
	// waits holds the runs that were waiting for an operator at their last commit or claim.
	waits runSet
	// kept holds the finished runs whose expiry is delayed because a hook still needs their events. They stay open in the store, so
	// the next leader finds them.
	kept runSet
	// scheduleSlots is a semaphore for sending the events of schedules.
	scheduleSlots chan struct{}
}

// Lead returns the Notifier for a term.
func (h *Hooks) Lead(s store.Store, term record.Term, clock record.Clock, log hclog.Logger) *Notifier {
	n := &Notifier{Hooks: h, store: s, term: term, clock: clock, log: log.Named("notify"), scheduleSlots: make(chan struct{}, atOnce)}
	if h != nil {
		for _, hook := range h.hooks {
			hook.noteResult(nil) // it may have been mended under another leader
			n.queues = append(n.queues, newQueue(n, hook))
		}
	}
	return n
}

// Run delivers pending events. It returns nil when ctx ends, and store.ErrStaleTerm if a later term has begun. No request is in
// flight after it returns.
func (n *Notifier) Run(ctx context.Context) error {
	if len(n.queues) == 0 {
		return nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return n.reportUnknown(ctx) })
	for _, q := range n.queues {
		for range atOnce {
			group.Go(func() error { return q.work(ctx) })
		}
	}
	err := group.Wait()
	for _, q := range n.queues {
		q.hook.http.CloseIdleConnections()
	}
	return err
}

// noSuchHook is the reason recorded on a delivery whose hook is not configured on the leader.
const noSuchHook = "the leader has no hook of this name: give all replicore processes the same notify, or ignore this if the hook was removed"

// reportUnknown logs the hooks that have deliveries but are not configured on this replica. It also records the reason on those
// deliveries, where operators can list it.
func (n *Notifier) reportUnknown(ctx context.Context) error {
	unknown := map[string]int{}
	page := store.Page{Limit: pageSize}
	for {
		var found []record.Delivery
		err := n.retry(ctx, func() (err error) {
			found, page.Cursor, err = n.store.Deliveries(ctx, "", page)
			return err
		})
		if err != nil {
			return err
		}
		for _, d := range found {
			if n.queue(d.Hook) != nil {
				continue
			}
			unknown[d.Hook]++
			if err := n.explain(ctx, d, noSuchHook); err != nil {
				return err
			}
		}
		if page.Cursor == "" {
			break
		}
	}
	for hook, runs := range unknown {
		n.log.Warn("pending notifications are not delivered: "+noSuchHook, "hook", hook, "runs", runs)
	}
	return nil
}

// explain records why a pending delivery is not being sent.
func (n *Notifier) explain(ctx context.Context, d record.Delivery, reason string) error {
	if !d.Pending() || d.Reason == reason {
		return nil
	}
	d.Reason = reason
	d.Rev++
	err := n.retry(ctx, func() error {
		_, err := n.store.SaveDelivery(ctx, n.term.Term, d, nil)
		return err
	})
	if errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) { // the delivery has changed or expired
		return nil
	}
	return err
}

// Retry immediately resends a run's undelivered and pending events to a hook. It returns store.ErrNotFound if there are no such
// events, or the leader does not have the hook.
func (n *Notifier) Retry(ctx context.Context, runID, hook string, request *record.RequestRecord) error {
	q := n.queue(hook)
	if q == nil {
		return fmt.Errorf("hook %s: %w", hook, store.ErrNotFound)
	}
	for {
		delivery, err := n.store.Delivery(ctx, runID, hook)
		if err != nil {
			return err
		}
		delivery.Retry(n.clock.Now())
		delivery.Rev++
		q.hook.setGone("") // before the save, because the queue may find the delivery at once, and would give it up again
		_, err = n.store.SaveDelivery(ctx, n.term.Term, delivery, about(request, &delivery))
		if err == nil {
			q.wake(runID)
		}
		if !errors.Is(err, store.ErrConflict) { // a conflict means that an attempt has just ended, so read again
			return err
		}
	}
}

// about adds a delivery as the audit target of a request. The idempotency key is not tied to the run, because the run's records may
// already have their expiry time set.
func about(request *record.RequestRecord, d *record.Delivery) *record.RequestRecord {
	if request == nil {
		return nil
	}
	whole := request.About(record.AuditTarget{Cluster: d.Cluster, Playbook: d.Playbook, RunID: d.RunID, Objects: []string{"hook/" + d.Hook}})
	whole.Idempotency = request.Idempotency
	return whole
}

func (n *Notifier) queue(hook string) *queue {
	for _, q := range n.queues {
		if q.hook.Name == hook {
			return q
		}
	}
	return nil
}

// retry repeats do() while the store is unavailable. If ctx ends, it returns nil, because shutting down is not an error.
func (n *Notifier) retry(ctx context.Context, do func() error) error {
	for backoff := store.Backoff(); ; {
		err := do()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnusable) {
			return err
		}
		if !backoff.Wait(ctx) {
			return nil
		}
	}
}

// Stats describes a hook's backlog.
type Stats struct {
	Lag         time.Duration // the longest current wait of any event
	Undelivered int           // the number of runs with events that were given up
}

// Stats returns the backlog of each hook. It does not query the store.
func (n *Notifier) Stats() map[string]Stats {
	stats := map[string]Stats{}
	for _, q := range n.queues {
		stats[q.hook.Name] = q.stats(n.clock.Now())
	}
	return stats
}
