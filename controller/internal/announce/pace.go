package announce

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
)

const (
	// News waits until there has been no further news for gatherPause, but not longer than maxGather.
	gatherPause, maxGather = 2 * time.Second, 10 * time.Second
	// It is a flood if this many clusters have had news within floodWindow, or if this many findings have news at once.
	flood, floodWindow = 4, 2 * time.Minute
	// The pause between the summaries of a flood doubles from the first of these times to the second.
	firstPause, maxPause = 30 * time.Second, 4 * time.Minute
	// outagePause is the least time between two messages about outages in a chat.
	outagePause = 3 * time.Second
	// maxRetryDelay is the longest delay before a hook that has failed is tried again.
	maxRetryDelay = time.Minute
)

// pace keeps chats and pagers from being flooded, and spaces out the attempts after a failure. A new leader begins without its memory.
type pace struct {
	told      map[string]time.Time // when each cluster last had a message
	pause     time.Duration
	summaryAt time.Time // the earliest time for the next message of a flood
	// Urgent messages have their own delay, so that no other message holds them up.
	urgentAt, retryAt       time.Time
	urgentDelay, retryDelay time.Duration
}

// singles gives each item a message of its own.
func singles(items []Item) [][]Item { return slices.Collect(slices.Chunk(items, 1)) }

// urgent groups the outages and splits into messages.
func (p *pace) urgent(items []Item, format notify.Format, now time.Time) [][]Item {
	switch {
	case len(items) == 0 || now.Before(p.urgentAt):
		return nil
	case format == notify.FormatSlack:
		return [][]Item{items}
	}
	return singles(items)
}

// others groups the other news into messages. It returns nil if they have to wait.
func (p *pace) others(items []Item, format notify.Format, now time.Time) [][]Item {
	if len(items) == 0 || format == notify.FormatCloudEvents {
		return singles(items)
	}
	maps.DeleteFunc(p.told, func(_ string, at time.Time) bool { return now.Sub(at) > floodWindow })
	clusters := map[string]time.Time{}
	maps.Copy(clusters, p.told)
	youngest, oldest := maxGather, time.Duration(0)
	for _, i := range items {
		age := now.Sub(i.Announcement.TS)
		clusters[i.Cluster], youngest, oldest = now, min(youngest, age), max(oldest, age)
	}
	switch {
	case youngest < gatherPause && oldest < maxGather:
		return nil
	case len(clusters) < flood && len(items) < flood:
		p.pause = 0
		return singles(items)
	case now.Before(p.summaryAt):
		return nil
	case now.Sub(p.summaryAt) > floodWindow: // this is a new flood
		p.pause = 0
	}
	return [][]Item{items}
}

func (p *pace) sent(s *Step, format notify.Format, now time.Time) {
	switch {
	case len(s.Messages) == 0:
		return
	case s.urgent:
		p.urgentDelay = 0
		if format == notify.FormatSlack && s.Messages[0].Event == nil {
			p.urgentAt = now.Add(outagePause)
		}
		return
	}
	p.retryDelay = 0
	if !s.paced {
		return
	}
	if p.told == nil {
		p.told = map[string]time.Time{}
	}
	for _, r := range s.Receipts {
		p.told[r.Cluster] = now
	}
	if len(p.told) >= flood || len(s.Receipts) >= flood {
		p.pause = min(max(2*p.pause, firstPause), maxPause)
		p.summaryAt = now.Add(p.pause)
	}
}

// failed delays the next attempt. The argument wait is the least delay that the receiver has asked for.
func (p *pace) failed(s *Step, wait time.Duration, now time.Time) {
	at, delay := &p.retryAt, &p.retryDelay
	if s.urgent {
		at, delay = &p.urgentAt, &p.urgentDelay
	}
	*delay = longer(*delay)
	*at = now.Add(cmp.Or(wait, *delay))
}

func longer(delay time.Duration) time.Duration { return min(max(2*delay, time.Second), maxRetryDelay) }
