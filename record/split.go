package record

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Side describes the servers that take the writes of a shard together: a primary with its replicas, or a Galera cluster. Only a node
// that takes writes itself reports its side. A healthy shard has one side.
type Side struct {
	Shard string `json:"shard"`
	ID    string `json:"id"`   // equal on all nodes of one side
	Size  int    `json:"size"` // the number of servers on this side, with or without an agent
	// Origins are values that show where the data comes from, such as PostgreSQL's system identifier. Two sides without a common origin
	// are unrelated servers whose shards merely have the same name.
	Origins []string `json:"origins,omitempty"`
	// Repair says, in whole sentences, how this node can join another side.
	Repair string `json:"repair,omitempty"`
	// Settled is false for the first seconds of a side. The report of the previous primary may be outdated during that time.
	Settled bool `json:"settled,omitempty"`
	// Remembered is true in Node.SplitSide, and false in a current report.
	Remembered bool `json:"remembered,omitempty"`
	// SilentTS is when the node stopped reporting its state. It is set only in Node.SplitSide.
	SilentTS *time.Time `json:"silent_ts,omitempty"`
}

// MaxOrigins bounds Side.Origins.
const MaxOrigins = 16

func (s *Side) storable() *Side {
	if s == nil {
		return nil
	}
	stored := &Side{Shard: CleanText(s.Shard, maxID), ID: CleanText(s.ID, maxID), Size: min(max(s.Size, 1), maxMemberCount),
		Repair: CleanCause(s.Repair, MaxName), Settled: s.Settled}
	for _, origin := range s.Origins[:min(len(s.Origins), MaxOrigins)] {
		stored.Origins = append(stored.Origins, CleanText(origin, maxID))
	}
	return stored
}

func (s *Side) urgency() string {
	switch {
	case s == nil:
		return ""
	case s.Settled:
		return s.Shard + " " + s.ID + " settled "
	}
	return s.Shard + " " + s.ID + " "
}

// Equal reports whether two sides are equal. Both may be nil.
func (s *Side) Equal(other *Side) bool {
	if s == nil || other == nil {
		return s == other
	}
	return s.Shard == other.Shard && s.ID == other.ID && s.Size == other.Size && slices.Equal(s.Origins, other.Origins) &&
		s.Repair == other.Repair && s.Settled == other.Settled && s.Remembered == other.Remembered && sameTime(s.SilentTS, other.SilentTS)
}

// Continues reports whether two reports are about the same side. It is false if either is nil.
func (s *Side) Continues(earlier *Side) bool {
	return s != nil && earlier != nil && s.Shard == earlier.Shard && s.ID == earlier.ID
}

// Side returns the side that counts for a node. It is nil if the node takes no writes or is disabled.
func (n *Node) Side() *Side {
	switch {
	case n.HidesSide():
		return n.SplitSide
	case n.Upkeep == nil || n.Disabled:
		return nil
	case n.Upkeep.Side.Continues(n.SplitSide) && n.SplitSide.Settled: // a certain split does not turn into a hand-over again
		side := *n.Upkeep.Side
		side.Settled = true
		return &side
	}
	return n.Upkeep.Side
}

// HidesSide reports whether an enabled node may take writes without saying so, because its agent is silent or cannot query the server.
func (n *Node) HidesSide() bool {
	return !n.Disabled && (n.Status == StatusUnreachable || n.Status == StatusUnknown && (n.Upkeep == nil || n.Upkeep.Side == nil))
}

// Split is a shard that takes writes on several sides, so that its copies diverge.
type Split struct {
	Shard string
	Sides [][]string // for each side, the nodes that take writes; the side with the most servers comes first
	// Strays are the nodes outside the largest side. If no side is the largest, all nodes are strays.
	Strays []string
	Repair string // how a node of the last side can join another side
	Silent string // a node that has stopped reporting during the split, or ""
	// SilentTS is when that node stopped reporting. It is nil if that is unknown.
	SilentTS *time.Time
	// Settled is false while the sides may still be the old and the new primary of a hand-over.
	Settled bool
}

// Stray returns a node of the smallest side.
func (s *Split) Stray() string { return s.Sides[len(s.Sides)-1][0] }

// Data returns the data of a wait or a warning with the code CauseSplit.
func (s *Split) Data() Document {
	const maxNamed = 5
	var sides []any
	for _, nodes := range s.Sides[:min(len(s.Sides), maxNamed)] {
		var named []any
		for _, id := range nodes[:min(len(nodes), maxNamed)] {
			named = append(named, id)
		}
		sides = append(sides, map[string]any{"nodes": named, "count": int64(len(nodes))})
	}
	data := Document{"shard": s.Shard, "sides": sides, "stray": s.Stray(), "tie": slices.Contains(s.Strays, s.Sides[0][0]), "repair": s.Repair,
		"silent": s.Silent}
	KeyUnsettled.Set(data, !s.Settled)
	if s.SilentTS != nil {
		data["silent_ts"] = s.SilentTS.Format(time.RFC3339)
	}
	return data
}

// SplitWarnings returns a warning for each of the first ten splits that cannot be a hand-over.
func SplitWarnings(splits []Split) (warnings []Error) {
	const maxWarnings = 10
	for _, split := range splits {
		if split.Settled && len(warnings) < maxWarnings {
			warnings = append(warnings, Error{Code: CauseSplit, Data: split.Data()})
		}
	}
	return warnings
}

// IsSplit reports whether the wait is for a split that a person has to repair. The receiver may be nil.
func (w *Wait) IsSplit() bool {
	return w.Cause() == CauseSplit && !KeyUnsettled.Get(w.Data)
}

// SplitsAmong returns the split shards among the nodes of one cluster.
func SplitsAmong(nodes []Node) []Split {
	sides := map[string]*Side{}
	for i := range nodes {
		if side := nodes[i].Side(); side != nil {
			sides[nodes[i].NodeID] = side
		}
	}
	return FindSplits(sides)
}

// AwaitedStrays returns the stray nodes whose repair the run will wait for. The harm of restarting such a node does not refuse the
// run's start, because a refusal would advise an override instead of the repair. The harm is checked again before the node's stop.
func (r *Run) AwaitedStrays(known []Node) map[string]bool {
	if r.Hold != nil || r.Overrides(RuleSplit) {
		return nil
	}
	return Strays(known)
}

// Strays returns the stray nodes of all splits among the nodes of one cluster.
func Strays(known []Node) map[string]bool {
	strays := map[string]bool{}
	for _, split := range SplitsAmong(known) {
		for _, id := range split.Strays {
			strays[id] = true
		}
	}
	return strays
}

// FindSplits returns the split shards, sorted by ID. The argument maps node IDs to the results of Node.Side that are not nil.
func FindSplits(sides map[string]*Side) (splits []Split) {
	if len(sides) < 2 {
		return nil
	}
	type origin struct{ shard, value string }
	firstID, contested := map[origin]string{}, map[origin]bool{}
	for _, side := range sides {
		for _, value := range side.Origins {
			if id, seen := firstID[origin{side.Shard, value}]; !seen {
				firstID[origin{side.Shard, value}] = side.ID
			} else if id != side.ID {
				contested[origin{side.Shard, value}] = true
			}
		}
	}
	if len(contested) == 0 {
		return nil
	}
	rivals := map[string][]string{}
	for node, side := range sides {
		if slices.ContainsFunc(side.Origins, func(value string) bool { return contested[origin{side.Shard, value}] }) {
			rivals[side.Shard] = append(rivals[side.Shard], node)
		}
	}
	for shard, nodes := range rivals {
		splits = append(splits, newSplit(shard, nodes, sides))
	}
	slices.SortFunc(splits, func(a, b Split) int { return strings.Compare(a.Shard, b.Shard) })
	return splits
}

// newSplit groups nodes by their sides. The nodes must have at least two different sides.
func newSplit(shard string, nodes []string, sides map[string]*Side) Split {
	slices.SortFunc(nodes, CompareIDs)
	byID, settled := map[string][]string{}, map[string]bool{}
	var silent string
	var silentTS *time.Time
	for _, node := range nodes {
		if sides[node].Remembered {
			silent, silentTS = node, sides[node].SilentTS
		}
		id := sides[node].ID
		byID[id] = append(byID[id], node)
		if sides[node].Settled {
			settled[id] = true
		}
	}
	size := func(nodes []string) int { return sides[nodes[0]].Size }
	sorted := slices.SortedFunc(maps.Values(byID), func(a, b []string) int { return cmp.Or(cmp.Compare(size(b), size(a)), CompareIDs(a[0], b[0])) })
	if size(sorted[0]) > size(sorted[1]) {
		nodes = slices.Concat(sorted[1:]...)
	}
	return Split{Shard: shard, Sides: sorted, Strays: nodes, Repair: sides[sorted[len(sorted)-1][0]].Repair, Silent: silent, SilentTS: silentTS,
		Settled: len(settled) > 1}
}
