package choose

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A crashed primary may have lost writes that its replicas still have. If it restarts before a failover, the replicas sync from it and
// lose those writes too, even those that are down now and start later. So until each of its shards has a new primary, a run stops no live
// copy of those shards, and starts the crashed primary only if no other copy can lose writes by that. No timer ends this wait.

// failovers lists the primaries that are down and have no successor yet. It omits primaries that this run has stopped.
type failovers struct {
	unreplaced []*ledger.Node
	awaited    map[string]*ledger.Node // the primaries whose failover the run waits for, by shard
	allDown    map[string]bool         // true for such a shard if it has no live copy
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
		return mayBeDead(n) && (!n.Fact.Disabled || n.DisabledDead) && len(eligibleFor(n)) > 0 && !TookOut(v.Records, n)
	})
	if len(dead) == 0 {
		return f
	}
	// The map `led` contains a key for each shard whose primary is known, even if that primary is dead.
	led, copies, live := map[string]bool{}, map[string]int{}, map[string]int{}
	for _, n := range v.Nodes {
		for _, id := range eligibleFor(n) {
			if !n.Forgotten() {
				copies[id]++
			}
			if mayBeLive(n) {
				live[id]++
			}
		}
		for _, id := range LedShards(&n.Fact) { // a primary that this run has stopped needs no failover
			led[id] = led[id] || !mayBeDead(n) || TookOut(v.Records, n)
		}
	}
	f.awaited, f.allDown, f.mayHaveLed = map[string]*ledger.Node{}, map[string]bool{}, map[*ledger.Node][]string{}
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
			if safe, known := n.Fact.CrashSafe(); copies[id] > 1 || known && !safe {
				f.awaited[id] = n
			}
			f.allDown[id] = live[id] == 0 || live[id] == 1 && mayBeLive(n)
			if f.allDown[id] && slices.Contains(own, id) {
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

// UncertainPrimaries describes a sample of the UnsafePrimaries that may well be running, such as a primary that refuses its agent's login.
func (v *View) UncertainPrimaries() (named []any) {
	for _, n := range v.UnsafePrimaries() {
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
	switch stage := v.StageSpec(); {
	case slices.Contains(v.DeadPrimaries(), n):
		if MayStopNode(stage, &n.Fact) {
			return v.unsafeStart(n)
		}
	case !knownNotServing(n) && stopsNode(stage.Steps, &n.Fact):
		return v.awaitedFailover(n)
	case MayStopNode(stage, &n.Fact): // a replica would not become healthy, and its batch would keep the primary from its turn
		if why := v.awaitedFailover(n); why != nil && v.state().failovers.allDown[why.shard] && v.PendingIn(why.primary) != nil && v.unsafeStart(why.primary) != nil {
			return why
		}
	}
	return nil
}

// unsafeStart returns the pending failover of a dead primary whose start could make another copy lose writes, or nil.
func (v *View) unsafeStart(n *ledger.Node) *shortage {
	if safe, _ := n.Fact.CrashSafe(); safe || v.Run.Overrides(record.RuleFailover) || !slices.Contains(v.DeadPrimaries(), n) {
		return nil
	}
	return v.awaitedFailover(n)
}

// awaitedFailover returns the pending failover of one of a node's shards, or nil.
func (v *View) awaitedFailover(n *ledger.Node) *shortage {
	f := &v.state().failovers
	for _, id := range append(eligibleFor(n), f.mayHaveLed[n]...) {
		if primary := f.awaited[id]; primary != nil {
			return &shortage{node: n, rule: record.RuleFailover, shard: id, primary: primary}
		}
	}
	return nil
}

// UnsafePrimaries returns the DeadPrimaries that the run does not start without a person.
func (v *View) UnsafePrimaries() []*ledger.Node {
	return slices.DeleteFunc(slices.Clone(v.DeadPrimaries()), func(n *ledger.Node) bool { return v.unsafeStart(n) == nil })
}

// failoverRuleApplies reports whether a pending failover may block the current stage.
func (v *View) failoverRuleApplies() bool {
	return !v.Simulated && mayBlock(v.Records) && !v.Run.Overrides(record.RuleFailover) && len(v.state().failovers.awaited) > 0
}

func failoverData(why *shortage) record.Document {
	return withPrimaryStatus(record.WaitData(record.Document{"primary": why.primary.ID(), "shard": why.shard},
		record.KeyCause.Is(record.CauseFailover)), why.primary)
}
