package ledger

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// SetWrites records the state of all the run's shards, and keeps track of the longest pause. It adds an event when an alarm begins or ends.
// The argument ends has the times at which outages have ended, by shard. Any other outage that is over ends now.
func (l *runWriter) SetWrites(shards []record.ShardWrites, ends map[string]time.Time) {
	old := l.Run.Writes
	if old == nil && len(shards) == 0 {
		return
	}
	next := listShards(shards)
	l.markEarlierOutages(next.Down())
	if old != nil {
		next.LongestPause = old.LongestPause
	}
	for _, was := range old.Down() {
		if is := findShard(shards, was.Shard); is.State != record.WritesDown {
			end := cmp.Or(ends[was.Shard], l.Now)
			next.LongestPause = longerPause(next.LongestPause, &was, end)
			if was.Alarm {
				l.AddEvent(record.Event{Type: record.EventWritesUp, Data: record.Document{"shard": was.Shard, "writes": string(is.State),
					"pause_ms": end.Sub(*was.Since).Milliseconds()}})
			}
		}
	}
	for _, is := range next.Down() {
		if is.Alarm && !findShard(old.Down(), is.Shard).Alarm {
			l.AddEvent(record.Event{Type: record.EventWritesDown, Node: is.Node, Data: is.Data()})
		}
	}
	if !reflect.DeepEqual(old, next) {
		l.change().Writes = next
	}
}

// markEarlierOutages sets BeforeRun.
func (r *Records) markEarlierOutages(down []record.ShardWrites) {
	for i := range down {
		down[i].BeforeRun = down[i].Since != nil && !r.ActedBy(*down[i].Since)
	}
}

// ActedBy reports whether the run had started an action, or granted its hold, at the given time.
func (r *Records) ActedBy(t time.Time) bool {
	return r.grantedBy(t) || slices.ContainsFunc(r.Nodes, func(n *Node) bool { return len(n.Actions) > 0 && !n.Actions[0].StartTS.After(t) })
}

// ShardWrites returns the recorded state of a shard's writes.
func (r *Records) ShardWrites(shard string) record.ShardWrites {
	return findShard(cmp.Or(r.Run.Writes, &record.RunWrites{}).Shards, shard)
}

func findShard(shards []record.ShardWrites, id string) record.ShardWrites {
	if at := slices.IndexFunc(shards, func(s record.ShardWrites) bool { return s.Shard == id }); at >= 0 {
		return shards[at]
	}
	return record.ShardWrites{Shard: id, State: record.WritesUnknown}
}

// byUrgency orders shards so that a truncated list keeps the most urgent ones.
func byUrgency(a, b record.ShardWrites) int {
	rank := func(s *record.ShardWrites) int {
		return slices.Index([]bool{s.State == record.WritesDown, s.Announced, s.State == record.WritesUnknown, true}, true)
	}
	if a.Since != nil && b.Since != nil && !a.Since.Equal(*b.Since) {
		return a.Since.Compare(*b.Since)
	}
	return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(a.Shard, b.Shard))
}

// longerPause returns the outage of a shard until the given end, if that is longer than the given pause, and may be due to the run.
func longerPause(longest *record.WritePause, down *record.ShardWrites, end time.Time) *record.WritePause {
	if ms := end.Sub(*down.Since).Milliseconds(); !down.BeforeRun && (longest == nil || ms > longest.MS) {
		return &record.WritePause{Shard: down.Shard, Since: *down.Since, MS: ms}
	}
	return longest
}

// endWrites counts an outage that outlasts the run as a pause, and adds it to the data of the run's last event.
func (l *runWriter) endWrites(data record.Document) record.Document {
	if down := l.Run.Writes.Down(); len(down) > 0 {
		ended := *l.Run.Writes
		for i := range down {
			ended.LongestPause = longerPause(ended.LongestPause, &down[i], l.Now)
		}
		l.change().Writes, data["writes_down"] = &ended, map[string]any(down[0].Data())
		if !slices.ContainsFunc(down, func(s record.ShardWrites) bool { return !s.Announced }) {
			data["announced"] = true
		}
	}
	return data
}

// reopenWrites forgets the states from the end of the run, because the run has not watched its shards since. It also ends the alarms.
// If writes are still down, the retry raises a new alarm.
func (l *runWriter) reopenWrites() {
	w := l.Run.Writes
	if w == nil {
		return
	}
	for _, was := range w.Down() {
		if was.Alarm {
			l.AddEvent(record.Event{Type: record.EventWritesUp, Data: record.Document{"shard": was.Shard, "writes": string(record.WritesUnknown)}})
		}
	}
	l.change().Writes = &record.RunWrites{Shards: []record.ShardWrites{}, LongestPause: w.LongestPause}
}

// ShowOutages sets the writes of a campaign to the outages of its unfinished child runs. It adds no event, because the children do.
func (l *runWriter) ShowOutages(down []record.ShardWrites) {
	var next *record.RunWrites
	if len(down) > 0 {
		next = listShards(down)
	}
	if !reflect.DeepEqual(l.Run.Writes, next) {
		l.change().Writes = next
	}
}

func listShards(shards []record.ShardWrites) *record.RunWrites {
	slices.SortFunc(shards, byUrgency)
	listed := min(len(shards), record.MaxShardWrites)
	return &record.RunWrites{Shards: append([]record.ShardWrites{}, shards[:listed]...), MoreShards: len(shards) - listed}
}
