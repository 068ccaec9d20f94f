package record

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// ReconnectTime is how long agents may need to register again after the control plane has restarted.
const ReconnectTime = 20 * time.Second

// Status is the health of a node, as reported by its agent.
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
	StatusUnreachable  Status = "UNREACHABLE" // the agent does not answer, or has no key in etcd
)

// ServerSilent reports whether a status means that the datastore does not report its state.
func (s Status) ServerSilent() bool {
	return s == StatusUnavailable || s == StatusUnknown || s == StatusUnreachable || s == ""
}

// AgentSilent reports whether the node's agent says nothing about its server: it is unreachable, or has yet to make a status check.
func (n *Node) AgentSilent() bool {
	return n.Status == StatusUnreachable || n.Status == StatusUnknown && len(n.StatusReasons()) == 0
}

// ReasonKind returns the kind of the reasons for this status.
func (s Status) ReasonKind() ReasonKind {
	if s == StatusUnknown || s == StatusUnreachable {
		return ReasonNotChecked
	}
	return ReasonUnhealthy
}

// Because returns a reason for this status. Its cause is free text, such as an error, so only equal texts count as the same cause.
func (s Status) Because(key ReasonKey, cause string) NodeReason {
	return NodeReason{Kind: s.ReasonKind(), Key: key, Subject: SubjectOf(cause), Cause: cause}
}

// LogReports begins a status reason, or the message of CodeServerDown, if the agent has found a known cause in the server's log. The
// cause follows, up to the first semicolon.
const LogReports = "its log reports "

// Effect says how an action affects the availability of its node.
type Effect string

// The effects that an agent's config file can declare for an action. An empty Effect means that the file does not declare one.
const (
	EffectNone    Effect = "none"    // the node stays in service
	EffectRestart Effect = "restart" // the datastore stops, and starts again
	EffectReboot  Effect = "reboot"  // the machine reboots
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
	// MinHealthyCopies is how many healthy copies the shard needs, or 0 if the probe does not report it.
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

// farBehind maps each unit of replication lag to the threshold at which the lag is highlighted. Other units, such as messages, use
// farBehindCount.
var farBehind = map[string]float64{"seconds": 10, "milliseconds": 10_000, "bytes": 16 << 20}

const farBehindCount = 1000

// IsFar reports whether a copy is far behind its primary. The result is for display only, and affects no run. The receiver may be nil.
func (l *Lag) IsFar() bool { return l != nil && l.Value >= cmp.Or(farBehind[l.Unit], farBehindCount) }

// MaxLagAge is how long an agent may leave an outdated lag in its node's key. Code that needs a current lag asks the agent.
const MaxLagAge = 10 * time.Minute

// Node holds the last known state of a node, from its etcd key and its agent. The record stays until the node is forgotten.
type Node struct {
	NodeID       string   `json:"node_id"`
	ClusterID    string   `json:"cluster_id"`
	AgentURL     string   `json:"agent_url"`
	JournalID    string   `json:"journal_id,omitempty"`
	Attributes   Document `json:"attributes,omitempty"`
	StoreID      string   `json:"store_id,omitempty"`
	StoreVersion string   `json:"store_version,omitempty"`
	Status       Status   `json:"status"`
	StatusReason string   `json:"status_reason,omitempty"` // why the node is not HEALTHY, or why its report is invalid
	Role         string   `json:"role,omitempty"`          // PRIMARY, SECONDARY, RECOVERING or the agent's own; "" when unknown
	Shards       []Shard  `json:"shards,omitzero"`         // nil when unknown
	ProbeTimeout string   `json:"probe_timeout,omitempty"` // how long the agent's probe may take, such as 30s
	Kinds        []string `json:"kinds,omitempty"`         // the action kinds that the agent supports; nil when unknown
	// Reasons has the values from which StatusReason, UnsafeToStop and the messages in Upkeep are made. Read them with AllReasons or its
	// siblings, because a third-party agent or a stored record may have only the sentences.
	Reasons []NodeReason `json:"reasons,omitempty"`
	// Effects maps action kinds to the effects that the agent declares for them.
	Effects map[string]Effect `json:"effects,omitempty"`
	// UnsafeToStop is the probe's reason why the node must not be stopped now. It is empty if the probe reports no such reason.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs, as last reported by a probe without shards. It is 0 if the
	// probe does not report it.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true while the last two probes have timed out. Status is UNKNOWN then, and the node counts as down.
	Hangs bool `json:"hangs,omitempty"`
	// Upkeep is nil if the agent does not report it.
	Upkeep *Upkeep `json:"upkeep,omitempty"`
	// Certificate is the agent's certificate as last reported. It is nil if the agent has none or does not report it.
	Certificate *Certificate `json:"certificate,omitempty"`
	// SplitSide is the side that the node last reported while its shard was split. It counts while the node's state is unknown.
	// It is Settled only after another side has reported during the split too.
	SplitSide *Side `json:"split_side,omitempty"`
	// LastRole is the last known role. It is set while Role is unknown.
	LastRole string `json:"last_role,omitempty"`
	// LastVersion is the last known version of the datastore. It is set while StoreVersion is unknown.
	LastVersion string `json:"last_version,omitempty"`
	// LastShards lists the last known shards. It is set while Shards is unknown.
	LastShards   []Shard    `json:"last_shards,omitzero"`
	StartID      string     `json:"start_id,omitempty"`      // changes with each start of the datastore; "" when the probe does not report it
	BootID       string     `json:"boot_id,omitempty"`       // changes with each boot of the machine; "" when the agent does not report it
	NoProbe      bool       `json:"no_probe,omitempty"`      // the agent has no probe: HEALTHY says only that the agent answers
	NoLease      bool       `json:"no_lease,omitempty"`      // the node's etcd key has no lease, so the node stays present after its agent exits
	NeverHealthy bool       `json:"never_healthy,omitempty"` // neither the control plane nor its agent has ever seen the node HEALTHY
	AgentVersion string     `json:"agent_version,omitempty"`
	AgentRelease int        `json:"agent_release,omitempty"` // the number of the agent's release, or 0 if it announces none
	AgentTooOld  bool       `json:"agent_too_old,omitempty"` // the agent is more than one release older than the leader, and gets no new work
	StartTS      *time.Time `json:"start_ts,omitempty"`      // when the agent started
	ObservedTS   *time.Time `json:"observed_ts,omitempty"`   // when the facts were observed
	// KnownServers has the HOST:PORT of each replica or etcd endpoint that the agent would try after a restart. It is nil if unknown.
	KnownServers []string `json:"known_servers,omitempty"`
	// Present is true while the node has a live key in etcd. GoneTS is when the key disappeared.
	Present bool       `json:"present"`
	GoneTS  *time.Time `json:"gone_ts,omitempty"`
	// Disabled is true while the node is disabled: see DisabledNode.
	Disabled bool `json:"disabled,omitempty"`
	// MachineID identifies the machine together with the agent's journal. Machine holds the host name and addresses. Both are empty
	// if unknown.
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"`
	// Refused lists the agents that tried to register as this node while another agent was registered, as a cloned machine does.
	Refused []RefusedAgent `json:"refused,omitempty"`
	// Replica names the replica that the agent is connected to, if the agent has no port. It is not stored. The API sets it only in
	// the response for a single node.
	Replica string `json:"replica,omitempty"`
	// RenamedTo is the node's new name. It is set if this node is gone, and another node is present with the same machine and
	// journal. The field is not stored.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Restart predicts what a restart would do. It is not stored. "replictl node get" asks for it in a separate request.
	Restart *StartReport `json:"restart,omitempty"`
	// Hold is the node's current hold. The API sets it from the time the hold is granted until the hold's run ends.
	Hold *Hold `json:"hold,omitempty"`
	// Findings are those of the cluster's Condition that concern the node. The API sets them.
	Findings []ClusterFinding `json:"findings,omitempty"`
}

// noPort duplicates wire.NoPort, because this package may not import wire.
const noPort = "http://dials-out.invalid"

// AgentAddress returns an agent_url for display, or "" if the agent has no port. Such an agent dials out, and its URL is a placeholder.
func AgentAddress(url string) string {
	if url == noPort {
		return ""
	}
	return url
}

// RefusedAgent is an agent that could not register, because another agent is registered as the same node.
type RefusedAgent struct {
	ID        string `json:"id"` // identifies the refusal
	AgentURL  string `json:"agent_url,omitempty"`
	JournalID string `json:"journal_id,omitempty"`
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"`
}

// HoldsCopy reports whether the node was last known to hold a copy of a shard or of the whole cluster's data. Only an operator may
// forget such a node. Until then, its copies count as missing while it is gone.
func (n *Node) HoldsCopy() bool {
	return n.MinHealthyCopies > 0 || slices.ContainsFunc(n.Shards, Shard.IsCopy) || slices.ContainsFunc(n.LastShards, Shard.IsCopy)
}

// MachineKey returns a key that all nodes on one machine share, or "" if the machine is unknown. The key includes the host name,
// because containers share the boot ID of their host.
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
