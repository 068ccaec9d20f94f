package keeper

import (
	"context"

	"github.com/replicante-io/playbooks/controller/internal/announce"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// announceFindings sets next.Announcements. A leader without a hook for findings still follows those of earlier leaders to their end.
func (k *Keeper) announceFindings(facts *condition.Facts, previous, next *record.ConditionRecord) {
	hooks := k.Notifier.FindingHooks(next.Cluster)
	if len(hooks) > 0 || announce.HasListeners(previous.Announcements) {
		next.Announcements = announce.Track(facts, previous, next)
		announce.Enrol(next.Announcements, hooks, facts.At)
	}
}

// sendFindings delivers the findings for one hook until ctx ends. It runs beside send, so that it delays no event of an outage.
func (k *Keeper) sendFindings(ctx context.Context, hook notify.FindingHook) {
	outbox := announce.NewOutbox(hook, k.began)
	for backlog := false; backlog && ctx.Err() == nil || retry.Sleep(ctx, tick); {
		planned := k.Clock.Now()
		backlog = false
		for _, step := range outbox.Plan(k.announced(hook.Name), planned) {
			if !k.sendStep(ctx, hook.Name, outbox, &step) {
				break
			}
			backlog = k.Clock.Now().Sub(planned) > tick
			if backlog { // plan anew, because there may be an outage by now
				break
			}
		}
	}
}

// sendStep reports whether the step is done.
func (k *Keeper) sendStep(ctx context.Context, hook string, outbox *announce.Outbox, step *announce.Step) bool {
	for i := range step.Messages {
		if attempt := k.Notifier.TellFindings(ctx, hook, &step.Messages[i], step.FailingSince); !attempt.Done {
			outbox.Failed(step, attempt.Unsure || i > 0, k.Clock.Now())
			return false
		}
	}
	outbox.Sent(step, k.Clock.Now())
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range step.Receipts {
		if c := k.clusters[r.Cluster]; c != nil && c.latest != nil {
			c.latest = new(*c.latest)
			c.latest.Announcements = r.Apply(c.latest.Announcements)
		}
	}
	return true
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
