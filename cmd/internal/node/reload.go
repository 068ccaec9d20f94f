package node

import (
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
)

// maxKindBytes limits the size of the list of action kinds in a node's key, in bytes. A larger list is omitted, and the leader
// requests it from the agent instead.
const maxKindBytes = 8 << 10

// reloadFailedWarning omits the error itself, because the error may quote the agent's config file.
const reloadFailedWarning = "the last reload has failed, so the agent keeps its earlier actions, secrets and probe; its log says why"

// Reload applies a new setup to the agent, and updates the node's key immediately. If Reload fails, nothing changes.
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
		warning = reloadFailedWarning
	}
	n.setWarning(&n.reloadWarning, warning)
}

// reportSetup copies the agent's setup into n.reported. The caller holds mu.
func (n *Node) reportSetup() {
	setup := n.agent.Setup()
	n.reported.NoProbe, n.reported.Effects = setup.Probe == nil, n.agent.Effects()
	n.reported.ProbeTimeout, n.reported.Kinds = "", nil
	if setup.ProbeTimeout > 0 {
		n.reported.ProbeTimeout = setup.ProbeTimeout.String()
	}
	if kinds := n.agent.Kinds(); len(strings.Join(kinds, "")) <= maxKindBytes {
		n.reported.Kinds = kinds
	}
}

// updateAtOnce writes the node's key immediately, bypassing the registrar's rate limit. The caller holds mu.
func (n *Node) updateAtOnce() {
	if n.registrar != nil {
		n.registrar.UpdateAtOnce(n.reported)
	}
}
