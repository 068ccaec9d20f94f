package announce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// The hooks that ask for cluster.writes_down hear of each outage, whatever explains it. Such an announcement has one revision for each of
// its two events, and waits for nothing.

// trackOutages ends the announcements of outages that are over, and begins one for each new alarm.
func trackOutages(previous []record.Announcement, outages []record.ShardWrites, ended []outage.Ended, now time.Time) (all []record.Announcement) {
	alarmed, over := map[string]bool{}, map[string]*outage.Ended{}
	for _, o := range outages {
		alarmed[o.Shard] = o.Alarm
	}
	for i := range ended {
		over[ended[i].Shard] = cmp.Or(over[ended[i].Shard], &ended[i])
	}
	for _, a := range previous {
		switch shard := a.Finding.Shard; {
		case a.Events == nil:
			continue
		case a.Change == record.FindingEnded:
		case alarmed[shard] && over[shard] == nil:
			delete(alarmed, shard)
		default:
			end := cmp.Or(over[shard], &outage.Ended{At: now, Writes: record.WritesUnknown})
			endOutage(&a, record.Event{Type: record.EventClusterWritesUp, TS: now, Data: record.Document{"shard": shard, "since": a.Events[0].Data["since"],
				"writes": string(end.Writes), "pause_ms": end.At.Sub(a.Finding.Since).Milliseconds()}})
		}
		if a.Change != record.FindingEnded || len(a.Listeners) > 0 {
			all = append(all, a)
		}
	}
	for _, o := range outages {
		if alarmed[o.Shard] {
			all = append(all, beginOutage(record.Event{Type: record.EventClusterWritesDown, TS: now, Node: o.Node, Data: o.Data()}))
		}
	}
	return all
}

func beginOutage(e record.Event) record.Announcement {
	shard, _ := e.Data["shard"].(string)
	began, _ := e.Data["since"].(string)
	since, _ := time.Parse(time.RFC3339Nano, began) // ShardWrites.Data has written it
	return record.Announcement{ID: fmt.Sprintf("outage-%s-%d", shard, since.UnixMilli()), BeganTS: e.TS, Revision: 1, Change: record.FindingBegan, TS: e.TS,
		Events: []record.Event{e}, Finding: record.ClusterFinding{Code: record.FindingWritesDown, Severity: record.SeverityError, Rank: record.RankWrites,
			Shard: shard, Since: since, Explanation: text.ForOutageEvent(e).Explanation}}
}

func endOutage(a *record.Announcement, e record.Event) {
	a.Events, a.Revision, a.Change, a.TS = []record.Event{a.Events[0], e}, 2, record.FindingEnded, e.TS
}

// Converted returns a stored condition in which the events of Unsent have become announcements.
func Converted(stored *record.ConditionRecord) *record.ConditionRecord {
	if len(stored.Unsent) == 0 {
		return stored
	}
	c := *stored
	c.Unsent, c.Announcements = nil, slices.Clone(c.Announcements)
	for _, unsent := range stored.Unsent {
		began, heard := unsent.Event, 0
		if began.Type == record.EventClusterWritesUp {
			began.Type, heard = record.EventClusterWritesDown, 1
		}
		found := beginOutage(began)
		at := slices.IndexFunc(c.Announcements, func(a record.Announcement) bool { return a.ID == found.ID })
		if at < 0 {
			at, c.Announcements = len(c.Announcements), append(c.Announcements, found)
		}
		a := &c.Announcements[at]
		if heard == 0 {
			a.Events[0] = began
		} else {
			endOutage(a, unsent.Event)
		}
		if listenerOf(a, unsent.Hook) < 0 {
			a.Listeners = append(a.Listeners, record.Listener{Hook: unsent.Hook, Revision: heard})
		}
	}
	return &c
}

// outageSteps returns the steps for the outages that a hook has yet to hear of. Those of one shard stay in order, but a refused message
// holds up no later one. Once the hook has heard of a later outage, the earlier ones would only mislead it, and are dropped.
func (p *planner) outageSteps(unheard []Item) (steps []Step) {
	byShard, failed := map[string][]Item{}, map[string]time.Time{}
	var shards []string
	for _, i := range unheard {
		shard := i.Cluster + "/" + i.Announcement.Finding.Shard
		if byShard[shard] == nil {
			shards = append(shards, shard)
		}
		byShard[shard] = append(byShard[shard], i)
		if last := p.failures[i.key()].last; last.After(failed[shard]) {
			failed[shard] = last
		}
	}
	slices.SortFunc(shards, func(a, b string) int { return cmp.Or(failed[a].Compare(failed[b]), cmp.Compare(a, b)) })
	for _, shard := range shards {
		items := byShard[shard]
		slices.SortFunc(items, func(a, b Item) int { return a.Announcement.Finding.Since.Compare(b.Announcement.Finding.Since) })
		latest := items[len(items)-1]
		dueAt := cmp.Or(p.failures[latest.key()].retryAt, latest.Announcement.TS)
		var earlier []Receipt
		for _, i := range items {
			if f := p.failures[i.key()]; !p.now.Before(f.retryAt) || !p.now.Before(dueAt) && f.last.Before(dueAt) {
				steps = append(steps, p.eventSteps(&i, earlier)...)
			}
			earlier = append(slices.Clip(earlier), i.receipt(i.Announcement.Revision, true))
		}
	}
	return steps
}

// eventSteps returns a step for each event of an outage that the hook has not heard. A pager gets only the last.
func (p *planner) eventSteps(i *Item, earlier []Receipt) (steps []Step) {
	events, from := i.Announcement.Events, i.Heard.Revision
	if p.hook.Format == notify.FormatPagerDuty {
		from = len(events) - 1
	}
	for at := from; at < len(events); at++ {
		receipt := i.receipt(at+1, events[at].Type == record.EventClusterWritesUp)
		steps = append(steps, Step{Messages: []notify.FindingMessage{{Cluster: i.Cluster, Event: &events[at]}},
			Receipts: []Receipt{receipt}, Superseded: earlier, urgent: true})
	}
	return steps
}
