package choose

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A primary that has crashed may have lost writes that its replicas have. If it starts before its failover, they copy that loss. So it is left
// alone, and no live copy of its shards is stopped, until each shard that it led has another primary or no live copy.

// FailoverPatience is how long a run waits for the failover of a primary of which a person was warned. Some datastores never fail over.
const FailoverPatience = 2 * time.Minute

// failovers are the primaries that are down, not by this run, and that nobody has replaced.
type failovers struct {
	unreplaced []*ledger.Node
	awaited    map[string]*ledger.Node // by shard, those that the run waits for
}

// ledShards returns the shards of which a node is, or last was, the primary. Without roles in shards, it leads the whole cluster.
func ledShards(n *ledger.Node) (ids []string) {
	hasRoles := false
	for _, held := range lastShards(&n.Fact) {
		if hasRoles = hasRoles || held.Role != ""; held.Role == record.RolePrimary {
			ids = append(ids, held.ID)
		}
	}
	if !hasRoles && lastRole(&n.Fact) == record.RolePrimary {
		return []string{wholeCluster}
	}
	return ids
}

// liveShards returns the shards for which a node could become the primary.
func liveShards(n *ledger.Node) (ids []string) {
	if isDown(n) || n.Fact.Status == record.StatusNotInCluster {
		return nil
	}
	for _, held := range copiesOn(n) {
		if held.ID != wholeCluster {
			ids = append(ids, held.ID)
		}
	}
	if role := lastRole(&n.Fact); (role != "" || len(ids) > 0) && !slices.Contains(withoutCopy, role) {
		ids = append(ids, wholeCluster)
	}
	return ids
}

func findFailovers(v *View) (f failovers) {
	dead := v.Filter(func(n *ledger.Node) bool {
		return isDown(n) && !n.Fact.Disabled && len(ledShards(n)) > 0 && !tookOut(v.Records, n)
	})
	if len(dead) == 0 {
		return f
	}
	led, live := map[string]bool{}, map[string]bool{}
	for _, n := range v.Nodes {
		for _, id := range liveShards(n) {
			live[id] = true
		}
		for _, id := range ledShards(n) { // one that this run has stopped was the primary until then
			led[id] = led[id] || !isDown(n) || tookOut(v.Records, n)
		}
	}
	f.awaited = map[string]*ledger.Node{}
	for _, n := range dead {
		orphans := slices.DeleteFunc(ledShards(n), func(id string) bool { return led[id] })
		if len(orphans) > 0 {
			f.unreplaced = append(f.unreplaced, n)
		}
		for _, id := range orphans {
			if live[id] && !v.Due(n.FailoverUntil) {
				f.awaited[id] = n
			}
		}
	}
	return f
}

// DeadPrimaries returns the primaries that are down, not by this run, and whose role no other node has.
func (v *View) DeadPrimaries() []*ledger.Node { return v.state().failovers.unreplaced }

// awaitsFailover returns the failover for which the current stage has to leave a node alone, or nil.
func (v *View) awaitsFailover(n *ledger.Node) *shortage {
	if !v.heedsFailovers() {
		return nil
	}
	var shards []string
	if isDown(n) && MayStopNode(v.StageSpec(), &n.Fact) {
		shards = ledShards(n)
	} else if stopsNode(v.StageSpec().Steps, &n.Fact) {
		shards = liveShards(n)
	}
	for _, id := range shards {
		if primary := v.state().failovers.awaited[id]; primary != nil {
			return &shortage{node: n, rule: record.RuleFailover, shard: id, primary: primary}
		}
	}
	return nil
}

// heedsFailovers reports whether there is a failover that may hold the current stage.
func (v *View) heedsFailovers() bool {
	return !v.Simulated && mayHold(v.Records) && !v.Run.Overrides(record.RuleFailover) && len(v.state().failovers.awaited) > 0
}

func failoverData(why *shortage) record.Document {
	data := WithStatus(record.Document{"code": record.CauseFailover, "primary": why.primary.ID(), "shard": why.shard}, currentStatus(why.primary))
	if until := why.primary.FailoverUntil; until != nil {
		data["goes_on_ts"] = until.Format(time.RFC3339Nano)
	}
	return data
}
