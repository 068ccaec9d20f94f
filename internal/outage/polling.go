package outage

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// A doubted shard is asked often at first, which measures the length of a failover. It is asked at least rarely, which keeps its
	// reports fresh.
	often, oftenFor = 900 * time.Millisecond, time.Minute
	rarely          = upLasts / 3
	// maxAsked limits the members of one shard that are asked at a time, and also the nodes that are asked out of turn.
	maxAsked = 64
)

// TakeDue returns the nodes to ask now, because their shard is down or one of them says so. Keys alone cannot settle that, because an
// agent does not repeat an unchanged report. The trackers are keyed by cluster. Call it once a second.
//
// If many shards are down, asking all of them often would slow down the leader. So the shards take turns, a quarter of their nodes at a
// time. Only the newest outages are also asked out of turn.
func TakeDue(trackers map[string]*Tracker, now time.Time) (nodes []record.NodeKey) {
	type dueShard struct {
		cluster string
		*shard
	}
	var due []dueShard
	doubted := 0
	for cluster, t := range trackers {
		for _, s := range t.shards {
			if s.doubtedSince.IsZero() {
				continue
			}
			doubted += min(len(s.members), maxAsked)
			if idle := now.Sub(s.askedAt); idle >= rarely || idle >= often && now.Sub(s.doubtedSince) <= oftenFor {
				due = append(due, dueShard{cluster, s})
			}
		}
	}

	slices.SortFunc(due, func(a, b dueShard) int { return a.askedAt.Compare(b.askedAt) })
	var waiting []dueShard
	for _, s := range due {
		if len(nodes)*int(rarely/time.Second) < doubted || now.Sub(later(s.askedAt, s.doubtedSince)) >= rarely {
			nodes = append(nodes, s.takeMembers(s.cluster, now)...)
		} else {
			waiting = append(waiting, s)
		}
	}
	slices.SortStableFunc(waiting, func(a, b dueShard) int { return b.doubtedSince.Compare(a.doubtedSince) })
	for most := len(nodes) + maxAsked; len(waiting) > 0 && len(nodes) < most; waiting = waiting[1:] {
		nodes = append(nodes, waiting[0].takeMembers(waiting[0].cluster, now)...)
	}
	return nodes
}

// takeMembers returns the members that have not been asked for the longest time, and notes that they are asked now.
func (s *shard) takeMembers(cluster string, now time.Time) (nodes []record.NodeKey) {
	s.askedAt = now
	inTurn := slices.SortedFunc(maps.Values(s.members), func(a, b *member) int { return a.askedAt.Compare(b.askedAt) })
	for _, m := range inTurn[:min(len(inTurn), maxAsked)] {
		nodes, m.askedAt = append(nodes, record.NodeKey{Cluster: cluster, Node: m.Node}), now
	}
	return nodes
}
