package start

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// A start asks at most maxAsked agents which actions they know, and waits up to actionsTimeout for their responses.
	maxAsked       = 64
	actionsTimeout = time.Second
	// A refusal or warning names at most MaxNamed examples, and lists at most MaxListed items.
	MaxNamed  = 3
	MaxListed = 20
)

// actionUse records that a step needs an action or an agent feature. The field everywhere is true if every node runs the step,
// because neither `targets` nor `when` restricts it.
type actionUse struct {
	action, stage, step string
	everywhere          bool
}

// actionUses returns one use for each action and feature that a playbook needs. It prefers a step that every node runs. The argument
// full maps short action names to full names.
func actionUses(spec *playbook.Spec, full map[string]string) []actionUse {
	var uses []actionUse
	stages := spec.Stages
	if m := spec.Maintenance; m != nil { // any node may have to run the maintenance steps
		stages = slices.Concat(stages, []playbook.Stage{{Name: m.Enter.Name, Steps: m.Enter.Steps}, {Name: m.Exit.Name, Steps: m.Exit.Steps}})
	}
	for _, everywhere := range []bool{true, false} {
		for _, stage := range stages {
			for _, step := range stage.Steps {
				needed := []string{cmp.Or(full[step.Action], step.Action)}
				if step.Args.NamesSecrets() {
					needed = append(needed, record.FeatureSecrets)
				}
				for _, action := range needed {
					known := slices.ContainsFunc(uses, func(u actionUse) bool { return u.action == action })
					if !known && !step.IsWait() && !step.IsFollowUp() && everywhere == (stage.Targets == nil && step.When == nil) {
						uses = append(uses, actionUse{action, stage.Name, step.Name, everywhere})
					}
				}
			}
		}
	}
	return uses
}

// fullActions maps short action names to the full names of agents' commands. A name is mapped if some node reports it with
// record.CommandPrefix, and no node reports it without. So a short name that a third-party agent reports keeps its meaning.
func fullActions(names []string, nodes ...[]record.Node) map[string]string {
	full := map[string]string{}
	all := slices.Concat(nodes...)
	for _, name := range names {
		if command := record.CommandPrefix + name; !anyKnows(all, name) && anyKnows(all, command) {
			full[name] = command
		}
	}
	return full
}

// resolveActions returns a copy of a playbook's document in which every command has its full name, and sets the same names in
// spec. From then on, all agents and replicas see only the full names.
//
// It refuses the run if no node knows an action, or if any node lacks an action that it is certain to receive. Nodes list their
// actions in their etcd keys. An agent is asked directly before a refusal, or if its key has no list. A third-party agent that
// cannot list its actions never causes a refusal.
func (s *Starter) resolveActions(ctx context.Context, document record.Document, spec *playbook.Spec, known []record.Node) (record.Document, error) {
	short := spec.ShortActions()
	full := fullActions(short, known)
	if doubtful := doubtfulNodes(actionUses(spec, full), known); len(doubtful) > 0 {
		latest, answers := s.askActions(ctx, known, doubtful)
		full = fullActions(short, known, latest)
		if err := refuseUnknown(actionUses(spec, full), latest, answers); err != nil {
			return nil, err
		}
	}
	if len(full) == 0 {
		return document, nil
	}
	spec.SetActions(full)
	return playbook.WithActions(document, full)
}

// askActions asks the agents of doubtful nodes for their actions. It returns an updated copy of the known nodes, and the responses
// by node. The list in a node's key stands in for a response that does not come in time.
func (s *Starter) askActions(ctx context.Context, known, doubtful []record.Node) (latest []record.Node, answers map[string][]string) {
	asking, cancel := context.WithTimeout(ctx, actionsTimeout)
	defer cancel()
	answers = s.fleet.Inventory.AskActions(asking, doubtful)
	for i := range doubtful {
		if n := &doubtful[i]; answers[n.NodeID] == nil && n.Kinds != nil {
			answers[n.NodeID] = n.Kinds
		}
	}
	latest = slices.Clone(known)
	for i := range latest {
		if kinds := answers[latest[i].NodeID]; kinds != nil {
			latest[i].Kinds = kinds
		}
	}
	return latest, answers
}

// refuseUnknown refuses a run with actions or features that nodes do not know.
func refuseUnknown(uses []actionUse, latest []record.Node, answers map[string][]string) error {
	unknown := unknownActions(uses, latest, answers)
	for _, one := range unknown { // if an agent is too old for one step, it is too old for the run
		if feature, lacks := strings.CutPrefix(one["action"].(string), record.FeaturePrefix); lacks {
			about := record.Document{"cluster": latest[0].ClusterID, "feature": feature}
			for _, key := range []string{"stage", "step", "nodes", "count", "of"} {
				about[key] = one[key]
			}
			return &record.RejectedError{Code: record.CodeUnknownFeature, Data: about}
		}
	}
	if len(unknown) > 0 {
		actions := make([]any, len(unknown))
		for i := range unknown {
			actions[i] = unknown[i]
		}
		return &record.RejectedError{Code: record.CodeUnknownAction, Data: record.Document{
			"cluster": latest[0].ClusterID, "unknown": actions, "known": knownActions(answers)}}
	}
	return nil
}

// doubtfulNodes returns the nodes whose agents must be asked for their actions. A node's etcd key normally lists them.
// Nodes that seem to lack a required action come first, because they could prevent the start. Nodes without a list follow.
func doubtfulNodes(uses []actionUse, known []record.Node) []record.Node {
	var refusable []string
	for _, use := range uses {
		if use.everywhere || !anyKnows(known, use.action) {
			refusable = append(refusable, use.action)
		}
	}
	var lacking, silent []record.Node
	for i := range known {
		n := &known[i]
		switch {
		case !n.Present:
		case n.Kinds == nil:
			silent = append(silent, *n)
		case slices.ContainsFunc(refusable, func(action string) bool { return !slices.Contains(n.Kinds, action) }):
			lacking = append(lacking, *n)
		}
	}
	all := append(lacking, silent...)
	return all[:min(len(all), maxAsked)]
}

func anyKnows(nodes []record.Node, action string) bool {
	for i := range nodes {
		if slices.Contains(nodes[i].Kinds, action) {
			return true
		}
	}
	return false
}

// unknownActions returns the actions for which the run must be refused. An action is included only if a node that was just asked
// lacks it.
func unknownActions(uses []actionUse, nodes []record.Node, answers map[string][]string) []map[string]any {
	var unknown []map[string]any
	for _, use := range uses {
		lacking, asked, undecided := 0, []any{}, false
		for i := range nodes {
			n := &nodes[i]
			if slices.Contains(n.Kinds, use.action) || n.Kinds == nil || use.everywhere && !n.Present {
				undecided = true
				continue
			}
			lacking++
			if answers[n.NodeID] != nil {
				asked = append(asked, n.NodeID)
			}
		}
		if len(asked) > 0 && (use.everywhere || !undecided) {
			one := map[string]any{"action": use.action, "stage": use.stage, "step": use.step,
				"nodes": asked[:min(len(asked), MaxNamed)], "count": int64(lacking), "of": int64(len(nodes))}
			if meant := meantAction(use.action, answers); meant != "" {
				one["meant"] = meant
			}
			unknown = append(unknown, one)
		}
	}
	return unknown
}

// meantAction suggests a replacement for an unknown action, or returns "". The suggestion has the same name with another prefix,
// or a similar name. If the unknown action is a short name, a command is suggested by its short name too.
func meantAction(action string, answers map[string][]string) string {
	meant := nearestAction(action, answers)
	if strings.Contains(action, "/") {
		return meant
	}
	return strings.TrimPrefix(meant, record.CommandPrefix)
}

func nearestAction(action string, answers map[string][]string) string {
	var names []string
	kinds := map[string]string{} // maps an action's name to its kind
	for _, kind := range sortedKinds(answers) {
		if name := actionName(kind); kind != action && kinds[name] == "" {
			names = append(names, name)
			kinds[name] = kind
		}
	}
	if kind := kinds[actionName(action)]; kind != "" {
		return kind
	}
	return kinds[spelling.Nearest(actionName(action), names)]
}

// actionName returns an action without its prefix.
func actionName(action string) string {
	if _, name, prefixed := strings.Cut(action, "/"); prefixed {
		return name
	}
	return action
}

func sortedKinds(answers map[string][]string) []string {
	var kinds []string
	for _, answer := range answers {
		kinds = append(kinds, record.ActionKinds(answer)...)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// knownActions returns up to MaxListed of the actions in the agents' responses.
func knownActions(answers map[string][]string) []any {
	listed := []any{}
	for _, kind := range sortedKinds(answers) {
		if len(listed) == MaxListed {
			break
		}
		listed = append(listed, kind)
	}
	return listed
}
