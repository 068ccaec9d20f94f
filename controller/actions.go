package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxAsked and askPatience bound the question of which actions agents know: to how many it is put, and how long a start waits for the
	// answers.
	maxAsked    = 64
	askPatience = time.Second
	// maxNamed is how many nodes, and maxListed how many actions, a refusal names.
	maxNamed  = 3
	maxListed = 20
)

// actionUse is a step that needs an action, or a feature of its agent, and whether every node gets to it: neither targets nor when leave nodes out.
type actionUse struct {
	action, stage, step string
	everywhere          bool
}

// actionUses are the actions and features that a playbook needs, each once: by a step that every node gets to, if there is one. Full has the full names
// of short ones.
func actionUses(spec *playbook.Spec, full map[string]string) []actionUse {
	var uses []actionUse
	stages := spec.Stages
	if m := spec.Maintenance; m != nil { // any node may have to run these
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
					if !known && !step.IsWait() && everywhere == (stage.Targets == nil && step.When == nil) {
						uses = append(uses, actionUse{action, stage.Name, step.Name, everywhere})
					}
				}
			}
		}
	}
	return uses
}

// fullActions are the full names of short actions that are commands of agents: of those that a node reports with the prefix of commands, and none
// without it. What agents of others know under a short name keeps its meaning.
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

// resolveActions returns the spec for a run: a copy of its playbook's in which every command has its full name. So all that follows, and every agent and
// replica, sees one name only.
//
// It refuses a run with an action that some node would surely get and does not know, or that no node knows. Nodes report their
// actions in their keys; before a refusal, and if a key does not report them, agents are asked. What agents of others know, which have
// no such answer, is not known: they are no reason for a refusal.
// It gives spec the same names.
func (t *term) resolveActions(ctx context.Context, document record.Document, spec *playbook.Spec, known []record.Node) (record.Document, error) {
	short := spec.ShortActions()
	full := fullActions(short, known)
	if doubtful := doubtfulNodes(actionUses(spec, full), known); len(doubtful) > 0 {
		latest, answers := t.askActions(ctx, known, doubtful)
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

// askActions asks the agents of doubtful nodes for their actions. It returns their answers by node, and all nodes with what is known now.
func (t *term) askActions(ctx context.Context, known, doubtful []record.Node) (latest []record.Node, answers map[string][]string) {
	asking, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	answers = t.shared.Inventory.AskActions(asking, doubtful)
	asked := map[string]bool{}
	for i := range doubtful {
		asked[doubtful[i].NodeID] = true
	}
	latest = slices.Clone(known)
	for i := range latest {
		if n := &latest[i]; asked[n.NodeID] {
			n.Kinds = answers[n.NodeID]
		}
	}
	return latest, answers
}

// refuseUnknown refuses a run with actions or features that nodes do not know.
func refuseUnknown(uses []actionUse, latest []record.Node, answers map[string][]string) error {
	unknown := unknownActions(uses, latest, answers)
	for _, one := range unknown { // an agent that is too old for one step is so for the run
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
			"cluster": latest[0].ClusterID, "unknown": actions, "known": knownActions(answers), "too_old": beforeBuiltins(latest)}}
	}
	return nil
}

// beforeBuiltins names a few nodes whose agents are too old for built-in actions, each with its version. Later agents report their upkeep
// with their first status, unless they are simulated, and simulated ones have the version of the replica.
func beforeBuiltins(nodes []record.Node) []any {
	old := []any{}
	for i := 0; i < len(nodes) && len(old) < maxNamed; i++ {
		n := &nodes[i]
		if n.Present && n.Upkeep == nil && n.Status != record.StatusUnknown && n.AgentVersion != "" && n.AgentVersion != version.Text() {
			old = append(old, n.NodeID+" ("+n.AgentVersion+")")
		}
	}
	return old
}

// doubtfulNodes are those to ask: that lack an action by their keys, if that could be a reason to refuse it, and then those whose keys
// do not report any.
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

// unknownActions are the actions to refuse. Of each, a node that lacks it has just said so.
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
				"nodes": asked[:min(len(asked), maxNamed)], "count": int64(lacking), "of": int64(len(nodes))}
			if meant := meantAction(use.action, answers); meant != "" {
				one["meant"] = meant
			}
			unknown = append(unknown, one)
		}
	}
	return unknown
}

// meantAction is the action that was probably meant by one that agents do not know, or "": one of the same name with another prefix, or
// of a similar name. It is as short as what was written.
func meantAction(action string, answers map[string][]string) string {
	meant := nearestAction(action, answers)
	if strings.Contains(action, "/") {
		return meant
	}
	return strings.TrimPrefix(meant, record.CommandPrefix)
}

func nearestAction(action string, answers map[string][]string) string {
	var names []string
	kinds := map[string]string{} // by name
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

// actionName is an action without its prefix.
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

// knownActions are some of the actions that the agents know which were asked.
func knownActions(answers map[string][]string) []any {
	listed := []any{}
	for _, kind := range sortedKinds(answers) {
		if len(listed) == maxListed {
			break
		}
		listed = append(listed, kind)
	}
	return listed
}
