package policy

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// The run watches whether its shards take writes. choose/outage.go decides what follows from that. The run polls the
// shards that it works on, and those that are down. Each node has its own request, so that a hung node delays no other. The other
// shards are known from their etcd keys.

const (
	writesEvery = time.Second
	// maxWritesPolled limits the number of nodes that are polled.
	maxWritesPolled = 64
	// writesSettle is how long after an action the state of writes may still be outdated.
	writesSettle = 3 * time.Second
)

// writesWatch is the engine's in-memory state about writes. It stays empty if no node has a driver.
type writesWatch struct {
	evidence map[*ledger.Node]choose.WritesEvidence
	lastUp   map[string]time.Time // by shard
	polled   []*ledger.Node
	// The shards are judged again when something has changed, and otherwise at most once per writesEvery.
	changed  bool
	judgedAt time.Time
	// acted is the node whose action has ended last, and settled is writesSettle after that end.
	acted   *ledger.Node
	settled *time.Time
}

// noteWrites takes a node's report from new facts.
func (e *stepper) noteWrites(n *ledger.Node, fact *record.Node) {
	w := &e.writes
	if n == nil || !fact.Upkeep.KnowsDatastore() || e.view.Simulated {
		return
	}
	if w.evidence == nil {
		w.evidence, w.lastUp = map[*ledger.Node]choose.WritesEvidence{}, map[string]time.Time{}
	}
	at := e.ledger.Now
	if observed := shifted(fact.ObservedTS, e.ledger.Offset); observed != nil && observed.Before(at) {
		at = *observed
	}
	old := w.evidence[n]
	next := old.With(fact, at)
	w.evidence[n] = next
	w.changed = w.changed || next.Report.Is(record.WritesDown) || next.Report.Is(record.WritesUp) != old.Report.Is(record.WritesUp) ||
		len(e.ledger.Run.Writes.Down()) > 0
}

// onlyPollsCount reports whether a polled node has lost its etcd key. A frozen agent registers again with its last report, and the key
// does not say how old that report is. An old "up" would end an alarm.
func (e *stepper) onlyPollsCount(n *ledger.Node) bool {
	return (n.Absent || n.GoneTS != nil) && slices.Contains(e.writes.polled, n)
}

// noteActionEnd keeps the shard of a node polled for a moment after the node's action has ended.
func (e *stepper) noteActionEnd(n *ledger.Node) {
	if n.Fact.Postpones() && e.writes.evidence != nil {
		e.writes.acted, e.writes.settled = n, e.ledger.After(writesSettle)
	}
}

// awaitsWrites reports whether the run has to delay its end, to tell the state of writes after its last action. For example, a
// cancelled hand-over has resumed writes, but no poll has shown that yet.
func (e *stepper) awaitsWrites() bool {
	w := &e.writes
	e.judgeWrites()
	return w.acted != nil && !e.ledger.Due(w.settled) && (len(e.ledger.Run.Writes.Down()) > 0 || w.acted.LastAction().State != record.ActionDone)
}

// watchWrites updates the run's record, and keeps the polls open.
func (e *stepper) watchWrites() {
	w := &e.writes
	if w.changed || len(e.cycle.effects.StartActions) > 0 || len(e.ledger.Run.Writes.Down()) > 0 || e.ledger.Now.Sub(w.judgedAt) >= writesEvery {
		e.judgeWrites()
	}
	for _, n := range w.polled {
		if !e.ledger.Ended() && e.ledger.Begun() {
			e.facts.ask(nodeKey(ForWrites, n), writesEvery, false, n.ID())
		}
	}
}

func (e *stepper) judgeWrites() {
	w := &e.writes
	if w.evidence == nil || !e.ledger.Begun() || e.ledger.Ended() {
		return
	}
	w.changed, w.judgedAt = false, e.ledger.Now
	inWork := func(n *ledger.Node) bool { return n.NeedsLock() || n == w.acted && !e.ledger.Due(w.settled) }
	shards := choose.WriteShards(e.Records())
	var states []record.ShardWrites
	var down, worked []*ledger.Node
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		state, lastUp := choose.ShardWrites(e.Records(), e.ledger.ShardWrites(id), w.lastUp[id], shards[id], w.evidence)
		states, w.lastUp[id] = append(states, state), lastUp
		// Also poll a shard with a refuted report, to keep the refutation fresh.
		if state.State == record.WritesDown || slices.ContainsFunc(shards[id], func(n *ledger.Node) bool { return w.evidence[n].Report.Is(record.WritesDown) }) {
			down = append(down, shards[id]...)
		} else if slices.ContainsFunc(shards[id], inWork) {
			worked = append(worked, shards[id]...)
		}
	}
	alarms := e.ledger.Run.Writes.Alarms()
	e.ledger.SetWrites(states)
	if e.ledger.Run.Writes.Alarms() < alarms { // a batch may have waited for this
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

// writesDeadlines returns the times at which the run has to judge its writes again. Each may be nil.
func (e *stepper) writesDeadlines() (deadlines []*time.Time) {
	if e.writes.evidence == nil || e.ledger.Ended() {
		return nil
	}
	for _, shard := range e.ledger.Run.Writes.Down() {
		deadlines = append(deadlines, shard.AlarmTS())
	}
	return append(deadlines, e.writes.settled)
}
