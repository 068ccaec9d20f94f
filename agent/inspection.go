package agent

import (
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/record"
)

// AsNode returns the facts of one status check as a control plane would store them, for a program that judges them without one.
func (i Info) AsNode(id string) *record.Node {
	i = i.normalized(nil).withUpkeep(new(machine.Watch)).withReasons()
	return &record.Node{NodeID: id, Present: true, Status: record.Status(i.Status), StatusReason: i.StatusReason(), Role: i.Role,
		StoreVersion: i.StoreVersion, UnsafeToStop: i.UnsafeToStop, Upkeep: i.Upkeep}
}
