package choose

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// WritesEvidence is a node's latest report on whether its shard accepts writes.
//
// Deprecated: the leader evaluates the reports, and runs use its result.
type WritesEvidence struct {
	Report    *record.WritesReport
	At        time.Time
	DownSince time.Time
	Leads     bool
}

// With returns the evidence after newer facts, which were observed at the given time.
func (old WritesEvidence) With(fact *record.Node, at time.Time) WritesEvidence {
	return WritesEvidence(outage.Evidence(old).With(fact, at))
}

// ShardWrites returns the state of a shard's writes, and the latest time at which they are known to have worked.
//
// Deprecated: use RunWrites.
func ShardWrites(r *ledger.Records, old record.ShardWrites, lastUp time.Time, nodes []*ledger.Node, evidence map[*ledger.Node]WritesEvidence) (record.ShardWrites, time.Time) {
	var members []outage.Reporter
	for _, n := range nodes {
		members = append(members, outage.Reporter{Node: n.ID(), Evidence: outage.Evidence(evidence[n]), Healthy: n.Fact.Status == record.StatusHealthy,
			Primary: lastRole(&n.Fact) == record.RolePrimary})
	}
	now, lastUp := outage.Weigh(&old, lastUp, members)
	return RunWrites(r, old, now, nodes), lastUp
}
