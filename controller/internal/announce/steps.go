package announce

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// planner turns groups of items into steps.
type planner struct {
	*Outbox
	now     time.Time
	holders map[string]int // how many findings each incident stands for, after the steps so far
}

// isNews reports whether a person would read about an item. A pager only resolves an incident for an end.
func (p *planner) isNews(i *Item) bool {
	a, open := i.Announcement, p.wants(i)
	switch {
	case toldOtherwise(&p.hook, a) && (open || i.Heard.Revision == 0):
		return false
	case p.hook.Format != notify.FormatPagerDuty:
		return true
	case !open:
		return false
	case i.Heard.Incident == ownIncident(i):
		return a.Change == record.FindingWorse
	}
	inSummary := i.Heard.Incident != "" && i.Heard.Incident != incident(i, true)
	return !inSummary || a.Finding.Rank == record.RankWrites
}

// incident returns a key for an item's incident. The first rank has its own, because a pager wakes nobody for an incident that is open.
func incident(i *Item, firstRank bool) string {
	key := i.Cluster + "/" + cmp.Or(i.Announcement.Key, i.Announcement.ID)
	if firstRank {
		key += "/" + string(record.RankWrites)
	}
	return key
}

func ownIncident(i *Item) string {
	return incident(i, i.Announcement.Finding.Rank == record.RankWrites)
}

// step completes a step for the items that share a message.
func (p *planner) step(group []Item, s Step) Step {
	var news []text.FindingNews
	// A summary takes the key of its oldest finding. So if a new leader repeats it, or sends its findings one by one, no incident is left over.
	key := ownIncident(&group[0])
	for _, i := range group {
		a, open := i.Announcement, p.wants(&i)
		r := i.receipt(a.Revision, !open)
		if p.isNews(&i) {
			news = append(news, text.FindingNews{Cluster: i.Cluster, Announcement: a, Begins: i.Heard.Revision == 0, Ends: !open})
			if p.hook.Format == notify.FormatPagerDuty {
				r.Heard.Incident = key
			}
		}
		s.Receipts = append(s.Receipts, r)
	}
	switch {
	case news == nil:
	case p.hook.Format == notify.FormatCloudEvents && news[0].Begins && news[0].Ends:
		begin, end := news[0], news[0]
		begin.Ends, end.Begins = false, false
		s.Messages = []notify.FindingMessage{{News: []text.FindingNews{begin}}, {News: []text.FindingNews{end}}}
	default:
		s.Messages = []notify.FindingMessage{{News: news, Incident: key}}
	}
	if p.hook.Format == notify.FormatPagerDuty {
		s.Messages = append(s.Messages, p.resolve(group, s.Receipts)...)
	}
	return s
}

// resolve returns the messages for the incidents that stand for no finding after the receipts.
func (p *planner) resolve(group []Item, receipts []Receipt) (messages []notify.FindingMessage) {
	var left []string
	for at, i := range group {
		p.holders[i.Heard.Incident]--
		if !receipts[at].Closed {
			p.holders[receipts[at].Heard.Incident]++
		}
		left = append(left, i.Heard.Incident)
		if p.failures[i.key()].unsure || i.Announcement.BeganTS.Before(p.began) { // a message may have arrived, of which no receipt was stored
			left = append(left, incident(&i, true))
			if p.hook.MinRank != record.RankWrites {
				left = append(left, incident(&i, false))
			}
		}
	}
	slices.Sort(left)
	for _, key := range slices.Compact(left) {
		if key != "" && p.holders[key] == 0 {
			messages = append(messages, notify.FindingMessage{Incident: key})
		}
	}
	return messages
}
