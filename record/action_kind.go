package record

import (
	"slices"
	"strings"
)

// This file describes the built-in action kinds, so that the run engine does not have to refer to any of them by name.

// IsTestAction reports whether kind is one of the built-in test actions, which change nothing on a node.
func IsTestAction(kind string) bool { return strings.HasPrefix(kind, "agent.replicante.io/test.") }

// ResultLost reports whether the node's agent has forgotten work that the action left pending. Such work is lost if the agent gets a
// new journal. Only a rejoin leaves work pending.
func (a *Action) ResultLost(node *Node) bool {
	return a.Kind == ActionRejoin && a.JournalID != "" && node.JournalID != "" && a.JournalID != node.JournalID
}

// AppliesTo reports whether the caveat applies to an action with the given kind and effect, on a node with the given status.
func (c *Caveat) AppliesTo(kind string, effect Effect, status Status) bool {
	if kind == ActionLeave && (status == StatusUnavailable || status == StatusUnreachable) {
		return false // the node is down, so its caveat is stale; the failover rule protects the node instead
	}
	if len(c.Actions) > 0 {
		return slices.Contains(c.Actions, kind)
	}
	return effect.TakesOut()
}

// ExcludesNode reports whether the built-in playbooks leave a node with this caveat out of their targets.
func (c *Caveat) ExcludesNode() bool { return c.Code == CodeNoHandOver }
