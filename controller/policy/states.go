package policy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// told is what one event tells of nodes: their state and, of those that have entered a batch, which one.
type told struct {
	state      record.NodeState
	stage      string // empty: they have entered none
	pass       record.PassKind
	passNumber int
	group      string
	batch      int
}

// reportStates adds the events about nodes that have entered a batch, or whose state has changed without an event of their own: one for
// all of which the same is to be told. So whoever follows the events knows the state of each node without reading its record.
func (p *Engine) reportStates() {
	var nodes map[told][]string
	for _, n := range p.pending.nodes {
		if n.rec.State == n.told && !n.entered {
			continue
		}
		what := told{state: n.rec.State}
		if e := n.rec.LastBatch(); n.entered && e != nil {
			what = told{n.rec.State, e.Name, e.Pass, e.PassNumber, e.Group, e.Batch}
		}
		if nodes == nil {
			nodes = map[told][]string{}
		}
		nodes[what] = append(nodes[what], n.rec.Node)
		n.told, n.entered = n.rec.State, false
	}
	for _, what := range slices.SortedFunc(maps.Keys(nodes), told.compare) {
		names := nodes[what]
		slices.SortFunc(names, record.CompareIDs)
		for some := range slices.Chunk(names, record.MaxEventNodes) {
			p.event(record.EventNodesState, "", what.stage, "", what.data(some))
		}
	}
}

func (t told) compare(other told) int {
	return cmp.Or(cmp.Compare(t.state, other.state), cmp.Compare(t.stage, other.stage), cmp.Compare(t.pass, other.pass),
		cmp.Compare(t.passNumber, other.passNumber), record.CompareIDs(t.group, other.group), cmp.Compare(t.group, other.group), cmp.Compare(t.batch, other.batch))
}

func (t told) data(names []string) record.Document {
	nodes := make([]any, len(names))
	for i, name := range names {
		nodes[i] = name
	}
	data := record.Document{"state": string(t.state), "nodes": nodes}
	if t.stage == "" {
		return data
	}
	data["batch"] = int64(t.batch)
	if t.group != "" {
		data["group"] = t.group
	}
	if t.pass != record.PassMain {
		data["pass"], data["pass_number"] = string(t.pass), int64(t.passNumber)
	}
	return data
}
