package keeper

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/announce"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// announceFindings sets next.Announcements. A leader without a hook for findings still follows those of earlier leaders to their end.
func (k *Keeper) announceFindings(facts *condition.Facts, previous, next *record.ConditionRecord, ended []outage.Ended) {
	hooks := k.Notifier.FindingHooks(next.Cluster)
	if len(hooks) > 0 || announce.HasListeners(previous.Announcements) {
		next.Announcements = announce.Track(facts, previous, next, ended)
		announce.Enrol(next.Announcements, hooks, facts.At)
	}
}

// foundAgainWithin is how long the leader may need to find the problems that a restored store does not know.
const foundAgainWithin = 2 * time.Minute

// sendFindings delivers the findings and the outages for one hook until ctx ends. A message is sent only once it is stored, so the next
// leader knows of each incident that it has to resolve. That leader may repeat a message.
func (k *Keeper) sendFindings(ctx context.Context, hook notify.FindingHook) {
	began := k.began
	if k.Restored() {
		began = began.Add(foundAgainWithin)
	}
	outbox, repairs := announce.NewOutbox(hook, began), k.Notifier.Repairs(hook.Name)
	for backlog := false; backlog && ctx.Err() == nil || retry.Sleep(ctx, tick); {
		if outbox.Failing() {
			if count := k.Notifier.Repairs(hook.Name); count != repairs {
				repairs = count
				outbox.RetryNow()
			}
		}
		planned := k.Clock.Now()
		backlog = false
		for _, step := range outbox.Plan(k.announced(hook.Name), planned) {
			attempt := k.sendStep(ctx, hook.Name, outbox, &step)
			backlog = attempt.Refused || attempt.Done && k.Clock.Now().Sub(planned) > tick
			if backlog || !attempt.Done { // plan anew, because later steps count on this one, and there may be an outage by now
				break
			}
		}
	}
}

// sendStep sends the messages of a step, and notes the result in the announcements.
func (k *Keeper) sendStep(ctx context.Context, hook string, outbox *announce.Outbox, step *announce.Step) notify.Attempt {
	for i := range step.Messages {
		if attempt := k.Notifier.TellFindings(ctx, hook, &step.Messages[i]); !attempt.Done {
			attempt.Unsure = attempt.Unsure || i > 0
			outbox.Failed(step, attempt, k.Clock.Now())
			k.apply(step.Receipts, func(r *announce.Receipt, all []record.Announcement) []record.Announcement {
				return r.ApplyFailure(all, attempt.Reason)
			})
			return attempt
		}
	}
	outbox.Sent(step, k.Clock.Now())
	k.apply(slices.Concat(step.Receipts, step.Superseded), (*announce.Receipt).Apply)
	return notify.Attempt{Done: true}
}

func (k *Keeper) apply(receipts []announce.Receipt, change func(*announce.Receipt, []record.Announcement) []record.Announcement) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range receipts {
		c := k.clusters[r.Cluster]
		if c == nil || c.latest == nil {
			continue
		}
		if changed := change(&r, c.latest.Announcements); !reflect.DeepEqual(changed, c.latest.Announcements) {
			c.latest = new(*c.latest)
			c.latest.Announcements = changed
		}
	}
}

// announced returns the announcements that a hook listens to.
func (k *Keeper) announced(hook string) (items []announce.Item) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.clusters {
		if c.latest != nil {
			items = append(items, announce.Items(hook, c.latest, c.saved)...)
		}
	}
	return items
}

// Lags returns, by hook, the longest current wait of a message about a finding or an outage.
func (k *Keeper) Lags() map[string]time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	lags, now := map[string]time.Duration{}, k.Clock.Now()
	for id, c := range k.clusters {
		if c.latest == nil {
			continue
		}
		for i := range c.latest.Announcements {
			for _, d := range c.latest.Announcements[i].Unheard(id) {
				lags[d.Hook] = max(lags[d.Hook], now.Sub(d.SinceTS))
			}
		}
	}
	return lags
}
