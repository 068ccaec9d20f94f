package node

import (
	"strings"

	"github.com/replicante-io/playbooks/agent"
)

// maxKinds bounds the bytes of the kinds of actions in a node's key. If an agent has more, the leader asks it for them.
const maxKinds = 8 << 10

// reloadWarning leaves out the error, which may quote the agent's file.
const reloadWarning = "the last reload has failed, so the agent keeps its earlier actions, secrets and probe; its log says why"

// Reload gives the agent a new setup, and puts that into the node's key at once. After an error nothing has changed.
func (n *Node) Reload(setup agent.Setup) error {
	if err := n.agent.Reload(setup); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reportSetup()
	n.updateAtOnce()
	return nil
}

// SetReloadFailed adds a warning to the node's status_reason, or removes it.
func (n *Node) SetReloadFailed(failed bool) {
	warning := ""
	if failed {
		warning = reloadWarning
	}
	n.setWarning(&n.stale, warning)
}

// reportSetup puts the agent's setup into what is reported. The caller holds mu.
func (n *Node) reportSetup() {
	setup := n.agent.Setup()
	n.reported.NoProbe, n.reported.Effects = setup.Probe == nil, n.agent.Effects()
	n.reported.ProbeTimeout, n.reported.Kinds = "", nil
	if setup.ProbeTimeout > 0 {
		n.reported.ProbeTimeout = setup.ProbeTimeout.String()
	}
	if kinds := n.agent.Kinds(); len(strings.Join(kinds, "")) <= maxKinds {
		n.reported.Kinds = kinds
	}
}

// updateAtOnce writes the node's key without a quiet period. The caller holds mu.
func (n *Node) updateAtOnce() {
	if n.registrar != nil {
		n.registrar.UpdateAtOnce(n.reported)
	}
}
