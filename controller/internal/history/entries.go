package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// These limits keep the history short. They apply to each kind of change in each cluster, so that a flapping node hides no failover.
const (
	// An entry is recent until it has had no change for quietFor, or is older than longest.
	quietFor, longest = time.Hour, 12 * time.Hour
	// maxOfNode limits the recent entries about one node, and maxRecent limits all recent entries. At a limit, the last of these
	// entries counts the further changes.
	maxOfNode, maxRecent = 10, 20
	// maxApart replaces both limits for outages and new primaries. At this limit, one further entry counts the further changes.
	maxApart = 100
	// maxNamed limits the nodes that an entry names.
	maxNamed = 5
)

// entries merges changes into entries.
type entries struct {
	term, count int64
	recent      map[topic][]*entry // oldest first
	unsaved     map[string]*entry  // by ID
}

type topic struct {
	cluster string
	kind    record.HistoryKind
	finding string // the code, if the entries are about a finding
}

type entry struct {
	record.HistoryEntry
	nodes map[string]bool
	// rivalIn is set while the former primary in From still reports its role. It names the shard.
	rivalIn *string
	// overflow is true for the entry that counts the changes beyond maxApart.
	overflow bool
}

func newEntries(term int64) entries {
	return entries{term: term, recent: map[topic][]*entry{}, unsaved: map[string]*entry{}}
}

func (all *entries) add(c change) *entry {
	about := topic{cluster: c.node.Cluster, kind: c.kind}
	if c.kind == record.HistoryFinding || c.kind == record.HistoryFindingEnded {
		about.finding = c.To
	}
	e := entryFor(&c, all.recent[about])
	if e == nil {
		all.count++
		e = &entry{record.HistoryEntry{ID: fmt.Sprintf("%d-%012d", all.term, all.count), Cluster: about.cluster, Kind: c.kind, TS: c.at,
			HistoryDetails: c.HistoryDetails}, map[string]bool{}, nil, !c.alone && len(all.recent[about]) >= maxApart}
		all.recent[about] = append(all.recent[about], e)
	}
	if !e.nodes[c.node.Node] && c.node.Node != "" {
		e.NodeCount++
		if len(e.Nodes) < maxNamed {
			e.Nodes = append(e.Nodes, c.node.Node)
		}
	}
	e.nodes[c.node.Node], e.LastTS = true, slices.MaxFunc([]time.Time{e.LastTS, c.at}, time.Time.Compare)
	e.Times++
	if c.rival {
		e.rivalIn = &c.Shard
	}
	e.HistoryDetails = record.HistoryDetails{From: agreed(e.From, c.From), To: agreed(e.To, c.To), Shard: agreed(e.Shard, c.Shard),
		Reason: agreed(e.Reason, c.Reason), By: agreed(e.By, c.By), RunID: agreed(e.RunID, c.RunID), Unplanned: e.Unplanned && c.Unplanned,
		Late: e.Late && c.Late, PauseMS: max(e.PauseMS, c.PauseMS)}
	all.unsaved[e.ID] = e
	return e
}

func (all *entries) addGap(from, to time.Time) {
	e := all.add(change{kind: record.HistoryGap, node: record.NodeKey{Cluster: record.AllClusters}, at: from})
	e.LastTS = to
}

func agreed(a, b string) string {
	if a != b {
		return ""
	}
	return a
}

// entryFor returns the recent entry that takes a change, or nil if the change gets a new entry.
func entryFor(c *change, recent []*entry) *entry {
	var ofNode []*entry
	for _, e := range slices.Backward(recent) {
		switch {
		case e.takes(c):
			return e
		case e.nodes[c.node.Node] && e.RunID == c.RunID:
			ofNode = append(ofNode, e)
		}
	}
	switch {
	case c.alone:
	case c.kind == record.HistoryWritesDown, c.kind == record.HistoryWritesUp, c.kind == record.HistoryPrimary:
		if at := slices.IndexFunc(recent, func(e *entry) bool { return e.overflow }); at >= 0 && len(recent) > maxApart {
			return recent[at]
		}
	case len(ofNode) >= maxOfNode, len(ofNode) > 0 && ofNode[0].flaps():
		return ofNode[0]
	case len(recent) >= maxRecent:
		return recent[len(recent)-1]
	}
	return nil
}

// takes reports whether a change is part of the same occurrence as the entry's changes.
func (e *entry) takes(c *change) bool {
	equal, soon := e.HistoryDetails == c.HistoryDetails, c.at.Sub(e.TS) < record.HistoryBurst
	switch c.kind {
	case record.HistoryInterrupted, record.HistoryVersion:
		return equal && (soon || c.RunID != "")
	case record.HistoryWritesDown, record.HistoryWritesUp:
		return false
	case record.HistoryPrimary: // one node can lose many shards at once
		return soon && e.From == c.From && e.RunID == c.RunID && (e.Shard != c.Shard || !e.nodes[c.node.Node])
	}
	return equal && soon && !e.nodes[c.node.Node]
}

// stored returns the entry as it is stored. Nobody has taken over from a node that is still a primary.
func (e *entry) stored() record.HistoryEntry {
	stored := e.HistoryEntry
	if e.rivalIn != nil {
		stored.From = ""
	}
	return stored
}

// rivalries returns the recent entries about a new primary that appeared while the given node still reported that role.
func (all *entries) rivalries(node record.NodeKey) (found []*entry) {
	for _, e := range all.recent[topic{cluster: node.Cluster, kind: record.HistoryPrimary}] {
		if e.rivalIn != nil && e.From == node.Node {
			found = append(found, e)
		}
	}
	return found
}

// confirmTakeovers names a node as the former primary, if it has lost its role soon after another node got it.
func (all *entries) confirmTakeovers(n *record.Node, now time.Time) {
	const soon = time.Minute // the key of a dead machine has expired by then
	for _, e := range all.rivalries(n.Key()) {
		if rolesOf(n)[*e.rivalIn] != record.RolePrimary && now.Sub(e.LastTS) < soon {
			e.rivalIn, all.unsaved[e.ID] = nil, e
		}
	}
}

func (e *entry) flaps() bool {
	return e.Times > len(e.nodes) && e.LastTS.Sub(e.TS) >= record.HistoryBurst
}

// forget closes the entries that are no longer recent.
func (all *entries) forget(now time.Time) {
	for about, recent := range all.recent {
		all.recent[about] = slices.DeleteFunc(recent, func(e *entry) bool { return now.Sub(e.LastTS) > quietFor || now.Sub(e.TS) > longest })
		if len(all.recent[about]) == 0 {
			delete(all.recent, about)
		}
	}
}

// toSave returns copies of the unsaved entries, oldest first.
func (all *entries) toSave() (list []record.HistoryEntry) {
	for _, e := range all.unsaved {
		list = append(list, e.stored())
	}
	slices.SortFunc(list, func(a, b record.HistoryEntry) int { return cmp.Or(a.TS.Compare(b.TS), cmp.Compare(a.ID, b.ID)) })
	return list
}

// saved marks entries as stored, unless they have taken another change meanwhile.
func (all *entries) saved(list []record.HistoryEntry) {
	for i := range list {
		if e := all.unsaved[list[i].ID]; e != nil && e.Times == list[i].Times && e.stored().From == list[i].From {
			delete(all.unsaved, e.ID)
		}
	}
}
