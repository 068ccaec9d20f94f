package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Info holds the facts about a node from one run of its probe. A probe prints them as JSON, in which only status is required.
type Info struct {
	StoreID      string // store_id
	StoreVersion string // store_version
	StartID      string // start_id: changes with each start of the datastore
	// Status is one of the wire.Status constants. Reason explains a status other than HEALTHY.
	Status string
	Reason string
	// Role is PRIMARY, SECONDARY, RECOVERING or a custom role. If all shards have the same role, that role is the default.
	Role string
	// Shards is nil if the shards are unknown.
	Shards     []Shard // shards
	Attributes map[string]any
	// MinHealthyCopies is how many healthy nodes the cluster needs, or 0 if unspecified. It applies if the probe reports no shards.
	MinHealthyCopies int
	// UnsafeToStop says why the node must not be stopped now. It is empty if the probe reports no such reason.
	UnsafeToStop string
	// PID is the datastore's process ID, or 0 if unknown.
	PID int
	// Upkeep says whether the node needs a restart or a reboot, and may be nil. The agent adds its own findings about the machine
	// and the datastore's process.
	Upkeep *record.Upkeep
	// Owed is the kind of a pending built-in action, which the agent starts once it is idle. It is usually empty.
	Owed string
	// Hangs is true if the last two probes have timed out. The agent sets it.
	Hangs bool
	// Warnings lists problems in the probe's output that did not prevent its use.
	Warnings []string
	// Reasons has the values from which SetReasons has made the messages above. A message without a value is the text of a user's probe.
	Reasons []record.NodeReason
}

// Shard is one shard of a node.
type Shard struct {
	ID   string
	Role string
	Lag  *Lag
	// MinHealthyCopies is how many healthy copies the shard needs, or 0 if unspecified.
	MinHealthyCopies int
}

// Lag is how far a shard is behind its primary.
type Lag struct {
	Value float64
	Unit  string
}

// StatusReason returns Reason and Warnings as one text, which ends with their advice.
func (i Info) StatusReason() string { return i.Report().StatusReason }

// JoinReasons joins the non-empty reasons into one status_reason.
func JoinReasons(reasons ...string) string {
	return strings.Join(slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" }), "; ")
}

// normalized returns a normalized copy of the info. It validates the status, derives a missing role from the shards, shortens
// a probe's UnsafeToStop, and merges in the node's static attributes.
func (i Info) normalized(own map[string]any) Info {
	switch i.Status {
	case wire.StatusHealthy, wire.StatusUnhealthy, wire.StatusUnavailable, wire.StatusJoining, wire.StatusLeaving,
		wire.StatusNotInCluster, wire.StatusUnknown:
	case "":
		i.setUnknown(errors.New("the probe printed no status"))
	default:
		i.setUnknown(errors.New("the probe printed an unknown status: " + firstLine(i.Status)))
	}
	if i.Role == "" && len(i.Shards) > 0 && !slices.ContainsFunc(i.Shards, func(s Shard) bool { return s.Role != i.Shards[0].Role }) {
		i.Role = i.Shards[0].Role
	}
	if !i.Upkeep.KnowsDatastore() {
		i.shortenObjections()
	}
	attributes := maps.Clone(own)
	if attributes == nil {
		attributes = map[string]any{}
	}
	maps.Copy(attributes, i.Attributes)
	i.Attributes = attributes
	return i
}

// checkSize rejects facts that exceed the control plane's response size limit. A response can be many times as large as the probe's
// output.
func (i Info) checkSize() error {
	const limit = wire.MaxAnswer - 64<<10 // leave room for the fields that the agent adds
	encoded, err := json.Marshal([]any{wire.FormatStatus(i.Status, i.Reason), i.StatusReason(), i.Role, i.StoreID, i.StoreVersion, i.Attributes, shards(i)})
	switch {
	case err != nil:
		return fmt.Errorf("encode the facts of the probe: %w", err)
	case len(encoded) > limit:
		return fmt.Errorf("the probe printed too much (shards: %d, attributes: %d): it takes %d bytes in the agent's answer, and at most %d fit",
			len(i.Shards), len(i.Attributes), len(encoded), limit)
	}
	return nil
}

func (a *Agent) nodeInfo(i Info) wire.NodeInfo {
	warning := ""
	if a.cfg.Warning != nil {
		warning = a.cfg.Warning()
	}
	n := i.Report(warning)
	var upkeep, reasons json.RawMessage
	if n.Upkeep != nil {
		upkeep, _ = json.Marshal(n.Upkeep) // cannot fail: Upkeep and the reasons have only strings, integers and times
	}
	if n.Reasons != nil {
		reasons, _ = json.Marshal(n.Reasons)
	}
	return wire.NodeInfo{
		AgentVersion: a.cfg.Version, Attributes: i.Attributes, NodeID: a.cfg.NodeID,
		NodeStatus: wire.FormatStatus(i.Status, i.Reason), StoreID: i.StoreID, StoreVersion: wire.StoreVersion{Number: i.StoreVersion},
		ClusterID: a.cfg.ClusterID, JournalID: a.JournalID(), Role: i.Role, StatusReason: n.StatusReason, OneProbe: true,
		Shards: shards(i), StartID: i.StartID, BootID: a.cfg.BootID, NoProbe: a.Setup().Probe == nil,
		UnsafeToStop: n.UnsafeToStop, Reasons: reasons, MinHealthyCopies: i.MinHealthyCopies, Hangs: i.Hangs, Upkeep: upkeep,
	}
}

func (a *Agent) storeInfo(i Info) wire.StoreInfo {
	return wire.StoreInfo{ClusterID: a.cfg.ClusterID, Attributes: i.Attributes}
}

var unknownUnit = wire.FormatUnit("unknown")

// shards converts the shards to their wire form. It returns nil if they are unknown.
func shards(i Info) []wire.Shard {
	if i.Shards == nil {
		return nil
	}
	shards := make([]wire.Shard, len(i.Shards))
	for n, s := range i.Shards {
		// The published API requires an offset, but probes do not report one.
		shards[n] = wire.Shard{ID: s.ID, Role: wire.FormatRole(s.Role), CommitOffset: wire.Offset{Unit: unknownUnit}, MinHealthyCopies: s.MinHealthyCopies}
		if s.Lag != nil {
			shards[n].Lag = &wire.Offset{Unit: wire.FormatUnit(s.Lag.Unit), Value: s.Lag.Value}
		}
	}
	return shards
}
