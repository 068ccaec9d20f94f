package policy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// The leader tells a run whether its shards take writes, and choose/outage.go decides what follows from that. The run polls the shards
// that it works on, so that the leader sees even a short pause. Each node has its own request, so that a hung node delays no other.

const (
	writesEvery = time.Second
	// maxWritesPolled limits the number of nodes that are polled.
	maxWritesPolled = 64
	// writesSettle is how long after an action the state of writes may still be outdated.
	writesSettle = 3 * time.Second
)

// writesWatch is the engine's in-memory state about writes. It stays empty if no node has a driver.
type writesWatch struct {
	shards Writes
	polled []*ledger.Node
	// The shards are evaluated again when something has changed, and otherwise at most once per writesEvery.
	changed  bool
	judgedAt time.Time
	// acted is the node whose action has ended last, and settled is writesSettle after that end.
	acted   *ledger.Node
	settled *time.Time
}

func (e *stepper) onWrites(shards Writes) { e.writes.shards, e.writes.changed = shards, true }

// noteWriteShard schedules a new evaluation of the writes if a node's new facts can change which shards the run watches. The state of
// such a shard may have arrived before these facts, and the leader does not send it twice.
func (e *stepper) noteWriteShard(old, fact *record.Node) {
	if w := &e.writes; w.shards != nil && !w.changed {
		w.changed = old.InWriteShard() != fact.InWriteShard() || old.WriteShard() != fact.WriteShard() ||
			old.Upkeep.KnowsDatastore() != fact.Upkeep.KnowsDatastore()
	}
}

// shardWrites returns the leader's state of a shard, on the run's clock. If the outage in the run's record is over, it adds its end to ends.
func (e *stepper) shardWrites(id string, ends map[string]time.Time) record.ShardWrites {
	old, shard := e.ledger.ShardWrites(id), e.writes.shards[id]
	now := shard.ShardWrites
	now.Shard, now.State, now.Since = id, cmp.Or(now.State, record.WritesUnknown), shifted(now.Since, e.ledger.Offset)
	switch end := shard.EndedAt.Add(e.ledger.Offset); {
	case old.State != record.WritesDown:
	case end.After(*old.Since):
		ends[id] = end
		if now.State == record.WritesDown { // another outage has begun already, and gets the next commit
			now, e.writes.changed, e.cycle.effects.Continue = record.ShardWrites{Shard: id, State: record.WritesUp}, true, true
		}
	case now.State == record.WritesDown:
		now.Since = old.Since
	}
	return now
}

// noteActionEnd keeps the shard of a node polled for a moment after the node's action has ended.
func (e *stepper) noteActionEnd(n *ledger.Node) {
	if n.Fact.Postpones() && e.writes.shards != nil {
		e.writes.acted, e.writes.settled = n, e.ledger.After(writesSettle)
	}
}

// noteHandOver records the new primary and the pause of writes for a hand-over in the node's open batch, once both are known. The
// result is only shown, so the next step does not wait for it.
func (e *stepper) noteHandOver(n *ledger.Node) {
	at := slices.IndexFunc(n.Actions, func(a record.Action) bool {
		return a.HandOver != nil && a.HandOver.To == "" && a.HandedOver() && n.BatchEntry() != nil && a.BelongsTo(n.BatchEntry())
	})
	if at < 0 {
		return
	}
	a := &n.Actions[at]
	if reported := a.ReportedHandOver(); reported != nil {
		e.ledger.SetHandOver(n, a, *reported)
		return
	}
	shard, successor := e.writes.shards[n.Fact.WriteShard()], choose.Successor(e.Records(), n)
	if successor == nil || shard.State == record.WritesDown {
		return
	}
	result := record.HandOver{To: successor.ID()}
	switch end := shard.EndedAt.Add(e.ledger.Offset); {
	case !end.After(a.StartTS) && shard.State == record.WritesUp:
		result.PauseMS = new(int64(0))
	case end.After(a.StartTS) && e.ledger.ActedBy(end.Add(-shard.Lasted)): // an earlier outage hides the pause of the hand-over
		result.PauseMS = new(shard.Lasted.Milliseconds())
	}
	e.ledger.SetHandOver(n, a, result)
}

// awaitsWrites reports whether the run has to delay its end, to report the state of writes after its last action. For example, a
// cancelled hand-over has resumed writes, but no poll has shown that yet.
func (e *stepper) awaitsWrites() bool {
	w := &e.writes
	e.judgeWrites()
	return w.acted != nil && !e.ledger.Due(w.settled) && (len(e.ledger.Run.Writes.Down()) > 0 || w.acted.LastAction().State != record.ActionDone)
}

// watchWrites updates the run's record, and keeps polling the shards.
func (e *stepper) watchWrites() {
	w := &e.writes
	if w.changed || len(e.cycle.effects.StartActions) > 0 || len(e.ledger.Run.Writes.Down()) > 0 || e.ledger.Now.Sub(w.judgedAt) >= writesEvery {
		e.judgeWrites()
	}
	for _, n := range w.polled {
		if !e.ledger.Ended() && e.ledger.Begun() {
			e.noteHandOver(n)
			e.facts.ask(nodeKey(ForWrites, n), writesEvery, false, n.ID())
		}
	}
}

func (e *stepper) judgeWrites() {
	w := &e.writes
	if w.shards == nil || !e.ledger.Begun() || e.ledger.Ended() {
		return
	}
	w.changed, w.judgedAt = false, e.ledger.Now
	inWork := func(n *ledger.Node) bool { return n.NeedsLock() || n == w.acted && !e.ledger.Due(w.settled) }
	shards := choose.WriteShards(e.Records())
	var states []record.ShardWrites
	var down, worked []*ledger.Node
	ends := map[string]time.Time{}
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		state := choose.RunWrites(e.Records(), e.ledger.ShardWrites(id), e.shardWrites(id, ends), shards[id])
		states = append(states, state)
		if state.State == record.WritesDown {
			down = append(down, shards[id]...)
		} else if slices.ContainsFunc(shards[id], inWork) {
			worked = append(worked, shards[id]...)
		}
	}
	alarms := e.ledger.Run.Writes.Alarms()
	e.ledger.SetWrites(states, ends)
	if e.ledger.Run.Writes.Alarms() < alarms { // a batch may have been waiting for the alarm to end
		e.retryRefused()
		e.cycle.effects.Continue = true
	}
	polled := slices.DeleteFunc(append(down, worked...), func(n *ledger.Node) bool { return !n.Fact.Postpones() && !slices.Contains(down, n) })
	polled = polled[:min(len(polled), maxWritesPolled)]
	for _, n := range w.polled {
		if !slices.Contains(polled, n) {
			e.facts.cancel(nodeKey(ForWrites, n))
		}
	}
	w.polled = polled
}

// writesDeadlines returns the times at which the run has to evaluate the state of writes again. Each may be nil.
func (e *stepper) writesDeadlines() (deadlines []*time.Time) {
	if e.writes.shards == nil || e.ledger.Ended() {
		return nil
	}
	for _, shard := range e.ledger.Run.Writes.Down() {
		deadlines = append(deadlines, shard.AlarmTS())
	}
	return append(deadlines, e.writes.settled)
}
