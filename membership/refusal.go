package membership

import (
	"cmp"
	"strings"
)

// Refusal describes an agent that cannot register because another agent has its node ID. This happens if a machine is cloned.
type Refusal struct {
	// Agent identifies the refused agent by its IDs, address, journal and machine. It contains no probe results.
	Agent Node
	// Key identifies the refusal. If Over is true, only Key and the IDs in Agent are set.
	Key  string
	Over bool
}

// refused is appended to a node's key to form the prefix for refused agents. Each refused agent keeps a key there, on its own lease.
const refused = "/refused/"

// refusedKey returns the key under which a refused agent announces itself. node is the node's key.
func refusedKey(node string, agent *Node) string {
	return node + refused + cmp.Or(agent.MachineID, agent.JournalID) + "." + agent.BootID
}

// refusal returns the value of a refused agent's key.
func refusal(n *Node) Node {
	return Node{NodeID: n.NodeID, ClusterID: n.ClusterID, AgentURL: n.AgentURL, JournalID: n.JournalID, AgentVersion: n.AgentVersion,
		StartTS: n.StartTS, BootID: n.BootID, MachineID: n.MachineID, Machine: n.Machine}
}

// refusedIDs extracts the cluster ID and the node ID from a refused agent's key. ok is false for other keys.
func refusedIDs(prefix, key string) (cluster, node string, ok bool) {
	of, _, ok := strings.Cut(key, refused)
	if !ok {
		return "", "", false
	}
	cluster, node, err := ids(prefix, of)
	return cluster, node, err == nil
}

// otherMachine reports whether two agents run on different machines, or on different copies of a data directory. It returns false if
// either agent reports no machine ID.
func otherMachine(a, b *Node) bool {
	return a.MachineID != "" && b.MachineID != "" && a.MachineID != b.MachineID
}

// describe names the machine of an agent.
func describe(n *Node) string {
	machine := strings.TrimSpace(n.Machine + " machine " + n.MachineID)
	if address(n) == "" {
		return machine
	}
	return machine + " at " + address(n)
}

// address returns an agent's URL for display, or "" if the agent has no port.
func address(n *Node) string {
	if n.Connection != nil {
		return ""
	}
	return n.AgentURL
}
