package record

import (
	"slices"
	"strings"
)

// This file describes the built-in action kinds, so that the run engine does not have to refer to any of them by name.

// ActionPrefix begins the names of the built-in actions.
const ActionPrefix = "agent.replicante.io/"

// BuiltinActions lists all built-in actions, including the test actions.
var BuiltinActions = []string{ActionHandOver, ActionRestart, ActionPrepareUpgrade, ActionUpgrade, ActionPrepareSeries, ActionUpgradeSeries,
	ActionPreparePatch, ActionPatch, ActionReboot, ActionLeave, ActionRejoin, ActionAfterStart, ActionCheckStart,
	ActionPrefix + "test.success", ActionPrefix + "test.fail", ActionPrefix + "test.loop"}

// IsTestAction reports whether kind is one of the built-in test actions, which change nothing on a node.
func IsTestAction(kind string) bool { return strings.HasPrefix(kind, ActionPrefix+"test.") }

// IsCommand reports whether kind runs a command of the agent's file.
func IsCommand(kind string) bool { return strings.HasPrefix(kind, CommandPrefix) }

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
	if len(c.Actions) > 0 { // a user's own command reboots the machine just as well, but only the built-in action promises a start at boot
		return slices.Contains(c.Actions, kind) || effect == EffectReboot && c.Key.OfBoot() && c.Code != CodeUnsupported
	}
	return effect.TakesOut()
}

// ExcludesNode reports whether the built-in playbooks leave a node with this caveat out of their targets.
func (c *Caveat) ExcludesNode() bool { return c.Code == CodeNoHandOver }

// StartsServer reports whether a built-in action restarts the server, and starts it if it is down.
func StartsServer(kind string) bool {
	return kind == ActionRestart || kind == ActionUpgrade || kind == ActionUpgradeSeries || kind == ActionReboot
}

// LeavesStartUnchecked reports whether a built-in action ends before the start that it causes, so that a later step has to compare it.
func LeavesStartUnchecked(kind string) bool { return kind == ActionReboot }

// Installed returns the package changes that the action has made, such as "libssl3 3.0.15 -> 3.0.17". The second result is true if a
// user's command has taken the place of the installer, so that the changes are unknown.
func (a *Action) Installed() (changes []string, byCommand bool) {
	if a.Kind != ActionUpgrade && a.Kind != ActionUpgradeSeries && a.Kind != ActionPatch {
		return nil, false
	}
	listed, _ := a.Payload["changes"].([]any)
	for _, item := range listed {
		if change, is := item.(string); is {
			changes = append(changes, change)
		}
	}
	return changes, a.Payload["by_command"] == true
}

// LastingPayload returns the part of the payload that stays true after a later attempt of the step, or nil.
func (a *Action) LastingPayload() Document {
	if changes, byCommand := a.Installed(); changes == nil && !byCommand {
		return nil
	}
	return a.Payload
}

// Postponed reports whether the agent has postponed the action, and so has not stopped its server.
func (a *Action) Postponed() bool { return a.Error != nil && a.Error.Code == CodePostponed }

// Refused reports whether the agent has postponed or refused the action before it stopped its server.
func (a *Action) Refused() bool {
	return a.Error != nil && slices.Contains([]string{CodePostponed, CodeBadStart}, a.Error.Code)
}

// HasDowntime reports whether a stop of the node is known to interrupt clients.
func (n *Node) HasDowntime() bool {
	return slices.ContainsFunc(n.Upkeep.AllCaveats(), func(c Caveat) bool { return c.Code == CodeDowntime })
}

// StopsInPlace reports whether the action causes downtime that its run has announced. The node has the facts from before the action.
func (a *Action) StopsInPlace(node *Node) bool {
	return node.HasDowntime() && a.Kind != ActionHandOver || a.Args["in_place"] == true && node.Role == RolePrimary
}

// HandedOver reports whether the action is a hand-over that has succeeded.
func (a *Action) HandedOver() bool { return a.Kind == ActionHandOver && a.State == ActionDone }

// GivesUpRole reports whether the action moves the node's role of primary. A built-in stop does that too, if no step has done it before.
func (a *Action) GivesUpRole(node *Node) bool {
	return a.MovesRole(node) || slices.Contains(StopActions, a.Kind) && node.hasRoleToMove()
}

func (n *Node) hasRoleToMove() bool {
	return n.Role == RolePrimary && (n.Upkeep == nil || !n.Upkeep.StopsInPlace)
}

// MovesRole reports whether the action is a hand-over on a node that has a role to move.
func (a *Action) MovesRole(node *Node) bool {
	return a.Kind == ActionHandOver && node.hasRoleToMove()
}

// ChangedNeighbours returns the paths of the neighbours whose packages a later action of the given kind will change. The second result is
// false unless this action has found that out.
func (a *Action) ChangedNeighbours(later string) (paths []any, known bool) {
	paths, known = a.Payload["neighbours"].([]any)
	return paths, known && a.Kind == ActionPrepareUpgrade && later == ActionUpgrade
}
