package record

import "time"

// HoldPlaybook is the built-in playbook that every hold runs.
const HoldPlaybook = BuiltinPrefix + "hold"

// The default and the maximum time from the grant of a hold until it expires.
const (
	DefaultHoldFor = time.Hour
	MaxHoldFor     = 7 * 24 * time.Hour
)

// HoldState is the state of a hold.
type HoldState string

// The states of a hold. A hold keeps its last state after its run ends.
const (
	HoldWaiting  HoldState = "WAITING"  // The holder may not touch the node yet.
	HoldGranted  HoldState = "GRANTED"  // The holder may take the node out of service.
	HoldReleased HoldState = "RELEASED" // The holder is done. The run ends when the node is healthy again.
)

// Overdue says why a hold needs a person.
type Overdue string

// The reasons why a hold is overdue. An overdue hold still keeps its node.
const (
	OverdueExpired Overdue = "expired" // The hold was not released in time.
	OverdueSilent  Overdue = "silent"  // The holder was running a command, and stopped renewing the hold.
	OverdueUnwell  Overdue = "unwell"  // The hold was released, but the node did not become healthy in time.
	// An action of the hold may still be running, for example because the agent lost its journal.
	OverdueUnsettled Overdue = "unsettled"
)

// Hold lets a person or an external tool take a node out of service. It belongs to a run of HoldPlaybook. Treat it as immutable: to
// change it, replace it with a copy.
type Hold struct {
	RunID   string `json:"run_id"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Actor and Holder together identify the holder. Holder is the display name.
	Actor     string `json:"actor"`
	Holder    string `json:"holder"`
	Reason    string `json:"reason,omitempty"`
	ByNode    bool   `json:"by_node,omitempty"` // the request came from the node itself
	HoldTerms `bson:",inline"`
	State     HoldState `json:"state"`
	// HandedOver is true once the hold has moved the primary role to another node.
	HandedOver bool       `json:"handed_over,omitempty"`
	GrantedTS  *time.Time `json:"granted_ts,omitempty"`
	// ExpiresTS is when the hold becomes overdue. At first it is the holder's deadline to release the node. After the release, it
	// is the node's deadline to become healthy.
	ExpiresTS *time.Time `json:"expires_ts,omitempty"`
	Overdue   Overdue    `json:"overdue,omitempty"`
	// Replaces is set if the leader created this hold as a replacement. It is the run ID of the original hold, which was either lost
	// from the store or ended before its last step.
	Replaces string `json:"replaces,omitempty"`
	// PID is the process ID of the command that the hold wraps, or 0 if the holder has not reported one.
	PID int `json:"pid,omitempty"`
	// ReleasedBy is who has released the hold: the holder's name, or another caller. It is empty if a reboot has released the hold,
	// and may be absent in a stored run.
	ReleasedBy string `json:"released_by,omitempty"`
	// Machine is true if the holder may stop all nodes of the machine. The hold then has a linked hold on each neighbour.
	Machine bool `json:"machine,omitempty"`
	// Link is set if the holder is a run that works on the node's machine.
	Link *HoldLink `json:"link,omitempty"`

	// Explanation and OnRelease are not stored. The API adds them to nodes and runs. OnRelease says what to check before a release.
	Explanation *Explanation `json:"explanation,omitempty"`
	OnRelease   string       `json:"on_release,omitempty"`
}

// Excuses reports whether the hold is a good reason for its node not to be healthy. The receiver may be nil.
func (h *Hold) Excuses() bool { return h != nil && h.State != HoldWaiting && h.Overdue == "" }

// How long after a release a server may be down before that counts.
const (
	releaseDelay = 5 * time.Second // the status may be from before the holder started the server
	bootDelay    = time.Minute     // a machine that boots may start its agent before its server
)

// LeftDown reports whether the hold has been released although the node's server is down and nothing is starting it, or although the
// node's agent is gone. The hold is then no reason for the node's status. The receiver may be nil.
func (h *Hold) LeftDown(n *Node, now time.Time) bool {
	if !h.Is(HoldReleased) || h.ExpiresTS == nil {
		return false
	}
	released := now.Sub(h.ExpiresTS.Add(-HoldReturnTimeout))
	if n.Status == StatusUnreachable {
		return released >= bootDelay
	}
	return n.AwaitsStart() && (released >= bootDelay || released >= releaseDelay && h.BootID == "")
}

// HoldTerms are the settings that a holder can change by repeating its request.
type HoldTerms struct {
	ForMS int64 `json:"for_ms"` // milliseconds from the grant until the hold expires
	// Command is true if the hold wraps one command. The holder renews the hold until the command ends.
	Command bool `json:"command,omitempty"`
	// BootID is the machine's boot ID before the reboot. It is set only if a reboot releases the hold.
	BootID string `json:"boot_id,omitempty"`
}

// Is reports whether the hold is in the given state. The receiver may be nil.
func (h *Hold) Is(state HoldState) bool { return h != nil && h.State == state }

// IsReplacement reports whether the hold, which may be nil, replaces another one.
func (h *Hold) IsReplacement() bool { return h != nil && h.Replaces != "" }

// LeftFor returns the run ID of the hold that took the node out of service. It returns "" if there is no such hold, or if the agent
// is unreachable.
func (n *Node) LeftFor() string {
	if n.Upkeep == nil || !n.Present || n.Status == StatusUnreachable {
		return ""
	}
	return n.Upkeep.LeftFor
}

// UnsettledHold returns the run's hold if one of its actions may still be running, and nil otherwise. Such an action blocks the
// node even after the run has ended.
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
	data := map[string]any{"cluster": h.Cluster, "node": h.Node, "holder": h.Holder, "state": string(h.State)}
	KeyRun.Set(data, h.RunID)
	for key, value := range map[string]string{"reason": h.Reason, "overdue": string(h.Overdue), "replaces": h.Replaces, "released_by": h.ReleasedBy} {
		if value != "" {
			data[key] = value
		}
	}
	if h.BootID != "" {
		data["reboot"] = true
	}
	if h.Link != nil {
		data["machine"], data["for_run"], data["for_cluster"] = h.Link.Machine, h.Link.RunID, h.Link.Cluster
	}
	if h.PID != 0 {
		data["pid"] = int64(h.PID)
	}
	if h.GrantedTS != nil {
		data["granted_ts"] = h.GrantedTS.Format(time.RFC3339Nano)
	}
	return data
}

// HoldReturnTimeout is how long a node may take to become healthy after its release. After that, the hold is overdue.
const HoldReturnTimeout = 30 * time.Minute

// HoldRequest asks for a hold. If the holder already has a hold on the node, the request updates that hold's terms. A hold that is still
// waiting belongs to a request that is under way, so only a request that names the holder shares it.
type HoldRequest struct {
	Holder  string `json:"holder,omitempty" maxLength:"200" doc:"The holder's name. By default it is the caller's."`
	Unnamed bool   `json:"unnamed,omitempty" doc:"Nobody has chosen the holder's name. Like a request without a holder, this one never shares a hold that is still waiting."`
	Reason  string `json:"reason,omitempty"`
	For     string `json:"for,omitempty" maxLength:"32" doc:"How long the hold lasts after it is granted, such as 2h. The default is 1h."`
	Command bool   `json:"command,omitempty" doc:"The holder promises to renew the hold until the release. If the renewals stop, the hold becomes overdue."`
	Reboot  bool   `json:"reboot,omitempty" doc:"The next boot of the machine releases the hold."`
	Machine bool   `json:"machine,omitempty" doc:"The other nodes of the machine are held too. A reboot implies this."`
	ByNode  bool   `json:"by_node,omitempty" doc:"The node requests the hold for itself, which requires nodes_may_hold in the cluster's document. Always true if the caller uses a node certificate."`
	Inside  string `json:"inside,omitempty" maxLength:"64" doc:"The ID of a run, if the caller is running inside that run's action or hold. If that run already has the node, no new hold is created."`
	// OverrideFreeze and Override work as in RunRequest. A node that requests its own hold may override only bad_start, and
	// a loss of data still refuses that hold.
	OverrideFreeze bool   `json:"override_freeze,omitempty"`
	Override       []Rule `json:"override,omitempty"`
}

// ReleaseRequest ends a hold, or withdraws one that is not granted yet.
type ReleaseRequest struct {
	RunID  string `json:"run_id,omitempty" maxLength:"64" doc:"The run ID of the hold to release. The default is the holder's own hold, or else the hold that currently has the node."`
	Holder string `json:"holder,omitempty" maxLength:"200" doc:"The holder's name, as given when the hold was requested."`
	Own    bool   `json:"own,omitempty" doc:"Release only this holder's own hold, never another holder's overdue hold."`
	Force  bool   `json:"force,omitempty" doc:"Release somebody else's hold although it is not overdue, or accept the data of a node that nobody holds and that has missed writes. It needs a reason."`
	Reason string `json:"reason,omitempty"`
}

// HoldStatus is the view of a run that the API returns to a holder.
type HoldStatus struct {
	RunID string   `json:"run_id"`
	State RunState `json:"state"`
	// Inside is true if the request came from within an action or hold of a run that is already working on the node. The status then
	// describes that run, which may not be a hold.
	Inside   bool    `json:"inside,omitempty"`
	Hold     *Hold   `json:"hold,omitempty"`
	Waiting  *Wait   `json:"waiting,omitempty"`
	Error    *Error  `json:"error,omitempty"`
	Warnings []Error `json:"warnings,omitempty"`
	// Accepted is true if a forced release has accepted the data of a node (see NodeReason.EndsByAcceptance). There is no run then.
	Accepted bool `json:"accepted,omitempty"`
	// Activity and Writes are those of the run.
	Activity Activity   `json:"activity,omitempty"`
	Writes   *RunWrites `json:"writes,omitempty"`
}

// RefusedHold is the last hold that a node has requested for itself without a terminal, and has not got.
type RefusedHold struct {
	TS     time.Time `json:"ts"`
	Holder string    `json:"holder"`
	Why    string    `json:"why"`
}

// Storable returns a copy that is truncated to the store's limits. The receiver may be nil.
func (h *RefusedHold) Storable() *RefusedHold {
	if h == nil {
		return nil
	}
	return &RefusedHold{Time(h.TS), CleanText(h.Holder, MaxName), CleanText(h.Why, maxSentences)}
}
