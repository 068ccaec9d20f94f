package record

import (
	"slices"
	"strings"
	"time"
)

// Status is how a node is, as its agent says.
type Status string

// The statuses of a node.
const (
	StatusHealthy      Status = "HEALTHY"
	StatusUnhealthy    Status = "UNHEALTHY"
	StatusUnavailable  Status = "UNAVAILABLE"
	StatusJoining      Status = "JOINING"
	StatusLeaving      Status = "LEAVING"
	StatusNotInCluster Status = "NOT_IN_CLUSTER"
	StatusUnknown      Status = "UNKNOWN"
	StatusUnreachable  Status = "UNREACHABLE" // it does not answer, or has no key
)

// Effect is what an action does to the service of its node.
type Effect string

// The effects that an agent's file can declare. The empty effect says that it declares none.
const (
	EffectNone    Effect = "none"    // the node stays in service
	EffectRestart Effect = "restart" // the datastore stops, and starts again
	EffectReboot  Effect = "reboot"  // the machine does
	EffectStop    Effect = "stop"    // the datastore stops, and stays down
)

// Valid reports whether the effect is one that can be declared.
func (e Effect) Valid() bool {
	return e == EffectNone || e == EffectRestart || e == EffectReboot || e == EffectStop
}

// TakesOut reports whether the effect takes a node out of service.
func (e Effect) TakesOut() bool { return e == EffectRestart || e == EffectReboot || e == EffectStop }

// RolePrimary is the role of the copy that takes the writes.
const RolePrimary = "PRIMARY"

// Shard is one shard that a node holds.
type Shard struct {
	ID   string `json:"id"`
	Role string `json:"role,omitempty"`
	Lag  *Lag   `json:"lag,omitempty"`
	// MinHealthyCopies is how many healthy copies the shard needs, as the probe says; 0: the probe does not say.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
}

// withoutCopy are the roles that take part in a shard without holding its data.
var withoutCopy = []string{"ARBITER", "LEARNER", "OBSERVER", "WITNESS"}

// IsCopy reports whether the node holds the data of the shard.
func (s Shard) IsCopy() bool { return !slices.Contains(withoutCopy, s.Role) }

// Lag is how far a shard is behind its primary.
type Lag struct {
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

// Node is a node that was once seen: what its key and its agent last reported. It stays until it is forgotten.
type Node struct {
	NodeID       string   `json:"node_id"`
	ClusterID    string   `json:"cluster_id"`
	AgentURL     string   `json:"agent_url"`
	JournalID    string   `json:"journal_id,omitempty"`
	Attributes   Document `json:"attributes,omitempty"`
	StoreID      string   `json:"store_id,omitempty"`
	StoreVersion string   `json:"store_version,omitempty"`
	Status       Status   `json:"status"`
	StatusReason string   `json:"status_reason,omitempty"` // why it is not HEALTHY, or what is wrong with how it was reported
	Role         string   `json:"role,omitempty"`          // PRIMARY, SECONDARY, RECOVERING or the agent's own; "" when unknown
	Shards       []Shard  `json:"shards,omitzero"`         // nil when unknown
	ProbeTimeout string   `json:"probe_timeout,omitempty"` // how long the agent's probe may take, such as 30s
	Kinds        []string `json:"kinds,omitempty"`         // of the actions that its agent knows; nil when unknown
	// Effects has the kinds of actions whose effect the agent declares.
	Effects map[string]Effect `json:"effects,omitempty"`
	// UnsafeToStop is why the node must not be stopped now, as its probe says; "" if the probe does not object.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs, as a probe without shards says or last said; 0: it does not say.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true while the last two probes have timed out. Status is UNKNOWN then, and the node counts as down.
	Hangs bool `json:"hangs,omitempty"`
	// Upkeep is nil if the agent does not report it.
	Upkeep *Upkeep `json:"upkeep,omitempty"`
	// Certificate is that of its agent, as last reported; nil if it has none, or does not report it.
	Certificate *Certificate `json:"certificate,omitempty"`
	// LastRole is the role that the node had when that was last known, while Role is not known.
	LastRole string `json:"last_role,omitempty"`
	// LastShards is what the node held when that was last known, while Shards is not known.
	LastShards   []Shard    `json:"last_shards,omitzero"`
	StartID      string     `json:"start_id,omitempty"`      // changes with each start of the datastore; "" when the probe does not report it
	BootID       string     `json:"boot_id,omitempty"`       // changes with each boot of the machine; "" when the agent does not report it
	NoProbe      bool       `json:"no_probe,omitempty"`      // the agent has no probe: HEALTHY says only that the agent answers
	NoLease      bool       `json:"no_lease,omitempty"`      // the node's key in etcd has no lease: the node stays present when its agent ends
	NeverHealthy bool       `json:"never_healthy,omitempty"` // neither the control plane nor its agent has ever seen the node HEALTHY
	AgentVersion string     `json:"agent_version,omitempty"`
	StartTS      *time.Time `json:"start_ts,omitempty"`    // of the agent
	ObservedTS   *time.Time `json:"observed_ts,omitempty"` // of the facts
	// Present is true while the node has a live key; GoneTS is since when it has none.
	Present bool       `json:"present"`
	GoneTS  *time.Time `json:"gone_ts,omitempty"`
	// Disabled is true while an operator keeps the node out: see DisabledNode.
	Disabled bool `json:"disabled,omitempty"`
	// MachineID identifies the machine and the agent's journal on it, and Machine has its name and addresses; "" if they are not known.
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"`
	// Refused are agents that are not registered as this node because another one is, such as that of a cloned machine.
	Refused []RefusedAgent `json:"refused,omitempty"`
	// Replica is the name of the replica to which an agent without a port is connected. It is not stored: only the answer about one node has it.
	Replica string `json:"replica,omitempty"`
	// RenamedTo is the present node that has the machine and the journal of this one, which is gone. It is not stored either.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Hold is the hold that has the node: it is granted, or released and not over. Only the API adds it.
	Hold *Hold `json:"hold,omitempty"`
}

// noPort is wire.NoPort, which this package may not import.
const noPort = "http://dials-out.invalid"

// AgentAddress returns an agent_url for people: "" if the agent has no port. Such an agent dials out, and its URL leads nowhere.
func AgentAddress(url string) string {
	if url == noPort {
		return ""
	}
	return url
}

// RefusedAgent is an agent that wants to be a node for which another agent is registered.
type RefusedAgent struct {
	ID        string `json:"id"` // of the refusal
	AgentURL  string `json:"agent_url,omitempty"`
	JournalID string `json:"journal_id,omitempty"`
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"`
}

// HoldsCopy reports whether the node holds a copy of a shard or of the whole cluster, or held one when that was last known.
// Only a person may forget such a node: its copies count as missing until then.
func (n *Node) HoldsCopy() bool {
	return n.MinHealthyCopies > 0 || slices.ContainsFunc(n.Shards, Shard.IsCopy) || slices.ContainsFunc(n.LastShards, Shard.IsCopy)
}

// MachineKey is the same for all nodes on one machine, and "" if that is not known. Containers share the boot id of their host, but not its name.
func (n *Node) MachineKey() string {
	name, _, _ := strings.Cut(n.Machine, " ")
	if n.BootID == "" || name == "" {
		return ""
	}
	return n.BootID + " " + name
}

// Key names the node across clusters.
func (n *Node) Key() NodeKey { return NodeKey{Cluster: n.ClusterID, Node: n.NodeID} }

// NodeKey names a node across clusters.
type NodeKey struct{ Cluster, Node string }
