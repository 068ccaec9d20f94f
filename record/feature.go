package record

import (
	"maps"
	"slices"
	"strings"
)

const (
	// CommandPrefix is what the actions begin with that are commands of an agent's configuration.
	CommandPrefix = "external.agent.replicante.io/"
	// FeaturePrefix is what the features of agents begin with, which stand among the kinds of their actions.
	FeaturePrefix = "feature.agent.replicante.io/"
	// FeatureSecrets is of agents that resolve the secrets that arguments name.
	FeatureSecrets = FeaturePrefix + "secrets"
	// FeatureAptFailures is of agents whose built-in actions fail if apt does. They also know the argument skip_failed_sources.
	FeatureAptFailures = FeaturePrefix + "apt_failures"
)

// AptActions are the built-in actions that use apt.
var AptActions = []string{ActionPrepareUpgrade, ActionUpgrade, ActionPreparePatch, ActionPatch}

// FeatureOf returns the feature that today's agents report with a built-in action, or "".
func FeatureOf(kind string) string {
	if slices.Contains(AptActions, kind) {
		return FeatureAptFailures
	}
	return ""
}

// HidesAptFailures reports whether the node's agent has a built-in action in its first version, which takes a failure of apt for success.
func (n *Node) HidesAptFailures(kind string) bool {
	return slices.Contains(AptActions, kind) && slices.Contains(n.Kinds, kind) && !slices.Contains(n.Kinds, FeatureAptFailures)
}

// KnownArgs returns the arguments of an action without those that the node's agent is too old for, and would refuse. It does not change args.
func (n *Node) KnownArgs(kind string, args Document) Document {
	if !n.HidesAptFailures(kind) {
		return args
	}
	known := maps.Clone(args)
	delete(known, "skip_failed_sources")
	return known
}

func isFeature(kind string) bool { return strings.HasPrefix(kind, FeaturePrefix) }

// ActionKinds are the kinds of actions among kinds, without the features of agents. It does not change kinds.
func ActionKinds(kinds []string) []string {
	if !slices.ContainsFunc(kinds, isFeature) {
		return kinds
	}
	return slices.DeleteFunc(slices.Clone(kinds), isFeature)
}
