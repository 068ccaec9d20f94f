package live

import (
	"crypto/sha256"
	"encoding/base64"
	"io"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Grid lists the nodes of a run in the natural order of their IDs. Revision depends only on the list, so it is the same on every
// replica.
type Grid struct {
	Revision string   `json:"revision"`
	Nodes    []string `json:"nodes"`
}

func newGrid(names []string) *Grid { return &Grid{Revision: Revision(names), Nodes: names} }

// Revision returns the revision of a grid. The names must be in the grid's order.
func Revision(names []string) string {
	sum := sha256.New()
	for _, name := range names {
		_, _ = io.WriteString(sum, name+"\n")
	}
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:12])
}

// State describes a node state. A stream encodes each node's state as one byte, which is an index into States.
type State struct {
	State  record.NodeState `json:"state"`
	Final  bool             `json:"final" doc:"The run has finished with the node, unless the run is retried."`
	Unwell bool             `json:"unwell" doc:"The node needs an operator, because it failed, its state is unknown, or the run left it halfway."`
}

// States lists all node states in the order of record.NodeStates, which is append-only.
var States = func() (states []State) {
	for _, state := range record.NodeStates {
		states = append(states, State{State: state, Final: state.Final(), Unwell: slices.Contains(record.UnwellStates, state)})
	}
	return states
}()

// Unknown is the byte for a state that this replica does not know, which can happen if the leader runs a newer version.
const Unknown = 255

func byteOf(state record.NodeState) byte {
	if at := slices.Index(record.NodeStates, state); at >= 0 {
		return byte(at)
	}
	return Unknown
}

// Batch identifies a batch of a run.
type Batch struct {
	Stage      string          `json:"stage"`
	Pass       record.PassKind `json:"pass"`
	PassNumber int             `json:"pass_number"`
	Group      string          `json:"group,omitempty"`
	Batch      int             `json:"batch"`
}

// noBatch is the batch index of a node that has not been in a batch yet.
const noBatch = -1

// node holds the current state and batch of one node.
type node struct {
	state byte
	batch int // the index of the node's last batch in nodes.batches, or noBatch
}

// nodes holds the states of a run's nodes after the events applied so far.
type nodes struct {
	grid    *Grid
	all     []node          // in the order of the grid
	changed []int           // the indexes (into n.all) of the nodes that changed since the last call of take(); may contain duplicates
	added   map[string]node // nodes that are not in the grid yet
	batches []Batch         // append-only
	places  map[Batch]int   // maps each batch to its index in n.batches
}

func newNodes(heads []record.RunNode) *nodes {
	n := &nodes{added: make(map[string]node, len(heads)), places: map[Batch]int{}}
	for i := range heads {
		one := node{byteOf(heads[i].State), noBatch}
		if e := heads[i].LastBatch(); e != nil {
			one.batch = n.place(Batch{Stage: e.Name, Pass: e.Pass, PassNumber: e.PassNumber, Group: e.Group, Batch: e.Batch})
		}
		n.added[heads[i].Node] = one
	}
	return n
}

func (n *nodes) place(batch Batch) int {
	at, known := n.places[batch]
	if !known {
		at = len(n.batches)
		n.batches, n.places[batch] = append(n.batches, batch), at
	}
	return at
}

// apply updates the nodes from an event.
func (n *nodes) apply(event *record.Event) {
	text, _ := event.Data["state"].(string)
	now := node{byteOf(record.NodeState(text)), noBatch}
	switch event.Type {
	case record.EventNodeState:
		n.set(event.Node, now)
	case record.EventNodesState:
		if event.Stage != "" {
			now.batch = n.place(batchOf(event))
		}
		names, _ := event.Data["nodes"].([]any)
		for _, item := range names {
			if name, ok := item.(string); ok {
				n.set(name, now)
			}
		}
	}
}

// batchOf returns the batch that an event refers to.
func batchOf(event *record.Event) Batch {
	batch := Batch{Stage: event.Stage, Pass: record.PassMain, PassNumber: 1}
	if pass, ok := event.Data["pass"].(string); ok {
		number, _ := event.Data["pass_number"].(int64)
		batch.Pass, batch.PassNumber = record.PassKind(pass), int(number)
	}
	batch.Group, _ = event.Data["group"].(string)
	number, _ := event.Data["batch"].(int64)
	batch.Batch = int(number)
	return batch
}

// set records the new state of a node. If now.batch is noBatch, the node keeps its previous batch.
func (n *nodes) set(name string, now node) {
	before, added := n.added[name]
	if !added && n.grid != nil {
		if at, found := slices.BinarySearchFunc(n.grid.Nodes, name, record.CompareIDs); found {
			if now.batch == noBatch {
				now.batch = n.all[at].batch
			}
			n.all[at] = now
			n.changed = append(n.changed, at)
			return
		}
	}
	if added && now.batch == noBatch {
		now.batch = before.batch
	}
	n.added[name] = now
}

// take returns the indexes of the nodes that may have changed since the last call. If nodes were added, it rebuilds the grid instead
// and returns true.
func (n *nodes) take() (changes []int, renewed bool) {
	changes = n.changed
	n.changed = nil
	if n.grid != nil && len(n.added) == 0 {
		slices.Sort(changes)
		return slices.Compact(changes), false
	}
	var before []string
	if n.grid != nil {
		before = n.grid.Nodes
	}
	names := slices.AppendSeq(slices.Clone(before), maps.Keys(n.added))
	slices.SortFunc(names, record.CompareIDs)
	all := make([]node, len(names))
	next := 0 // index into the old grid
	for i, name := range names {
		one, added := n.added[name]
		if !added {
			one = n.all[next]
			next++
		}
		all[i] = one
	}
	n.grid, n.all = newGrid(names), all
	clear(n.added)
	return nil, true
}
