package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// change is one thing that has happened to one node.
type change struct {
	kind record.HistoryKind
	node record.NodeKey
	at   time.Time
	// rival is true for a new primary if the node in From still reports that role. The entry names that node only once it has lost the role.
	rival bool
	// alone is true if the change must not be counted in an entry about an earlier occurrence.
	alone bool
	record.HistoryDetails
}

// maxDetail limits each text of a change.
const maxDetail = 300

func newChange(kind record.HistoryKind, from, to, reason string) change {
	clean := func(text string) string { return record.CleanText(text, maxDetail) }
	return change{kind: kind, HistoryDetails: record.HistoryDetails{From: clean(from), To: clean(to), Reason: clean(reason)}}
}

func roleOf(n *record.Node) string { return cmp.Or(n.Role, n.LastRole) }

// differs reports whether two values are both known, and are not the same.
func differs(before, now string) bool { return before != now && before != "" && now != "" }

// changesOf compares two states of a node. It leaves new primaries to primaries.update, which also knows the other nodes.
func changesOf(before, now *record.Node) (changes []change) {
	add := func(kind record.HistoryKind, from, to, reason string) {
		changes = append(changes, newChange(kind, from, to, reason))
	}
	if before.Disabled && !now.Disabled {
		add(record.HistoryEnabled, "", "", "")
	}
	switch {
	case now.Disabled && !before.Disabled:
		add(record.HistoryDisabled, "", "", now.StatusReason)
		return changes
	case before.NodeID == "":
		add(record.HistoryJoined, "", "", "")
		return changes
	case differs(before.BootID, now.BootID):
		add(record.HistoryReboot, "", "", "")
	case differs(before.StartID, now.StartID):
		add(record.HistoryRestart, "", "", "")
	}
	if version := cmp.Or(before.StoreVersion, before.LastVersion); differs(version, now.StoreVersion) {
		add(record.HistoryVersion, version, now.StoreVersion, "")
	}
	if differs(roleOf(before), now.Role) && now.Role != record.RolePrimary {
		add(record.HistoryRole, roleOf(before), now.Role, "")
	}
	switch {
	case before.NeverHealthy, before.AgentSilent() && now.AgentSilent():
	case now.AgentSilent():
		add(record.HistorySilent, "", "", now.StatusReason)
	case now.Status == before.Status && !before.AgentSilent():
	case now.Status == record.StatusHealthy:
		add(record.HistoryUp, string(before.Status), "", "")
	case before.Status == record.StatusHealthy || before.AgentSilent() || now.Status == record.StatusUnavailable: // skip the intermediate statuses of a recovery
		add(record.HistoryDown, roleOf(before), string(now.Status), now.StatusCause())
	}
	return changes
}

// primaries tracks the primary of each shard, so that a failover can name the former primary. That node may report the loss of its
// role before or after its successor reports the gain.
type primaries map[shardKey]primary

type shardKey struct{ cluster, shard string }

type primary struct {
	node  string
	rival string // the former primary, for as long as it reports the role too
	lost  bool   // the node no longer reports the role
	// shared is true if other nodes have been primaries at the same time, as unrelated servers are.
	shared bool
}

// rolesIn returns the role of a node in each of its data shards. If it has no such role, as in Kafka and OpenSearch, its own role
// counts for a shard without an ID.
func rolesIn(shards []record.Shard, role string) map[string]string {
	roles := make(map[string]string, len(shards))
	for _, s := range shards {
		if s.Role != "" {
			roles[s.ID] = s.Role
		}
	}
	if len(roles) == 0 {
		roles[""] = role
	}
	return roles
}

func rolesOf(n *record.Node) map[string]string {
	if n.Shards == nil {
		return rolesIn(nil, n.Role)
	}
	return rolesIn(n.DataShards(), n.Role)
}

func lastRolesOf(n *record.Node) map[string]string {
	return rolesIn(n.DataShards(), roleOf(n))
}

// remember takes note of a primary that has stopped reporting, unless its shard has another one.
func (all primaries) remember(n *record.Node) {
	for shard, role := range lastRolesOf(n) {
		if key := (shardKey{n.ClusterID, shard}); role == record.RolePrimary && all[key].node == "" {
			all[key] = primary{node: n.NodeID, lost: true}
		}
	}
}

// update returns a change for each shard that the node has taken over.
func (all primaries) update(before, now *record.Node) (changes []change) {
	if before.Role == now.Role && slices.EqualFunc(before.Shards, now.Shards, func(a, b record.Shard) bool { return a.ID == b.ID && a.Role == b.Role }) {
		return nil
	}
	had, has, last := rolesOf(before), rolesOf(now), lastRolesOf(before)
	for shard, role := range had {
		key := shardKey{now.ClusterID, shard}
		switch p := all[key]; {
		case role != record.RolePrimary || has[shard] == role:
		case p.rival == now.NodeID:
			all[key] = primary{node: p.node}
		case p.node == now.NodeID && p.rival != "": // a split has ended
			all[key] = primary{node: p.rival}
		case p.node == now.NodeID || p.shared:
			all[key] = primary{node: now.NodeID, lost: true, shared: p.shared}
		}
	}
	for shard, role := range has {
		if role != record.RolePrimary || had[shard] == role {
			continue
		}
		key := shardKey{now.ClusterID, shard}
		former, rival := all[key], ""
		other := differs(former.node, now.NodeID)
		promoted := differs(cmp.Or(last[shard], roleOf(before)), role) || last[shard] == role && other && former.lost && !former.shared
		switch {
		case promoted:
			c := newChange(record.HistoryPrimary, "", "", "")
			c.Shard = record.CleanText(shard, maxDetail)
			if other && (former.lost || !former.shared) {
				c.From, c.rival = former.node, !former.lost
			}
			if c.rival {
				rival = c.From
			}
			changes = append(changes, c)
		case other && !former.lost && last[shard] == role: // a former primary has returned, and has not detected its successor yet
			continue
		case other && !former.lost:
			former.shared = true
		}
		all[key] = primary{node: now.NodeID, rival: rival, shared: former.shared}
	}
	return changes
}
