package ledger

import "github.com/replicante-io/playbooks/record"

// A release exported the names in this file, so they have to keep compiling. Do not use them in new code.

// StopPatience is an alias of StopTimeout.
const StopPatience = StopTimeout

// PassedWell is an alias of PassedHealthy.
func (n *Node) PassedWell() *record.NodeStage { return n.PassedHealthy() }
