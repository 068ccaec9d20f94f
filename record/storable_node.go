package record

import (
	"fmt"
	"math"
)

// Size limits for the stored data of a node, in bytes.
const (
	MaxName   = 1 << 10 // an ID, a role, a version or a URL
	MaxReason = 4 << 10 // a status_reason
	MaxFacts  = 1 << 20 // all facts of a node together
)

// CheckAddress returns an error if the node's agent URL or journal ID cannot be stored.
func (n *Node) CheckAddress() error {
	return checkNames("agent_url", n.AgentURL, "journal_id", n.JournalID)
}

// CheckFacts returns an error if one of the node's facts cannot be stored. The error names the field.
func (n *Node) CheckFacts() error {
	err := checkNames("status", string(n.Status), "role", n.Role, "store_id", n.StoreID, "store_version", n.StoreVersion,
		"agent_version", n.AgentVersion)
	if err != nil {
		return err
	}
	size := 0
	for i := range n.Shards {
		if err := n.Shards[i].check(&size); err != nil {
			return fmt.Errorf("shards[%d].%w", i, err)
		}
	}
	if err := checkStorable(map[string]any(n.Attributes), "", 1, &size, MaxFacts); err != nil {
		return fmt.Errorf("attributes: %w", err)
	}
	return nil
}

func (s *Shard) check(size *int) error {
	if err := checkNames("id", s.ID, "role", s.Role); err != nil {
		return err
	}
	*size += 8 + len(s.ID) + len(s.Role)
	if s.Lag != nil {
		*size += 8 + len(s.Lag.Unit)
		if math.IsNaN(s.Lag.Value) || math.IsInf(s.Lag.Value, 0) {
			return fmt.Errorf("lag.value is not a finite number")
		}
		return checkNames("lag.unit", s.Lag.Unit)
	}
	return nil
}

// DropFacts clears the node's facts because they are invalid, and sets its status to UNKNOWN with the given reason.
func (n *Node) DropFacts(reason string) {
	n.Reasons = nil
	n.SetStatus(StatusUnknown, StatusUnknown.Because(ReasonBadReport, reason))
	n.Role, n.Shards, n.StoreID, n.StoreVersion, n.AgentVersion, n.Attributes = "", nil, "", "", "", nil
	n.UnsafeToStop, n.Hangs, n.Upkeep = "", false, nil
}

// Size estimates the size of the node's facts in bytes.
func (n *Node) Size() int {
	return 2*len(n.StatusReason) + 64*len(n.Shards) + Size(n.Attributes)
}

// checkNames checks that values can be stored. The arguments alternate between field name and value.
func checkNames(pairs ...string) error {
	for i := 0; i < len(pairs); i += 2 {
		if err := CheckText(pairs[i+1]); err != nil {
			return fmt.Errorf("%s %w", pairs[i], err)
		}
		if len(pairs[i+1]) > MaxName {
			return fmt.Errorf("%s is longer than %d bytes", pairs[i], MaxName)
		}
	}
	return nil
}
