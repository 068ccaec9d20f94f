package opensearch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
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
	_, back := s.Nodes[c.formerNode()]
	return c.Unassigned.Reason == "NODE_LEFT" && !back
}

// formerNode returns the ID of the node that has left, if that is why the copy is unassigned.
func (c shardCopy) formerNode() string {
	_, id, _ := strings.Cut(c.Unassigned.Details, "[")
	return strings.TrimSuffix(id, "]")
}

// awaited returns the other nodes whose copies of these shards do not serve: they are away, do not answer, or are recovering.
func (a *answers) awaited(shards ...shard) (members []reason.Member) {
	for _, s := range shards {
		for _, c := range s.copies {
			id := cmp.Or(c.Node, c.formerNode())
			var m reason.Member
			switch {
			case id == "" || id == a.ID:
				continue
			case c.unassigned() && a.State.lacksNodeOf(c), !c.unassigned() && !a.answers(id):
				m = reason.Down(a.State.name(id))
			case c.recovers(), c.unassigned() && c.Unassigned.Reason == "NODE_LEFT":
				m = reason.Unfit(a.State.name(id))
			default:
				continue
			}
			if !slices.Contains(members, m) {
				members = append(members, m)
			}
		}
	}
	return members
}

// waitsFor gives a reason the cause that keeps copies of these shards from starting. The members count unless a person has to act.
func (a *answers) waitsFor(shards []shard, members []reason.Member, why *reason.Reason) *reason.Reason {
	for _, s := range shards {
		explained := a.Explained[s.id()]
		why = why.Advise("%s", explained.Advice)
		switch {
		case explained.Obstacle == "disk_threshold":
			return reason.New(record.ReasonDiskFull, "%w", why).On(lowWatermark)
		case explained.Obstacle == "max_retry":
			return reason.New(record.ReasonUnassigned, "%w", why).On(explained.Obstacle)
		case explained.Obstacle == "enable" && a.State.Settings.lease() == nil:
			return reason.New(record.ReasonSettingInTheWay, "%w", why).On(enableKey)
		}
	}
	return reason.New(record.ReasonUnassigned, "%w", why).About(members...)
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

		behindShards, incompleteShards, lastShards []shard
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
			incomplete, incompleteShards = append(incomplete, name), append(incompleteShards, s)
			if a.awaitsOwnCopy(s, dataNodes) {
				behind, behindShards = append(behind, name), append(behindShards, s)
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
			last, lastShards = append(last, s.id()), append(lastShards, s)
		}
	}
	f.Attributes["shards"] = held
	if len(behind) > 0 {
		f.Degrade(wire.StatusUnhealthy, a.waitsFor(behindShards, nil, reason.Errorf("it has not recovered its copies of %s", machine.Some(behind))))
	}
	if len(last) > 0 {
		f.Mark(driver.Unsafe, reason.New(record.ReasonLastCopy, "it has the last started copy of %s", machine.Some(last)).About(a.awaited(lastShards...)...))
	} else if len(incomplete) > 0 {
		f.Mark(driver.Unsafe, a.waitsFor(incompleteShards, a.awaited(incompleteShards...),
			reason.Errorf("the cluster is waiting for copies of %s", machine.Some(incomplete))).
			Advise("see _cluster/allocation/explain"))
	}
	if len(offline) > 0 {
		f.Mark(driver.Offline, reason.New(record.ReasonNoSpare, "these indices would be offline, because they have no replica: %s",
			machine.Some(slices.Compact(offline))).On("number_of_replicas"))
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
