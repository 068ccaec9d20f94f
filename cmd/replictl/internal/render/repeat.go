package render

import (
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// A suggestion that repeats a request keeps all its parts. Without the nodes and params, it could stop more servers than the user has
// asked for. Without the earlier overrides, it would be refused again.

// OverrideAtStart suggests the command that repeats a start with more overrides.
func OverrideAtStart(start record.RunRequest, rules ...record.Rule) Suggestion {
	line := startLine(start)
	if start.OverrideLimit {
		line += " --override-limit"
	}
	return withOverrides(line, start.OverrideFreeze, start.Override, rules)
}

// OverrideInPlan suggests the command that repeats a plan with more overrides. The argument file is that of --file, or "".
func OverrideInPlan(start record.RunRequest, file string, rules ...record.Rule) Suggestion {
	line := "plan " + requestWords(start)
	if file != "" {
		line += " --file " + escape.Shell(file)
	}
	if start.OverrideLimit {
		line += " --override-limit"
	}
	return Suggest("see what that run would do", line+overrideWords(start.OverrideFreeze, slices.Concat(start.Override, rules)))
}

// OverrideFreezeAtStart suggests what to type after a freeze has refused a start.
func OverrideFreezeAtStart(start record.RunRequest) []Suggestion {
	start.OverrideFreeze = true
	return []Suggestion{Suggest("see the freezes", "freeze list"), OverrideAtStart(start)}
}

// OverrideAtHold suggests the command that repeats the request for a hold with more overrides.
func OverrideAtHold(node record.NodeKey, holder string, ask record.HoldRequest, rules ...record.Rule) Suggestion {
	line := "node hold " + escape.Shell(node.Node) + " --cluster " + escape.Shell(node.Cluster)
	if holder != "" {
		line += " --holder " + escape.Shell(holder)
	}
	if ask.Machine {
		line += " --machine"
	}
	if ask.For != record.DefaultHoldFor.String() {
		line += " --for " + ask.For
	}
	return withOverrides(line, ask.OverrideFreeze, ask.Override, rules)
}

// overrideWords returns the flags for overrides, each after a space.
func overrideWords(freeze bool, rules []record.Rule) (words string) {
	if freeze {
		words = " --override-freeze"
	}
	for _, rule := range rules {
		words += " --override " + string(rule)
	}
	return words
}

func withOverrides(line string, freeze bool, given, more []record.Rule) Suggestion {
	line += overrideWords(freeze, slices.Concat(given, more))
	purpose := "start the run anyway"
	if len(more) == 1 {
		purpose = overridePurposes[more[0]]
	} else if len(more) > 1 {
		purpose = "continue and accept all of that"
	}
	return Suggest(purpose, line+" --reason WHY")
}

func startLine(start record.RunRequest) string { return "run start " + requestWords(start) }

// requestWords returns the arguments that "run start" and "plan" share, without the overrides.
func requestWords(start record.RunRequest) string {
	words := []string{start.Playbook, "--cluster", start.Cluster}
	if start.Revision != 0 {
		words = append(words, "--revision", fmt.Sprint(start.Revision))
	}
	for _, name := range slices.Sorted(maps.Keys(start.Params)) {
		words = append(words, "-p", fmt.Sprint(name, "=", start.Params[name]))
	}
	for _, node := range start.Nodes {
		words = append(words, "--node", node)
	}
	if start.Where != "" {
		words = append(words, "--where", start.Where)
	}
	return escape.Shell(words...)
}

// sameRequest returns a request for the work of a run, without its overrides and empty params.
func sameRequest(run *record.Run) record.RunRequest {
	params := maps.Clone(run.Params)
	maps.DeleteFunc(params, func(_ string, value any) bool { return value == "" })
	return record.RunRequest{Playbook: run.Playbook.Name, Cluster: run.Cluster, Params: params, Nodes: run.Nodes, Where: run.Where}
}
