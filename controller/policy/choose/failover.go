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

// LedShards returns the shards of which a node is, or last was, the primary. Without roles in shards, it leads the whole cluster.
func LedShards(fact *record.Node) (ids []string) {
	hasRoles := false
	for _, held := range lastShards(fact) {
		hasRoles = hasRoles || held.Role != ""
		if held.Role == record.RolePrimary {
			ids = append(ids, held.ID)
		}
	}
	if !hasRoles && lastRole(fact) == record.RolePrimary {
		return []string{wholeCluster}
	}
	return ids
}

// eligibleFor returns the shards of which a node can be the primary.
func eligibleFor(n *ledger.Node) (ids []string) {
	for _, held := range copiesOn(n) {
		if held.Role != "" {
			ids = append(ids, held.ID)
		}
	}
	if role := lastRole(&n.Fact); len(ids) == 0 && len(copiesOn(n)) > 0 && (role != "" || len(lastShards(&n.Fact)) > 0) && (record.Shard{Role: role}).IsCopy() {
		return []string{wholeCluster}
	}
	return ids
}

// mayBeDead reports whether nothing shows that a node's datastore works. One probe that has timed out is enough.
func mayBeDead(n *ledger.Node) bool { return isDown(n) || n.Fact.Status == record.StatusUnknown }

// mayBeLive reports whether nothing shows that it does not. Behind a silent agent it may well.
func mayBeLive(n *ledger.Node) bool {
	return !inert(n) && !n.Removed() || n.Fact.Status == record.StatusJoining
}

func findFailovers(v *View) (f failovers) {
	dead := v.Filter(func(n *ledger.Node) bool {
		return mayBeDead(n) && (!n.Fact.Disabled || n.DisabledDead) && len(eligibleFor(n)) > 0 && !tookOut(v.Records, n)
	})
	if len(dead) == 0 {
		return f
	}
	led, live := map[string]bool{}, map[string]int{} // led has each shard that any node is or was the primary of
	for _, n := range v.Nodes {
		for _, id := range eligibleFor(n) {
			if mayBeLive(n) {
				live[id]++
			}
		}
		for _, id := range LedShards(&n.Fact) { // one that this run has stopped was the primary until then
			led[id] = led[id] || !mayBeDead(n) || tookOut(v.Records, n)
		}
	}
	f.awaited = map[string]*ledger.Node{}
	for _, n := range dead {
		own := LedShards(&n.Fact)
		orphans := slices.DeleteFunc(eligibleFor(n), func(id string) bool {
			replaced, known := led[id]
			unseen := !known && v.Run.HasPrimaries // a node that got the role just before it died has never been seen with it
			return replaced || !unseen && !slices.Contains(own, id)
		})
		if len(orphans) > 0 {
			f.unreplaced = append(f.unreplaced, n)
		}
		for _, id := range orphans {
			others := live[id] > 1 || live[id] == 1 && !mayBeLive(n)
			if others && !v.Due(n.FailoverUntil) {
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
	f, stage := &v.state().failovers, v.StageSpec()
	if dead := slices.Contains(f.unreplaced, n); dead && !MayStopNode(stage, &n.Fact) || !dead && (inert(n) || !stopsNode(stage.Steps, &n.Fact)) {
		return nil
	}
	for _, id := range eligibleFor(n) {
		if primary := f.awaited[id]; primary != nil {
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
