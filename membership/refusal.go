package membership

import (
	"cmp"
	"strings"
)

// Refusal is an agent that is not registered as its node, because another agent is. A machine and its clone are such a pair.
type Refusal struct {
	// Agent has the ids, the address, the journal and the machine of the refused agent, and no facts.
	Agent Node
	// Key identifies the refusal; of one that is over, only Key and the ids are known.
	Key  string
	Over bool
}

// refused is below the key of a node. Below it, each refused agent has a key on its own lease.
const refused = "/refused/"

// refusedKey is the key of a refused agent, below the key of its node.
func refusedKey(node string, agent *Node) string {
	return node + refused + cmp.Or(agent.MachineID, agent.JournalID) + "." + agent.BootID
}

// refusal is what the key of a refused agent says.
func refusal(n *Node) Node {
	return Node{NodeID: n.NodeID, ClusterID: n.ClusterID, AgentURL: n.AgentURL, JournalID: n.JournalID, AgentVersion: n.AgentVersion,
		StartTS: n.StartTS, BootID: n.BootID, MachineID: n.MachineID, Machine: n.Machine}
}

// refusedIDs returns the ids of the node that a refused agent wants to be; ok is false for other keys.
func refusedIDs(prefix, key string) (cluster, node string, ok bool) {
	of, _, ok := strings.Cut(key, refused)
	if !ok {
		return "", "", false
	}
	cluster, node, err := ids(prefix, of)
	return cluster, node, err == nil
}

// otherMachine reports whether two agents run on different machines, or on different copies of a data directory. Agents of earlier versions
// do not say where they run.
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

// address is the URL of an agent for people; "" if it has no port.
func address(n *Node) string {
	if n.Connection != nil {
		return ""
	}
	return n.AgentURL
}
