package cluster

import (
	"regexp"

	"github.com/replicante-io/playbooks/record"
)

// A driver knows the other members only by their addresses or IDs. The inventory replaces those with node names when a report arrives.
// It changes only causes, because advice may contain commands.

// memberNames maps an alias of a member to its node, or to "" if several nodes claim the alias.
type memberNames map[string]string

func memberNamesOf(nodes map[string]*record.Node) memberNames {
	names := memberNames{}
	claim := func(alias, node string) {
		if other, claimed := names[alias]; claimed && other != node {
			node = ""
		}
		names[alias] = node
	}
	var members []record.Member
	for _, n := range nodes {
		if !hasAliases(n) {
			continue
		}
		for _, alias := range n.Upkeep.Aliases {
			claim(alias, n.NodeID)
		}
		if len(n.Upkeep.Marks) > 0 { // without marks, the IDs may be those of another datastore
			members = append(members, n.Upkeep.Members...)
		}
	}
	for _, m := range members {
		if node := names[m.ID]; node != "" && m.Address != "" {
			claim(m.Address, node)
		}
	}
	return names
}

// hasAliases is false for a node whose texts come from a user's probe, or from an older agent. The node may be nil.
func hasAliases(n *record.Node) bool { return n != nil && n.Upkeep != nil && len(n.Upkeep.Aliases) > 0 }

var (
	// causeWord matches the next word of a cause. These count as one word: everything from the first quotation mark on, a word that is
	// introduced as something other than a member, and Kafka's "node 3".
	causeWord = regexp.MustCompile(`(?s)".*|(?:at|tcp|lookup|address|slots?:?|unit|action) [^\s"]+|node \d+\b|[^\s"(),;]*[^\s"(),;.:]`)
	// distinctAlias matches an alias that is neither a number nor an ordinary word.
	distinctAlias = regexp.MustCompile(`\d\D|\D\d|\w[-_.]\w`)
)

func (names memberNames) replace(cause string) string {
	return causeWord.ReplaceAllStringFunc(cause, func(word string) string {
		if node := names[word]; node != "" && distinctAlias.MatchString(word) {
			return node
		}
		return word
	})
}

// nameMembers rewrites the causes in a node's new report, in place. The caller holds v.mu.
func (v *Inventory) nameMembers(n *record.Node) {
	if !hasAliases(n) || n.Status == record.StatusUnknown { // the reason for UNKNOWN names the address in the agent's config file
		return
	}
	var names memberNames
	rename := func(cause *string) {
		if names == nil && distinctAlias.MatchString(*cause) {
			names = memberNamesOf(v.nodes[n.ClusterID])
		}
		*cause = names.replace(*cause)
	}
	u := n.Upkeep
	var reasons []record.Reason
	for _, message := range []*string{&n.StatusReason, &n.UnsafeToStop, &u.HandOverBlocked} {
		if parts := u.Parts(*message); parts != nil {
			rename(&parts.Cause)
			*message, reasons = parts.String(), append(reasons, *parts)
		}
	}
	u.Reasons = reasons
	for i, caveat := range u.Caveats {
		if parts := caveat.Reason.Of(caveat.Message); parts != nil {
			rename(&parts.Cause)
			u.Caveats[i].Message, u.Caveats[i].Reason = parts.String(), parts
		}
	}
	for i := range u.OtherWork {
		rename(&u.OtherWork[i].What)
	}
	for i := range u.Lasting {
		rename(&u.Lasting[i].Cause)
	}
	if u.Writes != nil {
		rename(&u.Writes.Cause)
	}
}

// NameMembers returns a cause that a node's built-in action has reported, with node names in place of the members' addresses and IDs.
func (v *Inventory) NameMembers(node record.NodeKey, cause string) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !hasAliases(v.nodes[node.Cluster][node.Node]) {
		return cause
	}
	return memberNamesOf(v.nodes[node.Cluster]).replace(cause)
}
