package keeper

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const (
	// shortestPause is the shortest outage in the history. The leader may need that long to detect that one node's report is wrong.
	shortestPause = 2 * time.Second
	// afterWork is how long after work on a node a pause may still be due to that work, because its report can be one status check late.
	afterWork = 6 * time.Second
	// maxUnsent limits the events that wait in one condition. The oldest are dropped, so a hook still receives the latest state.
	maxUnsent = 1000
	// maxSendDelay is the longest delay before a hook that has failed is tried again.
	maxSendDelay = time.Minute
)

// mayBeDueToWork reports whether an outage began while a run or a hold had a node, or just afterwards.
func (c *kept) mayBeDueToWork(o *record.ShardWrites) bool {
	return o.Since.Sub(c.workedAt) <= afterWork && !c.beforeWork[o.Shard].Equal(*o.Since)
}

// noteOutages remembers which of the current outages are not due to work, because work may begin before they end.
func (c *kept) noteOutages(outages []record.ShardWrites) {
	beforeWork := map[string]time.Time{}
	for _, o := range outages {
		if !c.mayBeDueToWork(&o) {
			beforeWork[o.Shard] = *o.Since
		}
	}
	c.beforeWork = beforeWork
}

// reportOutages gives each outage with an alarm one beginning and one end, in the history and in next.Unsent. The history also gets the
// shorter outages that no work explains, such as that of a failover.
func (k *Keeper) reportOutages(previous, next *record.ConditionRecord, ended []outage.Ended, mayBeDueToWork func(*record.ShardWrites) bool) {
	alarmed := map[string]bool{}
	for _, o := range previous.Outages {
		alarmed[o.Shard] = o.Alarm
	}
	// A hook that this leader lacks may be configured on the next leader. Keep that hook's unsent events that resolve an incident. Drop
	// those that open an incident, because this leader will not store the event that resolves it.
	hooks := k.Notifier.OutageHooks(next.Cluster)
	for _, unsent := range previous.Unsent[max(0, len(previous.Unsent)-maxUnsent):] {
		if e := unsent.Event; slices.Contains(hooks, unsent.Hook) || e.Type == record.EventClusterWritesUp && k.Clock.Now().Sub(e.TS) < notify.GiveUpAfter {
			next.Unsent = append(next.Unsent, unsent)
		}
	}
	tell := func(e record.Event) {
		for _, hook := range hooks {
			next.Unsent = append(next.Unsent, record.UnsentEvent{Hook: hook, Event: e})
		}
	}
	for _, o := range ended {
		switch pause := o.At.Sub(*o.Since); {
		case alarmed[o.Shard]:
			delete(alarmed, o.Shard)
			k.Log.Info("an outage of writes has ended", "cluster", next.Cluster, "shard", o.Shard, "writes", string(o.Writes), "after", pause)
			k.History.OutageEnded(next.Cluster, &o, true)
			tell(record.Event{Type: record.EventClusterWritesUp, TS: k.Clock.Now(),
				Data: record.Document{"shard": o.Shard, "since": o.Since.Format(time.RFC3339Nano), "writes": string(o.Writes), "pause_ms": pause.Milliseconds()}})
		case pause >= shortestPause && !mayBeDueToWork(&o.ShardWrites):
			k.History.OutageBegan(next.Cluster, &o.ShardWrites)
			k.History.OutageEnded(next.Cluster, &o, false)
		}
	}
	for _, o := range next.Outages {
		if o.Alarm && !alarmed[o.Shard] {
			k.Log.Warn("a shard takes no writes", "cluster", next.Cluster, "shard", o.Shard, "cause", o.Cause)
			k.History.OutageBegan(next.Cluster, &o)
			tell(record.Event{Type: record.EventClusterWritesDown, TS: k.Clock.Now(), Node: o.Node, Data: o.Data()})
		}
	}
}

// send delivers the events for one hook until ctx ends, those of each cluster in order. An event is sent only once it is stored, so the
// next leader knows of each incident that it has to resolve. That leader may repeat an event.
func (k *Keeper) send(ctx context.Context, hook string) {
	for backoff := retry.New(tick, maxSendDelay); retry.Sleep(ctx, tick); {
		failed := false
		for due := k.oldestUnsent(hook); len(due) > 0 && !failed; due = k.oldestUnsent(hook) {
			for cluster, next := range due {
				if k.Notifier.TellOutage(ctx, hook, cluster, next.Event, next.holdsUp) {
					k.sent(cluster, next.UnsentEvent)
				} else {
					failed = true
				}
			}
		}
		if failed {
			backoff.Wait(ctx)
		} else {
			backoff.Reset()
		}
	}
}

type nextEvent struct {
	record.UnsentEvent
	holdsUp bool // true if the hook has later events of the cluster
}

// oldestUnsent returns the next event of each cluster for a hook.
func (k *Keeper) oldestUnsent(hook string) map[string]nextEvent {
	k.mu.Lock()
	defer k.mu.Unlock()
	oldest, isOwn := map[string]nextEvent{}, func(e record.UnsentEvent) bool { return e.Hook == hook }
	for id, c := range k.clusters {
		if c.latest == nil || c.saved == nil {
			continue
		}
		at := slices.IndexFunc(c.latest.Unsent, isOwn)
		if at >= 0 && slices.ContainsFunc(c.saved.Unsent, sameAs(c.latest.Unsent[at])) {
			oldest[id] = nextEvent{c.latest.Unsent[at], slices.ContainsFunc(c.latest.Unsent[at+1:], isOwn)}
		}
	}
	return oldest
}

func (k *Keeper) sent(cluster string, event record.UnsentEvent) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c := k.clusters[cluster]; c != nil && c.latest != nil {
		c.latest = new(*c.latest)
		c.latest.Unsent = slices.DeleteFunc(slices.Clone(c.latest.Unsent), sameAs(event))
	}
}

func sameAs(event record.UnsentEvent) func(record.UnsentEvent) bool {
	return func(other record.UnsentEvent) bool { return reflect.DeepEqual(event, other) }
}
