package agent

import (
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// AsNode returns the facts of one status check as a control plane would store them, for a program that judges them without one.
func (i Info) AsNode(id string) *record.Node {
	i = i.normalized(nil).withUpkeep(new(machine.Watch))
	n := i.Report()
	n.NodeID, n.Present, n.Role, n.StoreVersion = id, true, i.Role, i.StoreVersion
	return n
}
