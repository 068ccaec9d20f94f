package record

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// ControlPlane stands for the control plane among the clusters of a machine. No cluster can have this name.
const ControlPlane = "control plane"

// ControlPlaneKey stands for the control plane among the neighbours of a node.
var ControlPlaneKey = NodeKey{Cluster: ControlPlane}

// MaxNeighbours is how many other nodes a machine may have.
const MaxNeighbours = 63

// Neighbour is another node on the same machine, as one agent reports it. The claim counts only if that node names this one too.
type Neighbour struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Actions are the built-in actions of the reporting node that may stop or change this neighbour. A reboot always does, and is not listed.
	Actions []string `json:"actions,omitempty"`
}

// Key names the neighbour.
func (n Neighbour) Key() NodeKey { return NodeKey{Cluster: n.Cluster, Node: n.Node} }

func (n *Neighbour) urgency() string { return fmt.Sprint(*n) }

func storableNeighbour(n Neighbour) Neighbour {
	return Neighbour{storableID(n.Cluster), storableID(n.Node), storableList(n.Actions, maxCaveats, storableID)}
}

// Path returns CLUSTER/NODE, or only the name of the control plane.
func (k NodeKey) Path() string { return strings.TrimSuffix(k.Cluster+"/"+k.Node, "/") }

// Neighbours returns the nodes that this node names as its neighbours.
func (n *Node) Neighbours() []Neighbour {
	if n.Upkeep == nil {
		return nil
	}
	return n.Upkeep.Neighbours
}

// Names reports whether this node names another as its neighbour.
func (n *Node) Names(other NodeKey) bool {
	return slices.ContainsFunc(n.Neighbours(), func(named Neighbour) bool { return named.Key() == other })
}

// SharesMachine reports whether the node has neighbours, or runs beside a part of the control plane.
func (n *Node) SharesMachine() bool {
	return n.Upkeep != nil && (len(n.Upkeep.Neighbours) > 0 || n.Upkeep.ControlPlane)
}

// HostName returns the name of the node's machine, or else that of the node.
func (n *Node) HostName() string {
	if name, _, _ := strings.Cut(n.Machine, " "); name != "" {
		return name
	}
	return n.NodeID
}

// TurnPhase says how far a run has got with the neighbours of a node.
type TurnPhase string

// The phases of a MachineTurn. It has none before its holds are asked for, and none after they have ended.
const (
	TurnReserving   TurnPhase = "reserving"   // The holds lock their nodes, and do nothing else.
	TurnPreparing   TurnPhase = "preparing"   // The holds hand over and leave, one after the other.
	TurnGranting    TurnPhase = "granting"    // All nodes may stop, and the holds are being granted.
	TurnActing      TurnPhase = "acting"      // The step that affects the neighbours has begun.
	TurnReturning   TurnPhase = "returning"   // That step is over, and the holds are released.
	TurnWithdrawing TurnPhase = "withdrawing" // The run has given that step up, and the holds end.
)

// MachineTurn is a run's work with the neighbours of one node. Treat it as immutable: to change it, replace it with a copy.
type MachineTurn struct {
	Machine string `json:"machine"`
	// Clusters lists the clusters of the machine while the run has the turn over them. No other run holds nodes in them meanwhile.
	Clusters []string  `json:"clusters,omitempty"`
	Phase    TurnPhase `json:"phase,omitempty"`
	// Since is when the holds were asked for, or when the step was over.
	Since time.Time `json:"since"`
	// Step and Action are those that affect the neighbours. Reboots is true if they end with the machine's boot.
	Step    string `json:"step,omitempty"`
	Action  string `json:"action,omitempty"`
	Reboots bool   `json:"reboots,omitempty"`
	// Holds stay after they have ended, as the record of what else has stopped. The first Preparing of them may hand over and leave.
	Holds     []LinkedHold `json:"holds,omitempty"`
	Preparing int          `json:"preparing,omitempty"`
	// Terms are those of the holds.
	Terms HoldTerms `json:"terms"`
	// Round grows whenever grants are taken back, so that no report of an earlier grant counts.
	Round int `json:"round,omitempty"`
	// Acted is true once the step has begun.
	Acted bool `json:"acted,omitempty"`
}

// LinkedHold is the hold of one neighbour. The control plane has one too, without a node and without a run.
type LinkedHold struct {
	RunID   string `json:"run_id"`
	Cluster string `json:"cluster"`
	Node    string `json:"node,omitempty"`
	// WasHealthy is true if the neighbour was HEALTHY when it was reserved. The run then waits until it is healthy again.
	WasHealthy bool `json:"was_healthy,omitempty"`
	HandedOver bool `json:"handed_over,omitempty"`
	// Replicas is how many replicore processes served when the control plane was reserved.
	Replicas int `json:"replicas,omitempty"`
}

// Key names the neighbour.
func (h LinkedHold) Key() NodeKey { return NodeKey{Cluster: h.Cluster, Node: h.Node} }

// Paths names the neighbours of the turn.
func (t *MachineTurn) Paths() (paths []string) {
	for _, h := range t.Holds {
		paths = append(paths, h.Key().Path())
	}
	return paths
}

// Is reports whether the turn is in one of the phases. The receiver may be nil.
func (t *MachineTurn) Is(phases ...TurnPhase) bool {
	return t != nil && slices.Contains(phases, t.Phase)
}

// Owned reports whether the run has the turn. The receiver may be nil.
func (t *MachineTurn) Owned() bool { return t != nil && len(t.Clusters) > 0 }

// Open reports whether the run has yet to see the end of the holds. The receiver may be nil.
func (t *MachineTurn) Open() bool { return t != nil && t.Phase != "" }

// Prepares reports whether the holds are open, and their step is still to come. The receiver may be nil.
func (t *MachineTurn) Prepares() bool { return t.Is(TurnReserving, TurnPreparing, TurnGranting) }

// LinkedHoldID derives the run ID of a linked hold. It is a UUIDv7, so that it sorts by time like the IDs of other runs.
func LinkedHoldID(run string, rev int64, neighbour NodeKey, now time.Time) string {
	id := uuid.NewSHA1(actionSpace, fmt.Appendf(nil, "%s %d %s", run, rev, neighbour.Path()))
	copy(id[:6], binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli()))[2:])
	id[6] = id[6]&0x0f | 0x70
	return id.String()
}

// HoldLink says for which run a hold keeps a neighbour. Treat it as immutable.
type HoldLink struct {
	RunID    string `json:"run_id"`
	Cluster  string `json:"cluster"`
	Node     string `json:"node"`
	Machine  string `json:"machine"`
	Playbook string `json:"playbook"`
	Campaign string `json:"campaign,omitempty"` // the run ID of that run's campaign
	// With lists the other nodes of the hold's cluster that stop together with its own.
	With []string `json:"with,omitempty"`
	// Prepares is true once the hold may take its first step. Cleared is true while nothing but its run keeps it from being granted.
	Prepares bool `json:"prepares,omitempty"`
	Cleared  bool `json:"cleared,omitempty"`
}

// IsLinked reports whether a run holds the node for work on its machine. The receiver may be nil.
func (h *Hold) IsLinked() bool { return h != nil && h.Link != nil }

// RebootedIn reports whether the node's machine has rebooted during a hold for a run of the given campaign and playbook. The receiver may
// be nil.
func (h *Hold) RebootedIn(campaign, playbook string) bool {
	return h.IsLinked() && h.Link.Campaign == campaign && h.Link.Playbook == playbook && h.Is(HoldReleased) && h.BootID != "" && h.ReleasedBy == ""
}

// KeyOfNeighbours is set in a run's copy of its playbook if the run needs or is a linked hold. No playbook may have this key, so a leader
// that knows nothing of linked holds declines the run.
const KeyOfNeighbours = "neighbours"
