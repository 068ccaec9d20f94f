// Package notify tells others what happens to runs: a hook is where events are sent, such as a chat or a pager.
//
// A commit stores, with its events, which hooks have to be told of them (record.Delivery). The leader sends them, those of one run to one
// hook in their order, and moves the delivery on after each. So a new leader continues where the last one was: a hook gets every event at
// least once, and may get the last one again, under the same id. Nothing is asked of the store while nothing happens.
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
	// giveUpAfter is how long an event is tried; a new leader tries for leaderTries at least, however long nobody led.
	giveUpAfter = 24 * time.Hour
	leaderTries = time.Hour
	// firstBackoff and maxBackoff are about the shortest and the longest time between two tries. A receiver may ask for up to maxHold.
	firstBackoff = time.Second
	maxBackoff   = 10 * time.Minute
	maxHold      = time.Hour
)

// Config is what hooks work with.
type Config struct {
	Hooks []Hook
	// URL is of this replica, whose page shows the runs.
	URL string
	// Result is told of every try to send something to a hook; it may be nil.
	Result func(hook string, delivered bool)
	Log    hclog.Logger
}

// Hooks are the hooks of a replica. Nil is a replica without any.
type Hooks struct {
	config Config
	hooks  []*hook
}

// New reads the files of the hooks. The error lists all that cannot be used.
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

// Notifier tells the hooks during one term of leading.
type Notifier struct {
	*Hooks
	store  store.Store
	term   record.Term
	clock  record.Clock
	log    hclog.Logger
	queues []*queue
	// waits are the runs that wait for a person, as their last commits or claims left them.
	waits runSet
	// kept are the finished runs that do not expire yet, because a hook still has to be told of them. The next leader finds them among the
	// open runs.
	kept runSet
	// schedules has a place for each message about a schedule that is being sent.
	schedules chan struct{}
}

// Lead makes the notifier of a term.
func (h *Hooks) Lead(s store.Store, term record.Term, clock record.Clock, log hclog.Logger) *Notifier {
	n := &Notifier{Hooks: h, store: s, term: term, clock: clock, log: log.Named("notify"), schedules: make(chan struct{}, atOnce)}
	if h != nil {
		for _, hook := range h.hooks {
			n.queues = append(n.queues, newQueue(n, hook))
		}
	}
	return n
}

// Run sends what hooks have to be told until ctx ends (nil), or a later term has begun (store.ErrStaleTerm). When it returns, nothing is
// being sent.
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

// noSuchHook is why nobody sends something.
const noSuchHook = "the leader has no hook of this name: give all replicas the same notify, or ignore this if the hook was removed"

// reportUnknown logs which hooks still have to be told something and are not configured here, and says so if that is listed.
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
		n.log.Warn("a hook was to be told of runs, and is not: "+noSuchHook, "hook", hook, "runs", runs)
	}
	return nil
}

// explain saves why nobody sends what waits.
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
	if errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) { // it has changed, or expired
		return nil
	}
	return err
}

// Retry has what is undelivered of a run sent to a hook again, and what waits for its next try, now. store.ErrNotFound if that is
// nothing, or the leader does not have the hook.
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
		_, err = n.store.SaveDelivery(ctx, n.term.Term, delivery, about(request, &delivery))
		if err == nil {
			q.hook.setGone("")
			q.wake(runID)
		}
		if !errors.Is(err, store.ErrConflict) { // else a try has ended meanwhile
			return err
		}
	}
}

// about is the record of a request for a delivery. Its key does not live as long as the run, whose records may have been stamped already.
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

// retry repeats do while the store does not answer, until ctx ends. The error is nil then: nothing is wrong.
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

// Stats is what a hook still has to be told.
type Stats struct {
	Lag         time.Duration // how long the event has waited that has waited longest
	Undelivered int           // runs of which events were given up
}

// Stats counts by hook, from memory.
func (n *Notifier) Stats() map[string]Stats {
	stats := map[string]Stats{}
	for _, q := range n.queues {
		stats[q.hook.Name] = q.stats(n.clock.Now())
	}
	return stats
}
