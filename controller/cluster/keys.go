package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// nodeOf converts a node's key in etcd to a record. It drops facts that cannot be stored, and explains that in StatusReason.
func nodeOf(n *membership.Node) record.Node {
	node := record.Node{
		NodeID: n.NodeID, ClusterID: n.ClusterID, AgentURL: n.AgentURL, JournalID: n.JournalID, AgentVersion: n.AgentVersion,
		StoreID: n.StoreID, StoreVersion: n.StoreVersion, Status: record.Status(n.Status), Kinds: n.Kinds,
		StatusReason: record.CleanText(n.StatusReason, record.MaxReason), Role: n.Role, KnownServers: serversOf(n),
		StartID: record.CleanText(n.StartID, record.MaxName), BootID: record.CleanText(n.BootID, record.MaxName), NoProbe: n.NoProbe,
		MachineID: record.CleanText(n.MachineID, record.MaxName), Machine: record.CleanText(n.Machine, record.MaxName),
	}
	node.AgentRelease, node.AgentTooOld = n.Release, version.TooOld(n.Release, n.AgentVersion)
	node.Effects, node.Upkeep, node.NeverHealthy = effectsOf(n), n.Upkeep.Storable(), !n.WasHealthy
	setSafetyFacts(&node, n.UnsafeToStop, n.MinHealthyCopies, n.Hangs)
	takeReasons(&node, n.Reasons)
	if _, err := time.ParseDuration(n.ProbeTimeout); err == nil {
		node.ProbeTimeout = n.ProbeTimeout
	}
	if n.Shards != nil {
		node.Shards = []record.Shard{}
	}
	for _, shard := range n.Shards {
		s := record.Shard{ID: shard.ID, Role: shard.Role, MinHealthyCopies: max(0, shard.MinHealthyCopies)}
		if shard.Lag != nil {
			s.Lag = &record.Lag{Value: shard.Lag.Value, Unit: shard.Lag.Unit}
		}
		node.Shards = append(node.Shards, s)
	}
	if !n.StartTS.IsZero() {
		started := record.Time(n.StartTS)
		node.StartTS = &started
	}
	if c := n.Certificate; c != nil {
		node.Certificate = &record.Certificate{NotBefore: record.Time(c.NotBefore), NotAfter: record.Time(c.NotAfter)}
	}
	if err := setAttributes(&node, n.Attributes); err != nil {
		node.DropFacts("the node's key in etcd is not used as it is: " + err.Error())
	}
	if node.Status != "" {
		published, _ := json.Marshal(string(node.Status))
		status, unknown := wire.ParseStatus(published)
		node.Status = record.Status(status)
		if unknown != "" {
			addProblem(&node, unknown)
		}
	}
	return node
}

// serversOf returns the servers that a node's agent knows, in a form that can be stored.
func serversOf(n *membership.Node) (servers []string) {
	const maxServers = 64
	for _, server := range n.KnownServers[:min(len(n.KnownServers), maxServers)] {
		servers = append(servers, record.CleanText(server, record.MaxName))
	}
	return servers
}

// effectsOf returns the effects of a node's actions, by full action name. It ignores effects that this version does not know.
func effectsOf(n *membership.Node) map[string]record.Effect {
	effects := map[string]record.Effect{}
	for _, kind := range []string{wire.KindSuccess, wire.KindFail, wire.KindLoop} {
		if slices.Contains(n.Kinds, kind) {
			effects[kind] = record.EffectNone
		}
	}
	for kind, declared := range n.Effects {
		if !strings.Contains(kind, "/") {
			kind = wire.KindExternalPrefix + kind
		}
		if effect := record.Effect(declared); effect.Valid() {
			effects[kind] = effect
		}
	}
	if len(effects) == 0 {
		return nil
	}
	return effects
}

// setSafetyFacts sets the facts that decide whether a node may be taken out of service. The node's Status must already be set.
func setSafetyFacts(n *record.Node, unsafeToStop string, minHealthyCopies int, hangs bool) {
	n.UnsafeToStop, n.MinHealthyCopies = record.CleanText(unsafeToStop, record.MaxName), max(0, minHealthyCopies)
	n.Hangs = hangs && n.Status == record.StatusUnknown
}

// takeReasons sets the reasons that an agent has sent, which may be nil. The node's messages and Upkeep must already be set.
func takeReasons(n *record.Node, sent []record.NodeReason) {
	n.StatusReason, n.UnsafeToStop = record.WithoutLogins(plain(n.StatusReason)), record.WithoutLogins(plain(n.UnsafeToStop))
	n.Reasons = record.StorableReasons(sent)
	if n.Reasons == nil {
		return
	}
	for i := range n.Reasons {
		r := &n.Reasons[i]
		r.Cause = plain(r.Cause)
		for m := range r.Members {
			r.Members[m].Node = "" // only the inventory knows
		}
	}
	setReasons(n, n.AllReasons())
}

func setReasons(n *record.Node, all []record.NodeReason) {
	n.SetReasons(all)
	n.Upkeep = n.Upkeep.Storable()
}

// addProblem adds what is wrong with an agent's report to the reasons for the node's status.
func addProblem(n *record.Node, problem string) {
	n.SetStatus(n.Status, append(n.StatusReasons(), n.Status.Because(record.ReasonBadReport, problem))...)
}

// setAttributes sets a node's attributes, and validates all its facts.
func setAttributes(n *record.Node, attributes map[string]any) error {
	normal, err := record.Normalize(attributes)
	if err != nil {
		return fmt.Errorf("attributes: %w", err)
	}
	n.Attributes, _ = uncoloured(normal).(map[string]any)
	n.StoreVersion = plain(n.StoreVersion)
	return n.CheckFacts()
}

// plain turns a text with terminal colour codes into a single line without them. It returns any other text unchanged.
func plain(text string) string {
	if !strings.Contains(text, "\x1b[") {
		return text
	}
	return record.FirstLine(strings.Join(strings.Fields(text), " "), len(text))
}

// uncoloured removes colour codes from all strings in a value, in place.
func uncoloured(value any) any {
	switch value := value.(type) {
	case string:
		return plain(value)
	case []any:
		for i := range value {
			value[i] = uncoloured(value[i])
		}
	case map[string]any:
		for key := range value {
			value[key] = uncoloured(value[key])
		}
	}
	return value
}

// checkAddress returns an error if a node's key has no usable agent address.
func checkAddress(n *record.Node) error {
	if err := n.CheckAddress(); err != nil {
		return err
	}
	if err := wire.CheckURL(n.AgentURL); err != nil {
		return fmt.Errorf("agent_url %w", err)
	}
	return nil
}

// appear updates a node from its live key. The caller holds mu.
func (v *Inventory) appear(fresh record.Node, now time.Time) *record.Node {
	known := v.cluster(fresh.ClusterID)[fresh.NodeID]
	if known == nil {
		known = &record.Node{Status: record.StatusUnknown, NeverHealthy: true}
		v.nodes[fresh.ClusterID][fresh.NodeID] = known
	}
	v.followKey(fresh.Key(), fresh.Status != "" && !fresh.NoLease, fresh.AgentURL != known.AgentURL)
	fresh.Present, fresh.ObservedTS, fresh.Kinds = true, known.ObservedTS, v.sharedKinds(fresh.Kinds)
	fresh.Refused, fresh.Effects = known.Refused, v.sharedEffects(fresh.Effects)
	// Call remember() before the old status is copied below. Otherwise an etcd key without a status would clear the remembered facts.
	remember(&fresh, known)
	switch {
	case fresh.Status != "":
		fresh.ObservedTS = &now
	case known.Status == record.StatusUnreachable:
		fresh.Status = record.StatusUnknown
	default:
		fresh.Status = known.Status
	}
	if fresh.StartTS == nil {
		fresh.StartTS = known.StartTS
	}
	*known = fresh
	v.noteAliases(known)
	delete(v.unreadable, known.Key())
	v.dirty[known.Key()] = struct{}{}
	return known
}

// ByMachine returns all known nodes in sorted lists, grouped by record.Node.MachineKey.
func (v *Inventory) ByMachine() map[string][]record.NodeKey {
	v.mu.Lock()
	defer v.mu.Unlock()
	machines := map[string][]record.NodeKey{}
	for _, cluster := range slices.Sorted(maps.Keys(v.nodes)) {
		for _, id := range slices.Sorted(maps.Keys(v.nodes[cluster])) {
			if n := v.nodes[cluster][id]; n.MachineKey() != "" {
				machines[n.MachineKey()] = append(machines[n.MachineKey()], n.Key())
			}
		}
	}
	return machines
}

// sharedKinds saves memory by returning the previous node's list if it equals kinds. The caller holds mu.
func (v *Inventory) sharedKinds(kinds []string) []string {
	if !slices.Equal(v.kinds, kinds) {
		v.kinds = kinds
	}
	if kinds == nil {
		return nil
	}
	return v.kinds
}

// sharedEffects saves memory by returning the previous node's map if it equals effects. The caller holds mu.
func (v *Inventory) sharedEffects(effects map[string]record.Effect) map[string]record.Effect {
	if !maps.Equal(v.effects, effects) {
		v.effects = effects
	}
	return v.effects
}

// vanish notes that a node's key is gone. The caller holds mu.
func (v *Inventory) vanish(key record.NodeKey, now time.Time) {
	known := v.nodes[key.Cluster][key.Node]
	if known == nil || !known.Present && !known.Disabled && known.GoneTS != nil && v.unreadable[key] == "" {
		return
	}
	delete(v.unreadable, key)
	known.Disabled = false
	reason := "the node has no key in etcd: its agent has stopped or cannot reach etcd"
	if known.AgentURL == wire.NoPort {
		reason = "its agent has no connection to a replicore process: it has stopped, or cannot reach any"
	}
	v.unreachable(known, reason, now)
}

// disable marks a node as disabled. It ignores an unknown node without a key. If the node has a key in etcd, disable copies only the
// role, the shards, the required copies, and whether the node has ever been HEALTHY. The caller holds mu.
func (v *Inventory) disable(fresh *record.Node, reason string, gone bool, now time.Time) {
	key := fresh.Key()
	if gone && v.nodes[key.Cluster][key.Node] == nil {
		return
	}
	v.ignoreKey(key, reason, now)
	known := v.nodes[key.Cluster][key.Node]
	known.Disabled = true
	dropDangers(known)
	known.NeverHealthy = neverHealthy(fresh, known)
	if fresh.Shards != nil {
		known.LastShards = withoutLags(fresh.Shards)
	}
	known.LastRole, known.MinHealthyCopies = cmp.Or(fresh.Role, known.LastRole), cmp.Or(fresh.MinHealthyCopies, known.MinHealthyCopies)
}

// ignoreKey ignores a node's key for the given reason, and treats the node as if it had no key. The caller holds mu.
func (v *Inventory) ignoreKey(key record.NodeKey, reason string, now time.Time) {
	known := v.cluster(key.Cluster)[key.Node]
	if known == nil {
		known = &record.Node{NodeID: key.Node, ClusterID: key.Cluster, NeverHealthy: true}
		v.nodes[key.Cluster][key.Node] = known
	}
	known.Disabled = false
	v.unreadable[key] = record.CleanText(reason, record.MaxReason)
	v.unreachable(known, v.unreadable[key], now)
}

// unreachable marks a node as having no key. If the key was already gone, GoneTS stays unchanged. The caller holds mu.
func (v *Inventory) unreachable(known *record.Node, reason string, now time.Time) {
	if known.Present || known.GoneTS == nil {
		known.Present, known.GoneTS = false, &now
	}
	v.tunnels.remove(known.Key())
	*known = Unreachable(*known, reason)
	v.dirty[known.Key()] = struct{}{}
}

// maxRefused limits the refused agents that are recorded per node.
const maxRefused = 8

// refuse records the agents that were refused because another agent has their node ID. The caller holds mu.
func (v *Inventory) refuse(update *membership.Update) {
	before := map[record.NodeKey][]record.RefusedAgent{}
	if update.Complete {
		for _, nodes := range v.nodes {
			for _, known := range nodes {
				if known.Refused != nil {
					before[known.Key()] = known.Refused
					v.setRefused(known, nil)
				}
			}
		}
	}
	for i := range update.Refusals {
		refusal := &update.Refusals[i]
		known := v.nodes[refusal.Agent.ClusterID][refusal.Agent.NodeID]
		if known == nil {
			continue
		}
		agent := refusedAgent(refusal)
		others := slices.DeleteFunc(slices.Clone(known.Refused), func(r record.RefusedAgent) bool { return r.ID == agent.ID })
		if !refusal.Over && len(others) < maxRefused {
			others = append(others, agent)
			if !slices.Contains(before[known.Key()], agent) {
				v.Log.Warn("two agents claim the same node: the registered one stays; stop the other one, or give it another node id",
					"cluster", known.ClusterID, "node", known.NodeID, "registered", record.AgentAddress(known.AgentURL), "machine", known.Machine, "machine_id", known.MachineID,
					"refused", record.AgentAddress(agent.AgentURL), "refused_machine", agent.Machine, "refused_machine_id", agent.MachineID)
			}
		}
		v.setRefused(known, others)
	}
}

func refusedAgent(r *membership.Refusal) record.RefusedAgent {
	clean := func(text string) string { return record.CleanText(text, record.MaxName) }
	return record.RefusedAgent{ID: clean(r.Key[strings.LastIndexByte(r.Key, '/')+1:]), AgentURL: clean(r.Agent.AgentURL),
		JournalID: clean(r.Agent.JournalID), MachineID: clean(r.Agent.MachineID), Machine: clean(r.Agent.Machine)}
}

// setRefused replaces the refused agents of a node. The caller holds mu.
func (v *Inventory) setRefused(known *record.Node, refused []record.RefusedAgent) {
	if len(refused) == 0 {
		refused = nil
	}
	known.Refused = refused
	v.dirty[known.Key()] = struct{}{}
}
