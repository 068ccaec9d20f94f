package choose

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// The nodes of a shard can disagree about its writes, and their reports have different ages. A report of "down" counts unless another
// node has seen writes work since that report began. For example, a new primary refutes the agent of the old, hung primary. The last
// "up" of an agent that froze before the outage refutes nothing.

// upLasts is how much older than a report of "down" a report of "up" may be, and still refute it. A hung member slows the status
// checks of all other members, so their reports can be several seconds apart.
const upLasts = 12 * time.Second

// WritesEvidence is the latest word of one node on the writes of its shard. All times are on the run's clock.
type WritesEvidence struct {
	Report    *record.WritesReport // nil if the node cannot tell
	At        time.Time            // when the node was asked
	DownSince time.Time            // when the node's unbroken series of "down" began
	// Leads is true if the node is a healthy primary. With an old agent, such a node sends no report, but still refutes one.
	Leads bool
}

// With returns the evidence after newer facts, which were observed at the given time. If the agent does not answer, its report of
// "down" stays, because nothing shows that the outage is over.
func (old WritesEvidence) With(fact *record.Node, at time.Time) WritesEvidence {
	silent := fact.Status == record.StatusUnreachable
	if at.Before(old.At) || silent && old.Report.Is(record.WritesDown) {
		return old
	}
	next := WritesEvidence{At: at, Leads: fact.Status == record.StatusHealthy && fact.Role == record.RolePrimary}
	if !silent && fact.Upkeep != nil {
		next.Report = fact.Upkeep.Writes
	}
	switch {
	case !next.Report.Is(record.WritesDown):
	case old.Report.Is(record.WritesDown):
		next.DownSince = old.DownSince
	default:
		next.DownSince = at.Add(-time.Duration(next.Report.ForMS) * time.Millisecond)
	}
	return next
}

// WriteShards groups the nodes by shard. It leaves out the shards without a driver, and those in which the run has no work.
func WriteShards(r *ledger.Records) map[string][]*ledger.Node {
	shards := map[string][]*ledger.Node{}
	for _, n := range r.Nodes {
		if n.Fact.InWriteShard() {
			shards[n.Fact.WriteShard()] = append(shards[n.Fact.WriteShard()], n)
		}
	}
	for id, nodes := range shards {
		touched := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return n.State != record.NodeSkipped })
		// An agent that has just started does not name its driver yet. That must not end an alarm.
		hasDriver := slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return n.Fact.Upkeep.KnowsDatastore() })
		if (!touched || !hasDriver) && r.ShardWrites(id).State != record.WritesDown {
			delete(shards, id)
		}
	}
	return shards
}

// ShardWrites returns the state of a shard's writes, given its previous state. The argument lastUp is the latest time at which this
// leader knows that writes worked, and the second result is its new value.
func ShardWrites(r *ledger.Records, old record.ShardWrites, lastUp time.Time, nodes []*ledger.Node, evidence map[*ledger.Node]WritesEvidence) (record.ShardWrites, time.Time) {
	next := record.ShardWrites{Shard: old.Shard, State: record.WritesUnknown}
	heard := false
	for _, n := range nodes {
		e := evidence[n]
		heard = heard || n.Fact.Status != record.StatusUnreachable && !e.At.IsZero()
		if e.Report.Is(record.WritesUp) {
			next.State = record.WritesUp
		}
		if (e.Report.Is(record.WritesUp) || e.Leads && e.Report == nil && !n.Fact.Postpones()) && e.At.After(lastUp) {
			lastUp = e.At
		}
	}
	witness := outageWitness(nodes, evidence, lastUp)
	switch e := evidence[witness]; {
	case witness != nil:
		since := slices.MaxFunc([]time.Time{e.DownSince, lastUp}, time.Time.Compare)
		next.State, next.Since = record.WritesDown, cmp.Or(old.Since, new(record.Time(since)))
		next.Node, next.Cause, next.Advice = witness.ID(), e.Report.Cause, e.Report.Advice
	case old.State == record.WritesDown && !lastUp.After(*old.Since) && !(heard && allHealthy(nodes)):
		next = old // the witness can no longer tell, but nobody has seen the outage end
	}
	next.Announced = slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return causesAnnouncedDowntime(r, n, old.Announced) })
	if next.State == record.WritesDown {
		next.AnnouncedUntil = old.AnnouncedUntil
		if old.Announced && !next.Announced {
			next.AnnouncedUntil = new(r.Now)
		}
		next.Alarm = old.Alarm || !next.Announced && r.Due(next.AlarmTS())
	}
	return next, lastUp
}

// causesAnnouncedDowntime reports whether the run or a hold has stopped a node whose stop was known to interrupt clients, and the node is
// not back yet. A stopped server no longer reports that caveat, so the previous answer holds meanwhile.
func causesAnnouncedDowntime(r *ledger.Records, n *ledger.Node, before bool) bool {
	switch entry := n.BatchEntry(); {
	case r.HoldOn(n) != nil, entry != nil && TraitsOf(r).ExternalWork:
		return before || n.Fact.HasDowntime()
	case entry == nil:
		return before && !serves(n) && tookOut(r, n)
	case entry.State == record.NodeStageChecking:
		return before && !n.Healthy()
	case n.Acts():
		return before || n.LastAction().StopsInPlace(&n.Fact)
	}
	return before && (!n.Healthy() || n.Fact.HasDowntime())
}

func allHealthy(nodes []*ledger.Node) bool {
	return !slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return n.Fact.Status != record.StatusHealthy })
}

// outageWitness returns a node whose report of "down" stands unrefuted, or nil. Among the fresh reports, it prefers a node that the
// run works on, and then a primary, because those know the cause best.
func outageWitness(nodes []*ledger.Node, evidence map[*ledger.Node]WritesEvidence, lastUp time.Time) *ledger.Node {
	witnesses := slices.DeleteFunc(slices.Clone(nodes), func(n *ledger.Node) bool {
		e := evidence[n]
		return !e.Report.Is(record.WritesDown) || lastUp.After(e.DownSince) && e.At.Sub(lastUp) < upLasts
	})
	if len(witnesses) == 0 {
		return nil
	}
	var newest time.Time
	for _, n := range witnesses {
		if evidence[n].At.After(newest) {
			newest = evidence[n].At
		}
	}
	rank := func(n *ledger.Node) int {
		fresh := newest.Sub(evidence[n].At) < upLasts
		return slices.Index([]bool{fresh && n.NeedsLock(), fresh && lastRole(&n.Fact) == record.RolePrimary, fresh, true}, true)
	}
	return slices.MinFunc(witnesses, func(a, b *ledger.Node) int { return cmp.Compare(rank(a), rank(b)) })
}
