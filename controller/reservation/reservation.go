// Package reservation declares how a run asks its cluster for the nodes of a batch, and what the cluster answers. The engine
// (controller/policy) makes requests, and controller/cluster answers them.
package reservation

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Request asks to lock the nodes of a batch. Limit and Admit may reduce it to the first few of them.
type Request struct {
	Nodes []string // in the order that the batch prefers
	Limit *Limit   // nil: none
	// Admit returns how many of the nodes, from the first, the cluster can spare beside those that are locked; nil admits all.
	// It reads the engine, so call it before the engine's next Apply. It does not call back.
	Admit func(nodes []string, locked map[string]Holder) int
	// Idle is true if the batch takes no node out of service. Its nodes then do not count for Admit.
	Idle bool
	// Yields is true if holds that have waited may go first.
	Yields bool
	// Unbroken is true if the batch needs maintenance, or is of stages that run together. These and holds exclude each other.
	Unbroken bool
}

// Limit is how many nodes of a cluster may be out at the same time. A node is out if it is not HEALTHY, or if a run has locked it.
type Limit struct {
	Most  int
	Known map[string]*record.Node // one observation of all known nodes
}

// Exceeded returns the nodes that are out beside the locked ones, and then these, if together they are more than the limit.
// A HEALTHY node is out too if it is not steady.
func (l *Limit) Exceeded(locked map[string]Holder, steady func(node string) bool) []Out {
	var down, taken []Out
	for id, seen := range l.Known {
		if holder, held := locked[id]; held {
			taken = append(taken, Out{id, seen.Status, holder})
		} else if seen.Status != record.StatusHealthy || !steady(id) {
			down = append(down, Out{Node: id, Status: seen.Status})
		}
	}
	if len(down)+len(taken) <= l.Most {
		return nil
	}
	byID := func(a, b Out) int { return record.CompareIDs(a.Node, b.Node) }
	slices.SortFunc(down, byID)
	slices.SortFunc(taken, byID)
	return append(down, taken...)
}

// Answer has the nodes that are now locked, or one reason why none is. After a refusal, the cluster tells the run when to try again.
type Answer struct {
	Locked []string
	// Holders are the other runs that have locked some of the nodes, or asked for them earlier.
	Holders map[string]Holder
	// Out are the nodes that use up the Limit.
	Out []Out
	// Outdated is true, with Out, if a newer observation may be within the Limit.
	Outdated bool
	// Beside are the locked nodes beside which Admit admitted none. It is nil if Admit is not the reason.
	Beside map[string]Holder
}

// Holder is a run that has locked a node, or asked for it earlier.
type Holder struct {
	RunID string
	// Unsettled is true if the run is done with the node, but one of its actions may still be running there.
	Unsettled bool
	// Ahead is true if the run goes first: it began while the one that asks waited for the calendar, or one of the two is a hold.
	Ahead bool
	// Hold is set if the run that is ahead is a hold.
	Hold *record.Hold
}

// Out is a node that counts against a Limit. Holder is empty if no run has locked it.
type Out struct {
	Node   string
	Status record.Status
	Holder Holder
}
