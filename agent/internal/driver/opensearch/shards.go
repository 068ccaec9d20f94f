package opensearch

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// shardCopy is an entry of the routing table.
type shardCopy struct {
	State      string `json:"state"`
	Primary    bool   `json:"primary,omitempty"`
	Node       string `json:"node,omitempty"`
	SearchOnly bool   `json:"searchOnly,omitempty"` // such a copy never becomes the primary
	Source     struct {
		Type string `json:"type"`
	} `json:"recovery_source,omitzero"`
	Unassigned struct {
		Reason  string `json:"reason"`
		Delayed bool   `json:"delayed"` // true while the cluster waits for the copy's node to return
		Details string `json:"details"`
	} `json:"unassigned_info,omitzero"`
}

func (c shardCopy) unassigned() bool { return c.State == "UNASSIGNED" }

func (c shardCopy) started() bool { return c.State == "STARTED" || c.State == "RELOCATING" }

// isNew is true for the copies of an index that is being created. They are no sign of a fault.
func (c shardCopy) isNew() bool { return c.Unassigned.Reason == "INDEX_CREATED" }

func (c shardCopy) recovers() bool { return c.State == "INITIALIZING" && !c.isNew() }

// shardID has the form "logs[0]".
type shardID = string

type shard struct {
	index  string
	number int
	copies []shardCopy
}

// shards returns all shards, sorted by index and number.
func (s *state) shards() (all []shard) {
	for _, index := range slices.Sorted(maps.Keys(s.Routing.Indices)) {
		shards := s.Routing.Indices[index].Shards
		for _, number := range slices.Sorted(maps.Keys(shards)) {
			all = append(all, shard{index, number, shards[number]})
		}
	}
	return all
}

func (s shard) id() shardID { return s.index + "[" + strconv.Itoa(s.number) + "]" }

func (s shard) has(matches func(shardCopy) bool) bool { return slices.ContainsFunc(s.copies, matches) }

func (s shard) primary() (none shardCopy) {
	if at := slices.IndexFunc(s.copies, func(c shardCopy) bool { return c.Primary }); at >= 0 {
		return s.copies[at]
	}
	return none
}

func (s shard) hasReplicas() bool {
	return s.has(func(c shardCopy) bool { return !c.Primary && !c.SearchOnly })
}

// recovers reports whether a copy is being rebuilt, or waits for its node to return. If a shard has more copies than fit, a
// returning node may get another of them, and its former copy stays delayed although no node will return for it.
func (a *answers) recovers(s shard) bool {
	return s.has(func(c shardCopy) bool { return c.recovers() || c.Unassigned.Delayed && a.State.lacksNodeOf(c) })
}

// lacksNodeOf reports whether a copy is unassigned because its node has left, and that node is still away.
func (s *state) lacksNodeOf(c shardCopy) bool {
	_, id, _ := strings.Cut(c.Unassigned.Details, "[")
	_, back := s.Nodes[strings.TrimSuffix(id, "]")]
	return c.Unassigned.Reason == "NODE_LEFT" && !back
}

// lacksCopy reports whether a shard has an unassigned copy that is worth waiting for. A replica needs a node that has no copy yet, and
// that is not older than the primary's node.
func (a *answers) lacksCopy(s shard) bool {
	if !s.has(shardCopy.unassigned) || a.Explained[s.id()].Lasting {
		return false
	}
	primary := s.primary()
	for id := range a.State.Nodes {
		n, known := a.Answering[id]
		fits := !known || n.storesShards() && record.CompareIDs(n.Version, a.Answering[primary.Node].Version) >= 0
		if fits && !s.has(func(c shardCopy) bool { return c.Node == id }) {
			return true
		}
	}
	return !primary.started()
}

// judgeShards checks that this node has its copies back, that the cluster is as green as it can be, and that each shard has a started
// copy without this node.
func judgeShards(a *answers, shards []shard, f *driver.Facts) {
	var (
		behind     []string // shards whose copy on this node is not back yet
		incomplete []string // shards that wait for any copy
		last       []string // shards whose only started copy is on this node
		offline    []string // indices that can have no other copy
	)
	held, dataNodes := 0, a.countDataNodes()
	for _, s := range shards {
		if s.has(func(c shardCopy) bool {
			return !f.Knows("the state of a shard's copy", c.State, "STARTED", "RELOCATING", "INITIALIZING", "UNASSIGNED")
		}) {
			return
		}
		if a.recovers(s) || a.lacksCopy(s) {
			name := s.id()
			if obstacle := a.Explained[name].Obstacle; obstacle != "" && obstacle != "yes" { // "yes" means that nothing is in the way
				name += " (" + obstacle + ")"
			}
			incomplete = append(incomplete, name)
			if a.awaitsOwnCopy(s, dataNodes) {
				behind = append(behind, name)
			}
		}
		if !s.has(func(c shardCopy) bool { return c.started() && c.Node == a.ID }) {
			continue
		}
		held++
		switch {
		case s.has(func(c shardCopy) bool {
			return c.started() && c.Node != a.ID && a.answers(c.Node) && !c.SearchOnly
		}):
		case !s.hasReplicas() || dataNodes == 1 && !s.has(func(c shardCopy) bool { return c.Unassigned.Reason == "NODE_LEFT" }):
			offline = append(offline, s.index)
		default:
			last = append(last, s.id())
		}
	}
	f.Attributes["shards"] = held
	if len(behind) > 0 {
		f.Degrade(wire.StatusUnhealthy, "it has not recovered its copies of %s", machine.Some(behind))
	}
	if len(last) > 0 {
		f.Mark(driver.Unsafe, "it has the last started copy of %s", machine.Some(last))
	} else if len(incomplete) > 0 {
		f.Mark(driver.Unsafe, "the cluster is waiting for copies of %s; %s", machine.Some(incomplete),
			advice.New("see _cluster/allocation/explain"))
	}
	if len(offline) > 0 {
		f.Mark(driver.Offline, "these indices would be offline, because they have no replica: %s", machine.Some(slices.Compact(offline)))
	}
}

func (a *answers) answers(id string) bool {
	_, answers := a.Answering[id]
	return answers
}

// countDataNodes includes the nodes that do not answer.
func (a *answers) countDataNodes() (count int) {
	for id := range a.State.Nodes {
		if !a.answers(id) || a.Answering[id].storesShards() {
			count++
		}
	}
	return count
}

// awaitsOwnCopy reports whether the copy that an incomplete shard waits for belongs to this node. An index that has a copy on every
// node, such as the security plugin's, forgets the copy of a node that leaves.
func (a *answers) awaitsOwnCopy(s shard, dataNodes int) bool {
	if s.has(func(c shardCopy) bool { return c.Node == a.ID }) {
		return s.has(func(c shardCopy) bool { return c.Node == a.ID && c.recovers() })
	}
	everywhere := a.Own.storesShards() && len(s.copies) >= dataNodes && s.primary().started()
	return s.has(func(c shardCopy) bool {
		return strings.Contains(c.Unassigned.Details, "["+a.ID+"]") || everywhere && c.Unassigned.Reason == "REPLICA_ADDED"
	})
}
