package record

import "time"

// HoldPlaybook is the built-in playbook of all holds.
const HoldPlaybook = BuiltinPrefix + "hold"

// The time after its grant at which a hold expires, unless its holder says otherwise, and at most.
const (
	DefaultHoldFor = time.Hour
	MaxHoldFor     = 7 * 24 * time.Hour
)

// HoldState says how far a hold is.
type HoldState string

// The states of a hold. It keeps its last one when its run ends.
const (
	HoldWaiting  HoldState = "WAITING"  // The holder may not touch the node yet.
	HoldGranted  HoldState = "GRANTED"  // The holder may take the node out of service.
	HoldReleased HoldState = "RELEASED" // The holder is done. The run ends when the node is healthy again.
)

// Overdue says why a hold needs a person.
type Overdue string

// The reasons. None of them frees the node.
const (
	OverdueExpired Overdue = "expired" // It was not released in time.
	OverdueSilent  Overdue = "silent"  // Its holder ran a command, and has stopped asking.
	OverdueUnwell  Overdue = "unwell"  // It was released, and the node has not become healthy in time.
	// Nobody knows whether one of its actions has ended, as after the agent has lost its journal.
	OverdueUnsettled Overdue = "unsettled"
)

// Hold is a node that somebody outside takes out of service. It is part of a run of HoldPlaybook, and is replaced, never changed.
type Hold struct {
	RunID   string `json:"run_id"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Actor and Holder together identify the holder. Holder is its name for people.
	Actor     string `json:"actor"`
	Holder    string `json:"holder"`
	Reason    string `json:"reason,omitempty"`
	ByNode    bool   `json:"by_node,omitempty"` // it was asked for on the node itself
	HoldTerms `bson:",inline"`
	State     HoldState `json:"state"`
	// HandedOver is true once the hold has moved the role of its node to another one.
	HandedOver bool       `json:"handed_over,omitempty"`
	GrantedTS  *time.Time `json:"granted_ts,omitempty"`
	// ExpiresTS is when it becomes overdue: before the release for its holder, after that for its node.
	ExpiresTS *time.Time `json:"expires_ts,omitempty"`
	Overdue   Overdue    `json:"overdue,omitempty"`
	// Replaces is set if the leader has made the hold. It is the run of a hold that the store has lost, or that has ended before its last step.
	Replaces string `json:"replaces,omitempty"`
}

// HoldTerms are what a holder can change by asking again.
type HoldTerms struct {
	ForMS int64 `json:"for_ms"` // from the grant until it expires
	// Command is true if the hold is for one command. Its holder keeps asking until that has ended.
	Command bool `json:"command,omitempty"`
	// BootID is set if a reboot releases the hold: it is the boot before that one.
	BootID string `json:"boot_id,omitempty"`
}

// Is reports whether the hold, which may be nil, is in a state.
func (h *Hold) Is(state HoldState) bool { return h != nil && h.State == state }

// IsReplacement reports whether the hold, which may be nil, replaces another one.
func (h *Hold) IsReplacement() bool { return h != nil && h.Replaces != "" }

// LeftFor returns the run of the hold for which the node has left service, or "". It is "" too while the agent is silent.
func (n *Node) LeftFor() string {
	if n.Upkeep == nil || !n.Present || n.Status == StatusUnreachable {
		return ""
	}
	return n.Upkeep.LeftFor
}

// UnsettledHold returns the hold of the run if the run has an unsettled action, and otherwise nil. That action keeps the node even after the run has ended.
func (r *Run) UnsettledHold() *Hold {
	if r.Hold == nil || r.Unsettled == 0 {
		return nil
	}
	h := *r.Hold
	h.Overdue = OverdueUnsettled
	return &h
}

// Data describes the hold in a wait or an error.
func (h *Hold) Data() map[string]any {
	data := map[string]any{"run": h.RunID, "cluster": h.Cluster, "node": h.Node, "holder": h.Holder, "state": string(h.State)}
	for key, value := range map[string]string{"reason": h.Reason, "overdue": string(h.Overdue), "replaces": h.Replaces} {
		if value != "" {
			data[key] = value
		}
	}
	if h.BootID != "" {
		data["reboot"] = true
	}
	if h.GrantedTS != nil {
		data["granted_ts"] = h.GrantedTS.Format(time.RFC3339Nano)
	}
	return data
}

// HoldRequest asks for a hold. If its holder already has one on the node, it changes the terms of that one.
type HoldRequest struct {
	Holder  string `json:"holder,omitempty" maxLength:"200" doc:"The holder's name. By default it is the caller's."`
	Reason  string `json:"reason,omitempty"`
	For     string `json:"for,omitempty" maxLength:"32" doc:"When it expires after its grant, such as 2h. By default it is 1h."`
	Command bool   `json:"command,omitempty" doc:"The holder renews the hold until it releases it. If it stops, the hold is overdue."`
	Reboot  bool   `json:"reboot,omitempty" doc:"The next boot of the machine releases the hold."`
	ByNode  bool   `json:"by_node,omitempty" doc:"The node asks for itself, which its cluster has to allow. A node's certificate implies it."`
	Inside  string `json:"inside,omitempty" maxLength:"64" doc:"The run in whose action or hold the caller runs. If that run has the node, no hold is made."`
	// OverrideFreeze and Override are as in RunRequest. A node may use neither.
	OverrideFreeze bool   `json:"override_freeze,omitempty"`
	Override       []Rule `json:"override,omitempty"`
}

// ReleaseRequest ends a hold, or withdraws one that is not granted yet.
type ReleaseRequest struct {
	RunID  string `json:"run_id,omitempty" maxLength:"64" doc:"The hold. By default it is the holder's, or else the one that has the node."`
	Holder string `json:"holder,omitempty" maxLength:"200" doc:"As in the request for the hold."`
	Own    bool   `json:"own,omitempty" doc:"Release only the hold of this holder, and never an overdue one of another."`
	Force  bool   `json:"force,omitempty" doc:"Release somebody else's hold although it is not overdue. It needs a reason."`
	Reason string `json:"reason,omitempty"`
}

// HoldStatus is what a holder learns of a run.
type HoldStatus struct {
	RunID string   `json:"run_id"`
	State RunState `json:"state"`
	// Inside is true if the caller is part of that run, which has the node. The run may then be no hold.
	Inside   bool    `json:"inside,omitempty"`
	Hold     *Hold   `json:"hold,omitempty"`
	Waiting  *Wait   `json:"waiting,omitempty"`
	Error    *Error  `json:"error,omitempty"`
	Warnings []Error `json:"warnings,omitempty"`
}
