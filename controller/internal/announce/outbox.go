package announce

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

// Enrol adds the hooks that want an announcement to its listeners. It removes a hook that this leader lacks a day after the end. Until then,
// the next leader may have that hook. Enrol may change the announcements, but not their lists of listeners.
func Enrol(all []record.Announcement, hooks []notify.FindingHook, now time.Time) {
	for i := range all {
		a := &all[i]
		for _, h := range hooks {
			if a.Revision > 0 && wants(&h, a, 0) && listenerOf(a, h.Name) < 0 {
				a.Listeners = append(slices.Clip(a.Listeners), record.Listener{Hook: h.Name})
			}
		}
		if a.Change == record.FindingEnded && now.Sub(a.TS) > notify.GiveUpAfter {
			a.Listeners = slices.DeleteFunc(slices.Clone(a.Listeners), func(l record.Listener) bool {
				return !slices.ContainsFunc(hooks, func(h notify.FindingHook) bool { return h.Name == l.Hook })
			})
		}
	}
}

// HasListeners reports whether any hook listens to one of the announcements.
func HasListeners(all []record.Announcement) bool {
	return slices.ContainsFunc(all, func(a record.Announcement) bool { return len(a.Listeners) > 0 })
}

// wants reports whether a hook should take an announcement as open. It has heard of the given revision.
func wants(h *notify.FindingHook, a *record.Announcement, heard int) bool {
	return a.Change != record.FindingEnded && a.Finding.Rank.Compare(h.MinRank) <= 0 && (heard > 0 || !toldOtherwise(h, a))
}

// toldOtherwise reports whether the event cluster.writes_down tells a hook the news of an announcement.
func toldOtherwise(h *notify.FindingHook, a *record.Announcement) bool {
	return h.Outages && a.IsOutage()
}

func listenerOf(a *record.Announcement, hook string) int {
	return slices.IndexFunc(a.Listeners, func(l record.Listener) bool { return l.Hook == hook })
}

// Item is an announcement, with what one hook has heard of it.
type Item struct {
	Cluster      string
	Announcement *record.Announcement
	Heard        record.Listener
	// Stored is true if the store has this revision and the listener. Only then is it sent, so the next leader knows what to resolve.
	Stored bool
}

// Items returns the announcements of a cluster that a hook listens to. The argument saved is what the store has.
func Items(hook string, latest, saved *record.ConditionRecord) (items []Item) {
	for i := range latest.Announcements {
		a := &latest.Announcements[i]
		if at := listenerOf(a, hook); at >= 0 {
			stored := saved != nil && slices.ContainsFunc(saved.Announcements, func(s record.Announcement) bool {
				return s.ID == a.ID && s.Revision == a.Revision && listenerOf(&s, hook) >= 0
			})
			items = append(items, Item{latest.Cluster, a, a.Listeners[at], stored})
		}
	}
	return items
}

func (i *Item) key() string { return i.Cluster + "/" + i.Announcement.ID }

// Receipt says what a hook has heard of an announcement after a Step.
type Receipt struct {
	Cluster, ID string
	Heard       record.Listener
	Closed      bool // true if the hook no longer listens
}

// Apply returns a copy of a cluster's announcements that has the receipt.
func (r *Receipt) Apply(all []record.Announcement) []record.Announcement {
	all = slices.Clone(all)
	for i := range all {
		if a := &all[i]; a.ID == r.ID {
			a.Listeners = slices.DeleteFunc(slices.Clone(a.Listeners), func(l record.Listener) bool { return l.Hook == r.Heard.Hook })
			if !r.Closed {
				a.Listeners = append(a.Listeners, r.Heard)
			}
		}
	}
	return all
}

// Step is what to send, in order, and what to store once all of it is sent. It may have no messages.
type Step struct {
	Messages []notify.FindingMessage
	Receipts []Receipt
	// FailingSince is when the first attempt failed, or the current time.
	FailingSince  time.Time
	urgent, paced bool
}

// Outbox plans the messages for one hook during one term. It is not safe for concurrent use.
type Outbox struct {
	hook     notify.FindingHook
	began    time.Time
	failures map[string]failure // by the key of the item
	pace     pace
}

// failure describes the failed attempts of an item.
type failure struct {
	first, last time.Time
	unsure      bool // true if a message may have arrived nevertheless
}

// NewOutbox returns the Outbox of a term that has begun at the given time.
func NewOutbox(hook notify.FindingHook, began time.Time) *Outbox {
	return &Outbox{hook: hook, began: began, failures: map[string]failure{}}
}

// Plan returns the steps that are due, the urgent ones first. Carry them out in order, and stop at the first that fails.
func (o *Outbox) Plan(items []Item, now time.Time) (steps []Step) {
	p := planner{Outbox: o, now: now, holders: map[string]int{}}
	var due []Item
	for _, i := range items {
		p.holders[i.Heard.Incident]++
		if i.Stored && (i.Heard.Revision != i.Announcement.Revision || !o.wants(&i)) {
			due = append(due, i)
		}
	}
	if len(items) == 0 {
		clear(o.failures)
	}
	// What has failed last comes last, so a message that the receiver cannot take blocks no other.
	slices.SortFunc(due, func(a, b Item) int {
		return cmp.Or(o.failures[a.key()].last.Compare(o.failures[b.key()].last), a.Announcement.BeganTS.Compare(b.Announcement.BeganTS), cmp.Compare(a.key(), b.key()))
	})
	var urgent, free, paced []Item
	for _, i := range due {
		switch {
		case !p.isNews(&i):
			free = append(free, i)
		case o.wants(&i) && i.Announcement.Finding.Rank == record.RankWrites:
			urgent = append(urgent, i)
		default:
			paced = append(paced, i)
		}
	}
	for _, group := range o.pace.urgent(urgent, o.hook.Format, now) {
		steps = append(steps, p.step(group, Step{urgent: true}))
	}
	if now.Before(o.pace.retryAt) {
		return steps
	}
	for _, group := range singles(free) {
		steps = append(steps, p.step(group, Step{}))
	}
	for _, group := range o.pace.others(paced, o.hook.Format, now) {
		steps = append(steps, p.step(group, Step{paced: true}))
	}
	return steps
}

func (o *Outbox) wants(i *Item) bool { return wants(&o.hook, i.Announcement, i.Heard.Revision) }

// Sent notes that a step is done.
func (o *Outbox) Sent(s *Step, now time.Time) {
	for _, r := range s.Receipts {
		delete(o.failures, r.Cluster+"/"+r.ID)
	}
	o.pace.sent(s, o.hook.Format, now)
}

// Failed notes that a step has failed. The argument unsure is true if one of its messages has arrived, or may have.
func (o *Outbox) Failed(s *Step, unsure bool, now time.Time) {
	for _, r := range s.Receipts {
		key := r.Cluster + "/" + r.ID
		earlier := o.failures[key]
		o.failures[key] = failure{cmp.Or(earlier.first, now), now, earlier.unsure || unsure}
	}
	o.pace.failed(s, now)
}
