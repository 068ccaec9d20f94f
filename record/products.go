package record

import (
	"slices"
	"strings"
)

// Products names the software of the nodes' servers, with at most 3 entries. It leaves out a name that only says less than another:
// a member that has not joined its set reports "MongoDB 7.0 replica set", and the others "MongoDB 7.0 replica set rs".
func Products(nodes []Node) (names []string) {
	const maxProducts = 3
	for i := range nodes {
		u := nodes[i].Upkeep
		if u == nil || u.Product == "" || slices.ContainsFunc(names, func(name string) bool { return hasAllWords(name, u.Product) }) {
			continue
		}
		names = slices.DeleteFunc(names, func(name string) bool { return hasAllWords(u.Product, name) })
		if len(names) < maxProducts {
			names = append(names, u.Product)
		}
	}
	slices.SortFunc(names, CompareIDs)
	return names
}

// hasAllWords reports whether each word of other is also a word of name.
func hasAllWords(name, other string) bool {
	words := strings.Fields(name)
	return !slices.ContainsFunc(strings.Fields(other), func(word string) bool { return !slices.Contains(words, word) })
}

// IsPrimary reports whether the node is the primary of its cluster, or of one of its shards.
func (n *Node) IsPrimary() bool {
	return n.Role == RolePrimary || slices.ContainsFunc(n.Shards, func(s Shard) bool { return s.Role == RolePrimary })
}
