package record

import (
	"maps"
	"slices"
	"strings"
)

const (
	// CommandPrefix is the prefix of actions that run a command from the agent's configuration.
	CommandPrefix = "external.agent.replicante.io/"
	// FeaturePrefix is the prefix of agent features. An agent reports its features in the same list as its action kinds.
	FeaturePrefix = "feature.agent.replicante.io/"
	// FeatureSecrets means that the agent resolves references to secrets in arguments.
	FeatureSecrets = FeaturePrefix + "secrets"
	// FeatureStartCheck means that the agent predicts restarts, and that its built-in actions accept the arguments start_check and
	// in_place.
	FeatureStartCheck = FeaturePrefix + "start_check"
	// FeatureSettings means that the agent reports its server's Settings on request.
	FeatureSettings = FeaturePrefix + "settings"
	// FeaturePostpone means that the agent reports on writes and other work, and can end an action with CodePostponed. Its built-in
	// actions accept the arguments run_retries and ignore_other_work.
	FeaturePostpone = FeaturePrefix + "postpone"
	// FeatureUnpredicted means that the agent compares each start with its prediction. Its built-in actions accept the argument
	// unpredicted, which lists what other nodes have shown.
	FeatureUnpredicted = FeaturePrefix + "unpredicted"
	// FeatureAnnounced means that the agent's built-in actions accept the argument announced, and report StartReport.Unchanged.
	FeatureAnnounced = FeaturePrefix + "announced"
	// FeatureDataLoss means that the agent's built-in actions accept the argument override_data_loss.
	FeatureDataLoss = FeaturePrefix + "data_loss"
	// FeatureSeries means that the agent gives a SeriesCheck on request, whether or not it allows the upgrade.
	FeatureSeries = FeaturePrefix + "series"
)

// AptActions are the built-in actions that use apt.
var AptActions = []string{ActionPrepareUpgrade, ActionUpgrade, ActionPreparePatch, ActionPatch, ActionPrepareSeries, ActionUpgradeSeries}

// KnownArgs filters out the arguments that the node's agent lacks the feature for. It does not modify its input.
func (n *Node) KnownArgs(kind string, args Document) Document {
	if AllowedBy[kind] == "" || n.ChecksStarts() {
		return args
	}
	known := maps.Clone(args)
	delete(known, "in_place")
	return known
}

// AgentsTooOld returns the error CodeAgentTooOld if any of the nodes has a registered agent that is too old, and otherwise nil.
func AgentsTooOld(nodes ...Node) *Error {
	const maxOthers = 10
	var data Document
	var others []any
	count := int64(0)
	for i := range nodes {
		switch n := &nodes[i]; {
		case !n.AgentTooOld || !n.Present:
			continue
		case data == nil:
			data = Document{"node": n.NodeID, "version": n.AgentVersion}
		case len(others) < maxOthers:
			others = append(others, n.NodeID)
			data["others"] = others
		}
		count++
	}
	if data == nil {
		return nil
	}
	data["count"] = count
	return &Error{Code: CodeAgentTooOld, Data: data}
}

// ChecksStarts reports whether the node's agent has FeatureStartCheck.
func (n *Node) ChecksStarts() bool { return slices.Contains(n.Kinds, FeatureStartCheck) }

// WithStartCheck adds the argument start_check if the action and the node's agent accept it. It does not modify its input.
func (n *Node) WithStartCheck(kind string, args Document, check StartCheck) Document {
	accepts := slices.Contains(StopActions, kind) || kind == ActionHandOver || kind == ActionCheckStart
	if !accepts || !n.ChecksStarts() {
		return args
	}
	with := maps.Clone(args)
	with["start_check"] = string(check)
	return with
}

// WithUnpredicted adds the argument unpredicted if there are changes, and the action and the node's agent accept them. It does not
// modify its input.
func (n *Node) WithUnpredicted(kind string, args Document, changes []UnpredictedChange) Document {
	if len(changes) == 0 || !slices.Contains(StopActions, kind) && kind != ActionHandOver || !slices.Contains(n.Kinds, FeatureUnpredicted) {
		return args
	}
	with := Document{}
	maps.Copy(with, args)
	with["unpredicted"] = unpredictedData(changes)
	return with
}

// WithAnnounced adds the argument announced if there are changes, and the action checks a start on an agent that accepts them. It does
// not modify its input.
func (n *Node) WithAnnounced(kind string, args Document, changes []SettingChange) Document {
	if len(changes) == 0 || !comparesStart(kind) || !slices.Contains(n.Kinds, FeatureAnnounced) {
		return args
	}
	var list []any
	for _, c := range changes {
		list = append(list, map[string]any{"name": c.Name, "before": c.Before, "after": c.After, "hidden": c.Hidden})
	}
	with := Document{}
	maps.Copy(with, args)
	with["announced"] = list
	return with
}

// WithHeld adds the argument held, which names the neighbours that the run holds, if the action may affect a neighbour that the agent
// reports. The agent then affects no other. It does not modify its input.
func (n *Node) WithHeld(kind string, args Document, run *Run, held []string) Document {
	if !n.SharesMachine() || run.Overrides(RuleSharedMachine) || kind != ActionRestart && !slices.Contains(MachineActions, kind) {
		return args
	}
	list := []any{}
	for _, path := range held {
		list = append(list, path)
	}
	with := Document{}
	maps.Copy(with, args)
	with["held"] = list
	return with
}

// WithDataLoss adds the argument override_data_loss if the run overrides that rule, and the action checks a start on an agent that accepts
// it. It does not modify its input.
func (n *Node) WithDataLoss(kind string, args Document, run *Run) Document {
	if !run.Overrides(RuleDataLoss) || !comparesStart(kind) || !slices.Contains(n.Kinds, FeatureDataLoss) {
		return args
	}
	with := Document{"override_data_loss": true}
	maps.Copy(with, args)
	return with
}

func comparesStart(kind string) bool {
	return kind == ActionRestart || kind == ActionUpgrade || kind == ActionUpgradeSeries || kind == ActionCheckStart
}

// Postpones reports whether the node's agent has FeaturePostpone.
func (n *Node) Postpones() bool { return slices.Contains(n.Kinds, FeaturePostpone) }

// WithPostponing adds the arguments of FeaturePostpone if the action and the node's agent accept them. It does not modify its input.
func (n *Node) WithPostponing(kind string, args Document, runRetries int, ignoreOtherWork bool) Document {
	if !slices.Contains(StopActions, kind) && kind != ActionHandOver || !n.Postpones() {
		return args
	}
	with := Document{}
	maps.Copy(with, args)
	with["run_retries"], with["ignore_other_work"] = int64(runRetries), ignoreOtherWork
	return with
}

func isFeature(kind string) bool { return strings.HasPrefix(kind, FeaturePrefix) }

// ActionKinds filters the agent features out of a list of action kinds. It does not modify its input.
func ActionKinds(kinds []string) []string {
	if !slices.ContainsFunc(kinds, isFeature) {
		return kinds
	}
	return slices.DeleteFunc(slices.Clone(kinds), isFeature)
}
