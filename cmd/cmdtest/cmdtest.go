// Package cmdtest exports internal parts of the programs, so that the tests under tests/ can run them in-process. Only tests
// may import it.
package cmdtest

import (
	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
)

// These types appear in the signatures of the functions below.
type (
	Node         = node.Node
	NodeConfig   = node.Config
	FleetConfig  = bench.FleetConfig
	DialerConfig = tunnel.DialerConfig
)

// These functions run a registered agent, a fleet of simulated agents, and the agent's end of a tunnel.
var (
	NewNode   = node.New
	ServeNode = node.Serve
	RunFleet  = bench.RunFleet
	NewDialer = tunnel.NewDialer
)
