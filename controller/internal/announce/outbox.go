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
	if a.Events != nil {
		return a.Change != record.FindingEnded && h.Outages
	}
	return a.Change != record.FindingEnded && !h.OnlyOutages && a.Finding.Rank.Compare(h.MinRank) <= 0 && (heard > 0 || !toldOtherwise(h, a))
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

func (i *Item) receipt(revision int, closed bool) Receipt {
	return Receipt{i.Cluster, i.Announcement.ID, record.Listener{Hook: i.Heard.Hook, Revision: revision, Incident: i.Heard.Incident}, closed}
}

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

// ApplyFailure returns a cluster's announcements with the reason why the hook has not heard what the receipt says.
func (r *Receipt) ApplyFailure(all []record.Announcement, reason string) []record.Announcement {
	for i := range all {
		if at := listenerOf(&all[i], r.Heard.Hook); all[i].ID == r.ID && at >= 0 && all[i].Listeners[at].Reason != reason {
			failed := Receipt{ID: r.ID, Heard: all[i].Listeners[at]}
			failed.Heard.Reason = reason
			return failed.Apply(all)
		}
	}
	return all
}

// Step is what to send, in order, and what to store once all of it is sent. It may have no messages.
type Step struct {
	Messages []notify.FindingMessage
	Receipts []Receipt
	// Superseded closes the announcements that the messages make outdated.
	Superseded    []Receipt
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
	last   time.Time
	unsure bool // true if a message may have arrived nevertheless
	// A refused item has a delay of its own, so that it holds up no other.
	delay   time.Duration
	retryAt time.Time
}

// NewOutbox returns the Outbox of a term. An earlier leader may have told the hook of the findings that begin before the given time.
func NewOutbox(hook notify.FindingHook, began time.Time) *Outbox {
	return &Outbox{hook: hook, began: began, failures: map[string]failure{}}
}

// Plan returns the steps that are due, the urgent ones first. Carry them out in order, and stop at the first that fails.
func (o *Outbox) Plan(items []Item, now time.Time) (steps []Step) {
	p := planner{Outbox: o, now: now, holders: map[string]int{}}
	var due, outages []Item
	for _, i := range items {
		p.holders[i.Heard.Incident]++
		switch a, f := i.Announcement, o.failures[i.key()]; {
		case !i.Stored || i.Heard.Revision == a.Revision && o.wants(&i):
		case a.Change == record.FindingEnded && f.last.Sub(a.TS) > notify.GiveUpAfter && !o.hasIncident(&i),
			a.Events != nil && !o.hook.Outages:
			steps = append(steps, Step{Receipts: []Receipt{i.receipt(a.Revision, true)}})
		case a.Events != nil:
			outages = append(outages, i)
		case !now.Before(f.retryAt):
			due = append(due, i)
		}
	}
	if !now.Before(o.pace.urgentAt) {
		steps = append(steps, p.outageSteps(outages)...)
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

// hasIncident reports whether a pager has opened an incident for an item. Its end is never given up.
func (o *Outbox) hasIncident(i *Item) bool {
	return o.hook.Format == notify.FormatPagerDuty && i.Heard.Revision > 0
}

// Sent notes that a step is done.
func (o *Outbox) Sent(s *Step, now time.Time) {
	for _, r := range slices.Concat(s.Receipts, s.Superseded) {
		delete(o.failures, r.Cluster+"/"+r.ID)
	}
	o.pace.sent(s, o.hook.Format, now)
}

// Failed notes that a step has failed. Set attempt.Unsure also if one of the step's earlier messages has arrived.
func (o *Outbox) Failed(s *Step, attempt notify.Attempt, now time.Time) {
	for _, r := range s.Receipts {
		key := r.Cluster + "/" + r.ID
		f := o.failures[key]
		f.last, f.unsure = now, f.unsure || attempt.Unsure
		if attempt.Refused {
			f.delay = longer(f.delay)
			f.retryAt = now.Add(f.delay)
		}
		o.failures[key] = f
	}
	if !attempt.Refused {
		o.pace.failed(s, attempt.Wait, now)
	}
}

// Failing reports whether a message waits for another attempt.
func (o *Outbox) Failing() bool { return len(o.failures) > 0 }

// RetryNow ends all delays after failures.
func (o *Outbox) RetryNow() {
	for key, f := range o.failures {
		o.failures[key] = failure{unsure: f.unsure}
	}
	o.pace.urgentAt, o.pace.retryAt, o.pace.urgentDelay, o.pace.retryDelay = time.Time{}, time.Time{}, 0, 0
}
