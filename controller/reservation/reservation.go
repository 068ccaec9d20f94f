// Package reservation declares how a run asks its cluster for the nodes of a batch, and what the cluster answers. The engine
// (controller/policy) makes requests, and controller/cluster answers them.
package reservation

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Request asks the cluster to lock the nodes of a batch. If Limit or Admit do not allow all nodes, the cluster locks only the first few.
type Request struct {
	Nodes []string // in the order that the batch prefers
	Limit *Limit   // nil if there is no max_unavailable
	// Admit returns how many nodes from the start of the list the cluster can spare, in addition to the locked nodes. A nil Admit admits all.
	// Admit reads the engine's state, so call it before the engine's next Apply. It never calls back into the cluster.
	Admit func(nodes []string, locked map[string]Holder) int
	// Idle is true if the batch takes no node out of service. Admit does not count the nodes of such a batch as locked.
	Idle bool
	// Yields is true if waiting holds may go before this batch.
	Yields bool
	// Unbroken is true if the batch needs maintenance mode, or belongs to stages that run together. Such a batch never overlaps with a hold.
	Unbroken bool
	// Turn is set if the batch has one node, and will hold that node's neighbours. It gets the lock and the turn, or neither.
	Turn *Turn
}

// Turn is the right to hold nodes in all clusters of a machine. A cluster belongs to one turn at a time, so the runs that wait for holds
// never wait for each other.
type Turn struct {
	Machine  string
	Clusters []string
	// Affected lists the neighbours that the batch will hold. The windows and freezes of their clusters have to be open.
	Affected []record.NodeKey
}

// TurnHolder is a run that has the turn over a cluster, or has asked for it earlier.
type TurnHolder struct{ RunID, Machine, Cluster string }

// Closed is a neighbour whose cluster allows no hold now.
type Closed struct {
	Neighbour record.NodeKey
	Wait      *record.Wait // for a window or a freeze
}

// TurnRetry is how often a run that waits for a turn repeats its request. It loses its place if it stops doing so.
const TurnRetry = 5 * time.Second

// Limit is how many nodes of a cluster may be out at the same time. A node is out if it is not HEALTHY, or if a run has locked it.
type Limit struct {
	Most  int
	Known map[string]*record.Node // the facts of all known nodes, from one status check
}

// Exceeded returns the nodes that are out if there are more than the limit allows, and otherwise nil. The locked nodes come last. A
// HEALTHY node also counts as out if steady() returns false for it.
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

// Answer lists the nodes that are now locked, or gives one reason for a refusal. After a refusal, the cluster tells the run when to retry.
type Answer struct {
	Locked []string
	// Holders are the other runs that have locked some of the nodes, or asked for them earlier.
	Holders map[string]Holder
	// Out are the nodes that use up the Limit.
	Out []Out
	// Outdated is true if Out is based on stale facts, so that the request may fit the Limit after a new status check.
	Outdated bool
	// Beside is set if Admit refused every node. It lists the nodes that were locked at that time.
	Beside map[string]Holder
	// Turn or Closed is set if the request's turn is refused. The run repeats such a request by itself, within TurnRetry.
	Turn   *TurnHolder
	Closed *Closed
}

// Holder is a run that has locked a node, or asked for it earlier.
type Holder struct {
	RunID string
	// Unsettled is true if the run is done with the node, but one of its actions may still be running on the node.
	Unsettled bool
	// Ahead is true if this run has priority over the requesting run. Either it began while the requesting run waited for a window or
	// a freeze, or one of the two runs is a hold.
	Ahead bool
	// Needs says why the run waits for a person, or is empty. See record.Run.HeldUpBy.
	Needs record.WaitReason
	// Hold is set if the run is a hold, and is either ahead or passed to Admit.
	Hold *record.Hold
}

// Out is a node that counts against a Limit. Holder is empty if no run has locked it.
type Out struct {
	Node   string
	Status record.Status
	Holder Holder
}
