package agent

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Info is the facts of a node, all of one run of its probe. A probe prints it as JSON; only status is required.
type Info struct {
	StoreID      string // store_id
	StoreVersion string // store_version
	StartID      string // start_id: changes with each start of the datastore
	// Status is one of package wire's; Reason is why it is not HEALTHY.
	Status string
	Reason string
	// Role is PRIMARY, SECONDARY, RECOVERING or the probe's own. By default it is that of the shards, if all have the same.
	Role string
	// Shards is nil if they are not known.
	Shards     []Shard // shards
	Attributes map[string]any
	// MinHealthyCopies is how many healthy nodes the cluster needs, for a probe without shards; 0 if it does not say.
	MinHealthyCopies int
	// UnsafeToStop is why the node must not be stopped now; "" if the probe does not object.
	UnsafeToStop string
	// PID is the process of the datastore; 0 if it is not known.
	PID int
	// Upkeep may be nil. The agent adds what the machine says about itself and that process.
	Upkeep *record.Upkeep
	// Owed is the kind of a built-in action that the agent starts by itself if it has nothing else to do; "" for none.
	Owed string
	// Hangs is true if the last two probes have timed out. The agent sets it.
	Hangs bool
	// Warnings are what is wrong with the output of the probe, although it was used.
	Warnings []string
}

// Shard is one shard of a node.
type Shard struct {
	ID   string
	Role string
	Lag  *Lag
	// MinHealthyCopies is how many healthy copies the shard needs; 0 if the probe does not say.
	MinHealthyCopies int
}

// Lag is how far a shard is behind its primary.
type Lag struct {
	Value float64
	Unit  string
}

// StatusReason is why the status is not HEALTHY, and what is wrong with the output of the probe.
func (i Info) StatusReason() string {
	return JoinReasons(append([]string{i.Reason}, i.Warnings...)...)
}

// JoinReasons is the status_reason with all reasons that are not empty.
func JoinReasons(reasons ...string) string {
	return strings.Join(slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" }), "; ")
}

// normal is the info with a valid status, the role of its shards, a short objection, and the node's own attributes.
func (i Info) normal(own map[string]any) Info {
	switch i.Status {
	case wire.StatusHealthy, wire.StatusUnhealthy, wire.StatusUnavailable, wire.StatusJoining, wire.StatusLeaving,
		wire.StatusNotInCluster, wire.StatusUnknown:
	case "":
		i.Status, i.Reason = wire.StatusUnknown, "the probe printed no status"
	default:
		i.Status, i.Reason = wire.StatusUnknown, "the probe printed an unknown status: "+firstLine(i.Status)
	}
	if i.Role == "" && len(i.Shards) > 0 && !slices.ContainsFunc(i.Shards, func(s Shard) bool { return s.Role != i.Shards[0].Role }) {
		i.Role = i.Shards[0].Role
	}
	i.UnsafeToStop = firstLine(i.UnsafeToStop)
	attributes := maps.Clone(own)
	if attributes == nil {
		attributes = map[string]any{}
	}
	maps.Copy(attributes, i.Attributes)
	i.Attributes = attributes
	return i
}

// checkSize refuses facts that the control plane would not read. An answer can be many times as large as the output of the probe.
func (i Info) checkSize() error {
	const limit = wire.MaxAnswer - 64<<10 // the rest is for what the agent adds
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
	var upkeep json.RawMessage
	if i.Upkeep != nil {
		upkeep, _ = json.Marshal(i.Upkeep) // it has only texts, whole numbers and times
	}
	return wire.NodeInfo{
		AgentVersion: a.cfg.Version, Attributes: i.Attributes, NodeID: a.cfg.NodeID,
		NodeStatus: wire.FormatStatus(i.Status, i.Reason), StoreID: i.StoreID, StoreVersion: wire.StoreVersion{Number: i.StoreVersion},
		ClusterID: a.cfg.ClusterID, JournalID: a.JournalID(), Role: i.Role, StatusReason: JoinReasons(warning, i.StatusReason()), OneProbe: true,
		Shards: shards(i), StartID: i.StartID, BootID: a.cfg.BootID, NoProbe: a.Setup().Probe == nil,
		UnsafeToStop: i.UnsafeToStop, MinHealthyCopies: i.MinHealthyCopies, Hangs: i.Hangs, Upkeep: upkeep,
	}
}

func (a *Agent) storeInfo(i Info) wire.StoreInfo {
	return wire.StoreInfo{ClusterID: a.cfg.ClusterID, Attributes: i.Attributes}
}

var unknownUnit = wire.FormatUnit("unknown")

// shards is nil if they are not known.
func shards(i Info) []wire.Shard {
	if i.Shards == nil {
		return nil
	}
	shards := make([]wire.Shard, len(i.Shards))
	for n, s := range i.Shards {
		// The published API requires an offset, which probes do not have.
		shards[n] = wire.Shard{ID: s.ID, Role: wire.FormatRole(s.Role), CommitOffset: wire.Offset{Unit: unknownUnit}, MinHealthyCopies: s.MinHealthyCopies}
		if s.Lag != nil {
			shards[n].Lag = &wire.Offset{Unit: wire.FormatUnit(s.Lag.Unit), Value: s.Lag.Value}
		}
	}
	return shards
}
