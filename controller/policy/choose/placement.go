package choose

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A datastore may move a replica by itself while another one is down, and a restarted replica may follow the source in its files. The
// node is healthy afterwards, so the run goes on. But the cluster no longer has the layout that its operator has chosen.

// Moved returns a node's placement if it differs from the recorded one, and otherwise nil. It also returns a warning, unless a hand-over
// of the run explains the change.
func Moved(r *ledger.Records, n *ledger.Node) (now *record.Placement, warning *record.Error) {
	was, now := n.Placement, n.Fact.Placement()
	if was == nil || now == nil {
		return now, nil
	}
	now.Shard, now.GaveUpRole = cmp.Or(now.Shard, was.Shard), was.GaveUpRole // during a failover, a replica may know no shard
	if *now == *was {
		return nil, nil
	}
	data := record.Document{"node": n.ID(), "shard": now.Shard, "source": sourceName(r, now.Source), "former_source": sourceName(r, was.Source)}
	handedOver := func(m *ledger.Node) bool {
		return m.Placement != nil && m.Placement.Shard == now.Shard && (m.Placement.GaveUpRole || handsOverBeside(r, m))
	}
	switch {
	case !r.Begun() || was.Shard == "":
		return now, nil
	case now.Shard != was.Shard:
		data["former_shard"] = was.Shard
	case data["source"] == data["former_source"] || slices.ContainsFunc(r.Nodes, handedOver):
		return now, nil
	}
	return now, &record.Error{Code: record.CodeNodeMoved, Data: data}
}

// sourceName returns the node that has an address, or else the address. Several nodes may claim an address such as 127.0.0.1:6379.
func sourceName(r *ledger.Records, address string) string {
	claims := r.Filter(func(n *ledger.Node) bool {
		return n.Fact.Upkeep != nil && slices.Contains(n.Fact.Upkeep.Aliases, address)
	})
	if len(claims) != 1 {
		return address
	}
	return claims[0].ID()
}
