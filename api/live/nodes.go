package live

import (
	"crypto/sha256"
	"encoding/base64"
	"io"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Grid names the nodes of a run, in the natural order of their ids. The same nodes have the same revision, on every replica.
type Grid struct {
	Revision string   `json:"revision"`
	Nodes    []string `json:"nodes"`
}

func newGrid(names []string) *Grid { return &Grid{Revision: Revision(names), Nodes: names} }

// Revision returns the revision of the grid with these names, which are in its order.
func Revision(names []string) string {
	sum := sha256.New()
	for _, name := range names {
		_, _ = io.WriteString(sum, name+"\n")
	}
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:12])
}

// State is what a byte of the states stands for: the place of one in States.
type State struct {
	State  record.NodeState `json:"state"`
	Final  bool             `json:"final" doc:"The node is done with the run, unless that is retried."`
	Unwell bool             `json:"unwell" doc:"A person has to look at the node: it failed, nobody knows how it is, or the run left it halfway."`
}

// States are all states, in the order of record.NodeStates, which is only added to.
var States = func() (states []State) {
	for _, state := range record.NodeStates {
		states = append(states, State{State: state, Final: state.Final(), Unwell: slices.Contains(record.UnwellStates, state)})
	}
	return states
}()

// Unknown stands for a state that this replica does not know: the leader may be of a later version.
const Unknown = 255

func byteOf(state record.NodeState) byte {
	if at := slices.Index(record.NodeStates, state); at >= 0 {
		return byte(at)
	}
	return Unknown
}

// Batch is a batch of a run.
type Batch struct {
	Stage      string          `json:"stage"`
	Pass       record.PassKind `json:"pass"`
	PassNumber int             `json:"pass_number"`
	Group      string          `json:"group,omitempty"`
	Batch      int             `json:"batch"`
}

// noBatch is of a node that no batch has taken yet.
const noBatch = -1

// node is how one node is.
type node struct {
	state byte
	batch int // the last one: its place among the batches, or noBatch
}

// nodes are the nodes of a run by the events so far.
type nodes struct {
	grid    *Grid
	all     []node          // in the order of grid
	changed []int           // places in all, since the last take; one may be there twice
	added   map[string]node // that are not in the grid yet
	batches []Batch         // only added to
	places  map[Batch]int   // of batches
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

// apply takes in what an event tells.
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

// batchOf is the batch that an event is about.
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

// set takes in how a node is now. One that has entered no other batch stays in its last one.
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

// take returns the places of the nodes that may have changed since it was last called; renewed: the grid is another one.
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
	next := 0 // of those before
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
