// Package cmdtest lends parts of the programs to the tests under tests/, which run them in their own process. Nothing else may import it.
package cmdtest

import (
	"github.com/replicante-io/playbooks/agent/tunnel"
	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/cmd/internal/node"
)

// The types of the functions below.
type (
	Node         = node.Node
	NodeConfig   = node.Config
	FleetConfig  = bench.FleetConfig
	DialerConfig = tunnel.DialerConfig
)

// An agent with its key, a fleet of simulated ones, and an agent's end of a tunnel.
var (
	NewNode   = node.New
	ServeNode = node.Serve
	RunFleet  = bench.RunFleet
	NewDialer = tunnel.NewDialer
)
