package controller

import (
	"time"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/record"
)

// Stats counts what a leader works on.
type Stats struct {
	Runs map[record.RunState]int // the number of unfinished runs in each committed state
	// Campaigns are counted apart from Runs, but their children count as Runs. WaitingChildren is the number of children that wait
	// for a person.
	Campaigns       map[record.RunState]int
	WaitingChildren int
	// Waiting holds the start time of the longest current wait, for each wait reason.
	Waiting  map[record.WaitReason]time.Time
	Clusters map[string]cluster.Stats // node counts, by cluster
	// WritesDown holds the start of the longest outage for which an unfinished run has an alarm, by cluster.
	WritesDown map[string]time.Time
	Conditions map[string]*record.Condition // by cluster
	// Unsettled counts the actions of all runs whose outcome is unknown and that may still be running.
	Unsettled int
	// DelayedRuns counts the runs whose next commit waits for the store. DelayReason is the store's error for one of those runs.
	DelayedRuns int
	DelayReason error

	Hooks           map[string]notify.Stats
	Runners         run.Stats // summed over all runners
	DispatcherQueue int       // requests to agents that are queued because of the concurrency limit
}

// Stats returns the current counts from memory. It returns false if this controller does not lead.
func (c *Controller) Stats() (Stats, bool) {
	t, err := c.current()
	if err != nil {
		return Stats{}, false
	}
	stats := Stats{Runs: map[record.RunState]int{}, Waiting: map[record.WaitReason]time.Time{}, DispatcherQueue: t.shared.Limiter.Len(),
		Campaigns: map[record.RunState]int{}, WritesDown: map[string]time.Time{}, Hooks: t.notifier.Stats()}
	for hook, lag := range t.conditions.Lags() {
		if own, known := stats.Hooks[hook]; known {
			stats.Hooks[hook] = notify.Stats{Lag: max(own.Lag, lag), Undelivered: own.Undelivered}
		}
	}
	for _, r := range t.runners.All() {
		state, waiting, unsettled := r.Counted()
		if !state.Final() {
			if campaign := r.Campaign(); campaign != nil {
				stats.Campaigns[state]++
				stats.WaitingChildren += campaign.AttentionTotal
			} else {
				stats.Runs[state]++
				stats.addAlarms(r.Cluster(), r.Writes())
			}
			if waiting != nil {
				if oldest, ok := stats.Waiting[waiting.For]; !ok || waiting.Since.Before(oldest) {
					stats.Waiting[waiting.For] = waiting.Since
				}
			}
		}
		stats.Unsettled += unsettled
		if since, reason := r.Delayed(); !since.IsZero() {
			stats.DelayedRuns++
			stats.DelayReason = reason
		}
		of := r.Stats()
		stats.Runners.MailboxInputs += of.MailboxInputs
		stats.Runners.Actions += of.Actions
		stats.Runners.FactRequests += of.FactRequests
	}
	stats.Clusters, stats.Conditions = t.shared.Inventory.Stats(t.shared.Capacity), t.conditions.All()
	return stats, true
}

func (s *Stats) addAlarms(cluster string, writes *record.RunWrites) {
	for _, shard := range writes.Down() {
		if oldest, ok := s.WritesDown[cluster]; shard.Alarm && (!ok || shard.Since.Before(oldest)) {
			s.WritesDown[cluster] = *shard.Since
		}
	}
}
