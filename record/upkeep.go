package record

import (
	"slices"
	"strings"
	"time"
)

// The built-in actions of agents that have a driver. An agent offers only the actions that its config file allows.
const (
	ActionHandOver       = "agent.replicante.io/hand_over"
	ActionRestart        = "agent.replicante.io/restart"
	ActionPrepareUpgrade = "agent.replicante.io/prepare_upgrade"
	ActionUpgrade        = "agent.replicante.io/upgrade"
	ActionPrepareSeries  = "agent.replicante.io/prepare_upgrade_series"
	ActionUpgradeSeries  = "agent.replicante.io/upgrade_series"
	ActionPreparePatch   = "agent.replicante.io/prepare_patch"
	ActionPatch          = "agent.replicante.io/patch"
	ActionReboot         = "agent.replicante.io/reboot"
	ActionLeave          = "agent.replicante.io/leave"
	ActionRejoin         = "agent.replicante.io/rejoin"
	ActionAfterStart     = "agent.replicante.io/after_start"
	ActionCheckStart     = "agent.replicante.io/check_start"
)

// AllowedBy maps each built-in action to the entry of datastore.allow that enables it.
var AllowedBy = map[string]string{
	ActionHandOver: "hand_over", ActionRestart: "restart", ActionPrepareUpgrade: "upgrade", ActionUpgrade: "upgrade",
	ActionPrepareSeries: "upgrade_series", ActionUpgradeSeries: "upgrade_series",
	ActionPreparePatch: "patch", ActionPatch: "patch", ActionReboot: "reboot", ActionLeave: "hand_over", ActionRejoin: "hand_over",
}

// StopActions are the built-in actions that stop the datastore, or let a holder stop it.
var StopActions = []string{ActionRestart, ActionUpgrade, ActionReboot, ActionLeave, ActionUpgradeSeries}

// MachineActions are the built-in actions that affect everything on a machine.
var MachineActions = []string{ActionUpgrade, ActionPatch, ActionReboot, ActionUpgradeSeries}

// BuiltinPrefix begins the names of the built-in playbooks. No other playbook has a dot in its name.
const BuiltinPrefix = "builtin."

// IsBuiltin reports whether a name is reserved for a built-in playbook.
func IsBuiltin(name string) bool { return strings.HasPrefix(name, BuiltinPrefix) }

// Upkeep says what maintenance a node needs, and which risks that maintenance involves.
//
// This is the only declaration of these facts. Drivers set them here, and they are sent and stored as they are. The tag "urgent" says
// which changes an agent reports at once: "set" if the fact appears or disappears, "value" if it changes, or "no". A fact that is
// neither a text nor a flag also needs a bound in Storable.
type Upkeep struct {
	Driver       string     `json:"driver,omitempty" urgent:"no"`         // the agent's driver; empty if it has none
	StoreStartTS *time.Time `json:"store_start_ts,omitempty" urgent:"no"` // when the datastore's process started; nil if the agent does not know that process
	BootTS       *time.Time `json:"boot_ts,omitempty" urgent:"no"`        // when the machine started
	NeedsRestart string     `json:"needs_restart,omitempty" urgent:"set"` // why the datastore needs a restart; "" if it does not
	NeedsReboot  string     `json:"needs_reboot,omitempty" urgent:"set"`  // why the machine needs a reboot; "" if it does not
	Caveats      []Caveat   `json:"caveats,omitempty" urgent:"value"`
	// WatchesFiles is true if the agent watches files of the datastore, so that NeedsRestart covers changes to those files.
	WatchesFiles bool `json:"watches_files,omitempty" urgent:"set"`
	// RestartUnknown says why it is unknown whether the datastore needs a restart. It has no meaning if NeedsRestart is set.
	RestartUnknown string `json:"restart_unknown,omitempty" urgent:"set"`
	// UnfinishedPackages says what dpkg or rpm has left half done; "" if nothing is known.
	UnfinishedPackages string `json:"unfinished_packages,omitempty" urgent:"set"`
	// LeftFor is the run ID of the hold that took the node out of service. It is empty once the node has rejoined.
	LeftFor string `json:"left_for,omitempty" urgent:"value"`
	// RefusedHold is set from a refusal of the node's own hold until it gets one.
	RefusedHold *RefusedHold `json:"refused_hold,omitempty" urgent:"value"`
	// Marks identify the datastore that the node belongs to. Members of the same datastore share at least one mark. Marks is empty
	// if the node's membership is in doubt.
	Marks []string `json:"marks,omitempty" urgent:"no"`
	// Product names the server's software and its set-up for people, such as "Redis 7.0 with Sentinel".
	Product string `json:"product,omitempty" urgent:"no"`
	// MemberID is the node's id among the members of its datastore; "" if it is not known.
	MemberID string `json:"member_id,omitempty" urgent:"no"`
	// Aliases are the IDs and addresses by which other members' messages may refer to this node. They outlast a stop of the server.
	Aliases []string `json:"aliases,omitempty" urgent:"set"`
	// Members lists a few of the datastore's other members. In a large datastore, each node lists a different subset.
	Members []Member `json:"members,omitempty" urgent:"no"`
	// MemberCount is the number of members that the node knows, including itself. It is 0 if the node does not report it.
	MemberCount int `json:"member_count,omitempty" urgent:"no"`
	// ClusterFault is true if the node is UNHEALTHY only because of a fault of its whole cluster, whose cure may need a restart of
	// all nodes. An example is etcd's full quota. The node is a full member otherwise.
	ClusterFault bool `json:"cluster_fault,omitempty" urgent:"no"`
	// Writes is nil if the node cannot tell whether its shard takes writes.
	Writes *WritesReport `json:"writes,omitempty" urgent:"value"`
	// OtherWork lists the work that a hand-over or a stop of this node would break, the oldest first.
	OtherWork []OtherWork `json:"other_work,omitempty" urgent:"set"`
	// HandOverBlocked says why a hand-over cannot begin. An agent reports it only after it has postponed a hand-over.
	HandOverBlocked string `json:"hand_over_blocked,omitempty" urgent:"set"`
	// Reasons has the parts of the node's status reason, of its objection to a stop, and of HandOverBlocked. See Upkeep.Parts.
	Reasons []Reason `json:"reasons,omitempty" urgent:"no"`
	// Side is nil unless the node takes the writes of a shard. Two sides of one shard are a split.
	Side *Side `json:"side,omitempty" urgent:"value"`
	// Explained is true if the node's status reason has a cause that the server, or its log, reports. It changes only texts.
	Explained bool `json:"explained,omitempty" urgent:"no"`
	// RestartCures is true if the node is UNHEALTHY until it is restarted, such as a Kafka broker with an offline directory.
	RestartCures bool `json:"restart_cures,omitempty" urgent:"set"`
	// VotingShard names a shard that stands for the cluster's voters and holds no data of clients. A batch may take several of its
	// copies. Primaries that name the same voting shard hand their roles over one at a time.
	VotingShard string `json:"voting_shard,omitempty" urgent:"no"`
	// GoesLate is true if the node should come after the other nodes with the same order_by value, such as a node that can be a manager.
	GoesLate bool `json:"goes_late,omitempty" urgent:"no"`
	// Order sorts the nodes with the same GoesLate, the lowest first. It is at most MaxOrder.
	Order int `json:"order,omitempty" urgent:"no"`
	// StopsInPlace is true for a primary that is stopped without a hand-over.
	StopsInPlace bool `json:"stops_in_place,omitempty" urgent:"no"`
	// ReturnsAsPrimary is true while a primary that cannot hand its role over does not answer. Nothing would make it a replica at its start.
	ReturnsAsPrimary bool `json:"returns_as_primary,omitempty" urgent:"set"`
	// CrashSafe is true if no other copy can lose writes when the server starts after a crash, because the members elect the newest copy,
	// or because its disk has every acknowledged write. It is false for any other primary that has replicas, whether or not they have
	// agents. A running server reports it too, because its agent may die with it.
	CrashSafe *bool `json:"crash_safe,omitempty" urgent:"value"`
	// FailedStart is set while the agent has proof that the server is down after a restart by a built-in action.
	FailedStart *FailedStart `json:"failed_start,omitempty" urgent:"set"`
	// LeftBehind says what the agent has changed for a stop, and will undo once the server is back. It changes only texts.
	LeftBehind string `json:"left_behind,omitempty" urgent:"no"`
	// Elects is true if the members or their manager assign the primary's role, so that a former primary returns as a replica.
	Elects bool `json:"elects,omitempty" urgent:"no"`
	// Switchover is nil unless the node is a primary whose agent supports switchovers.
	Switchover *Switchover `json:"switchover,omitempty" urgent:"no"`
	// Forwarding is true if the agent exchanges requests with the other agents of its shard, which the leader has to forward.
	Forwarding bool `json:"forwarding,omitempty" urgent:"set"`
	// Individual names the attributes that differ between the nodes of a sound cluster, such as addresses and counters.
	Individual []string `json:"individual,omitempty" urgent:"no"`
	// Updates is nil if the agent does not count the system's pending updates.
	Updates *Updates `json:"updates,omitempty" urgent:"value"`
	// Unpredicted lists the settings with which the server has come back from a restart, against the agent's prediction.
	Unpredicted []UnpredictedChange `json:"unpredicted,omitempty" urgent:"value"`
	// Lasting repeats, with their advice, the obstacles that only a person can end. Like the two facts below, it decides nothing in a run.
	Lasting []Obstacle `json:"lasting,omitempty" urgent:"value"`
	// Unfinalized is set while the datastore keeps to the features of an earlier release series than this server runs.
	Unfinalized *Unfinalized `json:"unfinalized,omitempty" urgent:"value"`
	// NextStart is nil if the server does not answer, or the agent keeps no prediction.
	NextStart *NextStart `json:"next_start,omitempty" urgent:"value"`
	// Certificates are those that the server presents. Each Name is a noun phrase for its port, such as "peer port".
	Certificates []Certificate `json:"certificates,omitempty" urgent:"value"`
	// Neighbours are the other nodes that have joined on this machine.
	Neighbours []Neighbour `json:"neighbours,omitempty" urgent:"value"`
	// ControlPlane is true if the machine runs a replicore process, or the etcd or MongoDB of replicore apply.
	ControlPlane bool `json:"control_plane,omitempty" urgent:"set"`
}

// NextStart summarizes the agent's latest prediction of a restart. It names no changed setting and no value.
type NextStart struct {
	// Pending is true until a new agent has made its first prediction and has read the server's certificates.
	Pending bool   `json:"pending,omitempty"`
	Harms   []Harm `json:"harms,omitempty"`
	Changes int    `json:"changes,omitempty"` // the number of settings and watched files that would change
	// NotChecked is true if the prediction is incomplete, or the driver does not read the server's files.
	NotChecked bool `json:"not_checked,omitempty"`
}

// Updates counts the packages that builtin.patch would install, according to the machine's cached package lists.
type Updates struct {
	// Count is nil if the number is unknown. Unknown then says why.
	Count   *int   `json:"count,omitempty"`
	Unknown string `json:"unknown,omitempty"`
	// ListsTS is when the package lists last changed. The count lacks any update that was published later.
	ListsTS *time.Time `json:"lists_ts,omitempty"`
}

// PendingUpdates returns the number of pending updates, if it is known. The receiver may be nil.
func (u *Upkeep) PendingUpdates() (count int, known bool) {
	if u == nil || u.Updates == nil || u.Updates.Count == nil {
		return 0, false
	}
	return *u.Updates.Count, true
}

func (u *Updates) storable() *Updates {
	switch {
	case u == nil:
		return nil
	case u.Count == nil || *u.Count < 0 || u.ListsTS == nil:
		return &Updates{Unknown: CleanText(u.Unknown, MaxName)}
	}
	return &Updates{Count: u.Count, ListsTS: new(Time(*u.ListsTS))}
}

// Member is a server of a datastore, as reported by one of its peers. It does not necessarily have an agent.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address,omitempty"` // empty if unknown, or if ID is the address
}

// The bounds of an Upkeep's Marks and Members.
const (
	MaxMarks   = 8
	MaxMembers = 6
)

// KnowsDatastore reports whether the node has a driver that can tell datastores apart. The receiver may be nil.
func (u *Upkeep) KnowsDatastore() bool { return u != nil && u.Driver != "" && u.Driver != "service" }

// Foreign reports whether two nodes are known to belong to different datastores, judging by their drivers and marks. The receiver
// and the argument may be nil.
func (u *Upkeep) Foreign(other *Upkeep) bool {
	if !u.KnowsDatastore() || !other.KnowsDatastore() || slices.ContainsFunc(u.Marks, func(mark string) bool { return slices.Contains(other.Marks, mark) }) {
		return false
	}
	return u.Driver != other.Driver || len(u.Marks) > 0 && len(other.Marks) > 0
}

// Needs returns why the node needs a restart or a reboot, or "" if no such need is known. The receiver may be nil.
func (u *Upkeep) Needs(effect Effect) string {
	switch {
	case u != nil && effect == EffectRestart:
		return u.NeedsRestart
	case u != nil && effect == EffectReboot:
		return u.NeedsReboot
	}
	return ""
}

// RestartCures reports whether the node is UNHEALTHY, and its driver says that a restart is the cure.
func (n *Node) RestartCures() bool {
	return n.Upkeep != nil && n.Upkeep.RestartCures && n.Status == StatusUnhealthy
}

// MaxOrder bounds Upkeep.Order.
const MaxOrder = 99

// VotingShard returns Upkeep.VotingShard, or "" if the node reports none.
func (n *Node) VotingShard() string {
	if n.Upkeep == nil {
		return ""
	}
	return n.Upkeep.VotingShard
}

// AllMarks returns the marks. The receiver may be nil.
func (u *Upkeep) AllMarks() []string {
	if u == nil {
		return nil
	}
	return u.Marks
}

// Caveat is a risk of working on a node, such as data loss or downtime, that will not go away by waiting.
type Caveat struct {
	Code    string `json:"code"` // data_loss, shared_machine, lost_slot, unsupported, downtime, risk, bad_boot, no_hand_over or keeps_role
	Message string `json:"message"`
	// Reason has the parts of Message. It is nil if the agent sends none.
	Reason *Reason `json:"reason,omitempty"`
	// Key and Subject are those of the NodeReason. They are empty if the agent has sent only a sentence.
	Key     ReasonKey `json:"key,omitempty"`
	Subject string    `json:"subject,omitempty"`
	// Actions lists the action kinds that the caveat applies to. If it is empty, the caveat applies to every step that takes the
	// node out of service.
	Actions []string `json:"actions,omitempty"`
	// Offline is true for a downtime during which some data cannot even be read.
	Offline bool `json:"offline,omitempty"`
}

// Forbids reports whether the caveat blocks the run. A caveat that does not block is only a warning.
func (c *Caveat) Forbids(run *Run) bool {
	switch c.Code {
	case CodeDataLoss, CodeSharedMachine, CodeLostSlot:
		return !run.Overrides(Rule(c.Code))
	case CodeNoHandOver, CodeKeepsRole: // these caveats block only holds; other runs skip the node, or are refused because an action is not allowed
		return run.Hold != nil
	}
	return c.Code == CodeUnsupported
}

// AllCaveats returns the caveats. The receiver may be nil.
func (u *Upkeep) AllCaveats() []Caveat {
	if u == nil {
		return nil
	}
	return u.Caveats
}
