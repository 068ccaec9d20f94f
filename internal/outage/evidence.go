// Package outage decides whether the shards of a cluster take writes, and when each outage begins and ends. It has no clock, and does no I/O.
//
// The nodes of a shard can disagree, and their reports have different ages. A report of "down" counts unless another node has seen
// writes work since that report began. For example, a new primary refutes the agent of the old, hung primary. The last "up" of an agent
// that froze before the outage refutes nothing.
package outage

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// upLasts is how much older than a report of "down" a report of "up" may be, and still refute it. A hung member slows the status
// checks of all other members, so their reports can be several seconds apart.
const upLasts = 12 * time.Second

// Evidence is the latest word of one node on the writes of its shard.
type Evidence struct {
	Report    *record.WritesReport // nil if the node cannot tell
	At        time.Time            // when the node was asked
	DownSince time.Time            // when the node's unbroken series of "down" began
	// Leads is true for a healthy primary that cannot report on writes, because it has only a probe. Such a node still
	// refutes a report, or else a failover to it would never end the outage.
	Leads bool

	presumed bool // true if the leader has made the report
}

// With returns the evidence after newer facts, which were observed at the given time. If the agent does not answer, its report of
// "down" stays, because nothing shows that the outage is over.
func (e Evidence) With(fact *record.Node, at time.Time) Evidence {
	silent := fact.Status == record.StatusUnreachable
	if at.Before(e.At) || silent && e.down() {
		return e
	}
	next := Evidence{At: at}
	if !silent && fact.Upkeep != nil {
		next.Report = fact.Upkeep.Writes
	}
	next.Leads = next.Report == nil && fact.Status == record.StatusHealthy && fact.Role == record.RolePrimary && !fact.Postpones()
	switch {
	case !next.down():
	case e.down():
		next.DownSince = e.DownSince
	default:
		next.DownSince = at.Add(-time.Duration(next.Report.ForMS) * time.Millisecond)
	}
	return next
}

func (e Evidence) down() bool { return e.Report.Is(record.WritesDown) }
func (e Evidence) up() bool   { return e.Report.Is(record.WritesUp) || e.Leads }

// Reporter is a member of a shard with its evidence.
type Reporter struct {
	Node string
	Evidence
	Healthy bool
	Primary bool // the node's last known role
}

// Weigh returns the state of a shard's writes, given its previous state. The argument lastUp is the latest time at which writes are known
// to have worked, and the second result is its new value.
func Weigh(old *record.ShardWrites, lastUp time.Time, members []Reporter) (record.ShardWrites, time.Time) {
	next := record.ShardWrites{Shard: old.Shard, State: record.WritesUnknown}
	nobodyKnows, stuck := true, slices.ContainsFunc(members, func(m Reporter) bool { return m.Primary && m.down() && m.Report.Stuck })
	for _, m := range members {
		nobodyKnows = nobodyKnows && m.Healthy && m.Report == nil
		if stuck && !m.Primary { // a replica cannot see that the clients are not moved
			continue
		}
		if m.Report.Is(record.WritesUp) {
			next.State = record.WritesUp
		}
		if m.up() {
			lastUp = later(lastUp, m.At)
		}
	}
	proves := func(m Reporter) bool { return !lastUp.After(m.DownSince) || m.At.Sub(lastUp) >= upLasts }
	// A primary may have said "down" just before another node last saw a write, and then cannot prove the outage yet. But it still
	// knows the cause best, if it has repeated its report since.
	explains := func(m Reporter) bool { return proves(m) || m.Primary && m.At.After(lastUp) }
	switch proof := bestReporter(members, proves); {
	case proof != nil:
		r := bestReporter(members, explains)
		next.State, next.Since = record.WritesDown, cmp.Or(old.Since, new(record.Time(later(proof.DownSince, lastUp))))
		next.Node, next.Cause, next.Advice, next.Presumed = r.Node, r.Report.Cause, r.Report.Advice, r.presumed
		next.Stuck = r.Report.Stuck
	case old.State == record.WritesDown && !lastUp.After(*old.Since) && !nobodyKnows:
		next = *old // the reporter can no longer tell, but nobody has seen the outage end
	}
	return next, lastUp
}

// bestReporter returns an eligible node that reports "down", or nil. Among the fresh reports, it prefers that of a primary, which
// knows the cause best, and then one with advice.
func bestReporter(members []Reporter, eligible func(Reporter) bool) *Reporter {
	var candidates []*Reporter
	var newest time.Time
	for i, m := range members {
		if m.down() && eligible(m) {
			candidates, newest = append(candidates, &members[i]), later(newest, m.At)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	rank := func(r *Reporter) int {
		fresh := newest.Sub(r.At) < upLasts
		return slices.Index([]bool{fresh && r.Primary, fresh && r.Report.Advice != "", fresh, true}, true)
	}
	return slices.MinFunc(candidates, func(a, b *Reporter) int { return cmp.Or(rank(a)-rank(b), record.CompareIDs(a.Node, b.Node)) })
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
