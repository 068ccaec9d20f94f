package choose

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A crashed primary may have lost writes that its replicas still have. If it restarts before a failover, the replicas sync from it and
// lose those writes too. So a run neither touches a crashed primary nor stops a live copy of its shards. The restriction ends when each
// of those shards has a new primary, or has no live copy.

// FailoverTimeout limits the wait for a failover if the operator was warned at the start of the run that the primary is down.
// The limit exists because some datastores never fail over.
const FailoverTimeout = 2 * time.Minute

// failovers lists the primaries that are down and have no successor yet. It omits primaries that this run has stopped.
type failovers struct {
	unreplaced []*ledger.Node
	awaited    map[string]*ledger.Node // the primaries whose failover the run waits for, by shard
	// mayHaveLed lists other shards that a dead primary may have led, if no live node has a copy of its reported shard. The shard name in
	// its last report may be wrong, for example because the server died between two queries of its probe.
	mayHaveLed map[*ledger.Node][]string
}

// LedShards returns the shards that a node leads as primary, according to its last report. If its shards report no roles, a primary
// leads the whole cluster.
func LedShards(fact *record.Node) (ids []string) {
	hasRoles := false
	for _, held := range fact.KnownShards() {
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

// eligibleFor returns the shards for which a node is eligible to become primary.
func eligibleFor(n *ledger.Node) (ids []string) {
	for _, held := range copiesOn(n) {
		if held.Role != "" {
			ids = append(ids, held.ID)
		}
	}
	if role := lastRole(&n.Fact); len(ids) == 0 && len(copiesOn(n)) > 0 && (role != "" || len(n.Fact.KnownShards()) > 0) && (record.Shard{Role: role}).IsCopy() {
		return []string{wholeCluster}
	}
	return ids
}

// mayBeDead reports whether a node's datastore is down or in an unknown state. A single probe timeout is enough.
func mayBeDead(n *ledger.Node) bool { return isDown(n) || n.Fact.Status == record.StatusUnknown }

// mayBeLive reports whether a node's datastore may be running. That includes a datastore whose agent is silent.
func mayBeLive(n *ledger.Node) bool {
	return !knownNotServing(n) && !n.Removed() || n.Fact.Status == record.StatusJoining
}

func findFailovers(v *View) (f failovers) {
	dead := v.Filter(func(n *ledger.Node) bool {
		return mayBeDead(n) && (!n.Fact.Disabled || n.DisabledDead) && len(eligibleFor(n)) > 0 && !tookOut(v.Records, n)
	})
	if len(dead) == 0 {
		return f
	}
	// The map `led` contains a key for each shard whose primary is known, even if that primary is dead.
	led, live := map[string]bool{}, map[string]int{}
	for _, n := range v.Nodes {
		for _, id := range eligibleFor(n) {
			if mayBeLive(n) {
				live[id]++
			}
		}
		for _, id := range LedShards(&n.Fact) { // a primary that this run has stopped needs no failover
			led[id] = led[id] || !mayBeDead(n) || tookOut(v.Records, n)
		}
	}
	f.awaited, f.mayHaveLed = map[string]*ledger.Node{}, map[*ledger.Node][]string{}
	leaderless := shardsWithoutPrimary(v, led)
	for _, n := range dead {
		own := LedShards(&n.Fact)
		orphans := slices.DeleteFunc(eligibleFor(n), func(id string) bool {
			replaced, known := led[id]
			unseen := !known && v.Run.HasPrimaries // the node may have become primary just before it died
			return replaced || !unseen && !slices.Contains(own, id)
		})
		if len(orphans) > 0 {
			f.unreplaced = append(f.unreplaced, n)
		}
		for _, id := range orphans {
			switch others := live[id] > 1 || live[id] == 1 && !mayBeLive(n); {
			case v.Due(n.FailoverUntil):
			case others:
				f.awaited[id] = n
			case slices.Contains(own, id):
				f.mayHaveLed[n] = leaderless
			}
		}
		for _, id := range f.mayHaveLed[n] {
			f.awaited[id] = cmp.Or(f.awaited[id], n)
		}
	}
	return f
}

// shardsWithoutPrimary returns the shards that have a live secondary, but no key in led.
func shardsWithoutPrimary(v *View, led map[string]bool) (ids []string) {
	for _, n := range v.Nodes {
		for _, held := range copiesOn(n) {
			if _, known := led[held.ID]; !known && held.Role == "SECONDARY" && mayBeLive(n) {
				ids = append(ids, held.ID)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// DeadPrimaries returns the primaries that are down and have no successor yet. It omits primaries that this run has stopped.
func (v *View) DeadPrimaries() []*ledger.Node { return v.state().failovers.unreplaced }

// UncertainPrimaries describes a sample of the DeadPrimaries that may well be running, such as a primary that refuses its agent's login.
func (v *View) UncertainPrimaries() (named []any) {
	for _, n := range v.DeadPrimaries() {
		if currentStatus(n).Status != record.StatusUnavailable && len(named) < MaxNamed {
			named = append(named, map[string]any(withPrimaryStatus(record.Document{"node": n.ID()}, n)))
		}
	}
	return named
}

// withPrimaryStatus adds to data what is known of a primary that may be dead, and returns data.
func withPrimaryStatus(data record.Document, n *ledger.Node) record.Document {
	if currentStatus(n).Hangs {
		data["hangs"] = true
	}
	return WithStatus(data, currentStatus(n))
}

// failoverBlocker returns the pending failover that keeps the current stage from touching a node, or nil.
func (v *View) failoverBlocker(n *ledger.Node) *shortage {
	if !v.failoverRuleApplies() {
		return nil
	}
	f, stage := &v.state().failovers, v.StageSpec()
	if dead := slices.Contains(f.unreplaced, n); dead && !MayStopNode(stage, &n.Fact) || !dead && (knownNotServing(n) || !stopsNode(stage.Steps, &n.Fact)) {
		return nil
	}
	for _, id := range append(eligibleFor(n), f.mayHaveLed[n]...) {
		if primary := f.awaited[id]; primary != nil {
			return &shortage{node: n, rule: record.RuleFailover, shard: id, primary: primary}
		}
	}
	return nil
}

// failoverRuleApplies reports whether a pending failover may block the current stage.
func (v *View) failoverRuleApplies() bool {
	return !v.Simulated && mayBlock(v.Records) && !v.Run.Overrides(record.RuleFailover) && len(v.state().failovers.awaited) > 0
}

func failoverData(why *shortage) record.Document {
	data := withPrimaryStatus(record.WaitData(record.Document{"primary": why.primary.ID(), "shard": why.shard},
		record.KeyCause.Is(record.CauseFailover)), why.primary)
	if until := why.primary.FailoverUntil; until != nil {
		data["goes_on_ts"] = until.Format(time.RFC3339Nano)
	}
	return data
}
