package cluster

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A driver knows the other members only by their addresses or IDs. The inventory finds their nodes when a report arrives.

// memberNames finds the node of a member in one cluster. It follows the nodes' reports, so that a lookup does not depend on the
// size of the cluster.
type memberNames struct {
	claims map[string]claim // by node
	nodes  tally            // the nodes that claim an alias
	ids    tally            // the member IDs that nodes have listed for an address
}

// claim is what one node says about names.
type claim struct {
	aliases []string
	members []record.Member
}

// tally counts how often each value has been given for a key.
type tally map[string]map[string]int

func (t tally) add(key, value string, times int) {
	if t[key] == nil {
		t[key] = map[string]int{}
	}
	t[key][value] += times
	if t[key][value] == 0 {
		delete(t[key], value)
	}
	if len(t[key]) == 0 {
		delete(t, key)
	}
}

// set replaces the claim of a node, whose record is nil if the node is forgotten.
func (names *memberNames) set(node string, n *record.Node) {
	var now claim
	if hasAliases(n) {
		now.aliases = n.Upkeep.Aliases
		if len(n.Upkeep.Marks) > 0 { // without marks, the IDs may be those of another datastore
			now.members = n.Upkeep.Members
		}
	}
	before := names.claims[node]
	if now.aliases != nil && now.members == nil { // a replica may list no member while its primary is down, which is when it names one
		now.members = before.members
	}
	if !slices.Equal(now.aliases, before.aliases) || !slices.Equal(now.members, before.members) {
		names.count(node, before, -1)
		names.count(node, now, 1)
	}
	names.claims[node] = now
	if now.aliases == nil {
		delete(names.claims, node)
	}
}

func (names *memberNames) count(node string, c claim, times int) {
	for _, alias := range c.aliases {
		names.nodes.add(alias, node, times)
	}
	for _, m := range c.members {
		if m.Address != "" {
			names.ids.add(m.Address, m.ID, times)
		}
	}
}

// node returns the node of an alias or an address. It returns "" if no node claims that name, or if several do.
func (names *memberNames) node(name string) (found string) {
	aliases := []string{name}
	for id := range names.ids[name] {
		if len(names.nodes[id]) == 1 {
			aliases = append(aliases, id)
		}
	}
	for _, alias := range aliases {
		for node := range names.nodes[alias] {
			if found != "" && found != node {
				return ""
			}
			found = node
		}
	}
	return found
}

// hasAliases is false for a node whose texts come from a user's probe, or from an agent that sends no aliases. The node may be nil.
func hasAliases(n *record.Node) bool { return n != nil && n.Upkeep != nil && len(n.Upkeep.Aliases) > 0 }

// namesIn returns the names of a cluster. It builds them on first use, because a healthy cluster names no member. The caller holds mu.
func (v *Inventory) namesIn(cluster string) *memberNames {
	names := v.names[cluster]
	if names == nil {
		names = &memberNames{claims: map[string]claim{}, nodes: tally{}, ids: tally{}}
		for id, n := range v.nodes[cluster] {
			names.set(id, n)
			v.names[cluster] = names
		}
	}
	return names
}

// noteAliases must follow each change of a node's Upkeep. The caller holds mu.
func (v *Inventory) noteAliases(n *record.Node) {
	if names := v.names[n.ClusterID]; names != nil {
		names.set(n.NodeID, n)
	}
}

// nameMembers completes the reasons in a node's new report, in place, with the nodes of their members. The caller holds mu.
func (v *Inventory) nameMembers(n *record.Node) {
	node := func(name string) string { return v.namesIn(n.ClusterID).node(name) }
	if slices.ContainsFunc(n.Reasons, func(r record.NodeReason) bool { return len(r.Members) > 0 }) {
		all := n.AllReasons()
		for i := range all {
			all[i].NameMembers(node)
		}
		setReasons(n, all)
	}
	if n.Reasons == nil {
		if hasAliases(n) && n.Status != record.StatusUnknown { // the reason for UNKNOWN names the address in the agent's config file
			n.NameReleasedMembers(node)
		}
		n.Reasons = n.AllReasons()
	}
}

// NameMembersIn returns a cause that a node's built-in action has reported, with node names in place of the given members.
func (v *Inventory) NameMembersIn(node record.NodeKey, cause string, members []string) string {
	r := record.NodeReason{Cause: cause}
	for _, name := range members {
		r.Members = append(r.Members, record.NamedMember{Name: name})
	}
	r.Members = r.Storable().Members
	v.mu.Lock()
	defer v.mu.Unlock()
	r.NameMembers(func(name string) string { return v.namesIn(node.Cluster).node(name) })
	return r.Cause
}

// NameMembers is like NameMembersIn for a third-party agent that does not say which members it names.
func (v *Inventory) NameMembers(node record.NodeKey, cause string) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !hasAliases(v.nodes[node.Cluster][node.Node]) {
		return cause
	}
	return record.NameReleasedMembers(cause, v.namesIn(node.Cluster).node)
}
