package start

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/cmdline"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// argumentsTimeout is how long a start waits for agents to report the arguments that their actions declare.
const argumentsTimeout = 3 * time.Second

// checkArguments refuses a new run if an agent would reject one of its arguments or secrets. Otherwise the run would fail on that
// node, perhaps after changing other nodes. An agent that does not respond in time causes no refusal, because it validates each action
// anyway.
func (s *Starter) checkArguments(ctx context.Context, create *record.Commit, spec *playbook.Spec, known []record.Node, selected map[string]bool) error {
	var kinds []string
	needed := map[string][]string{} // the secrets that the steps pass, by action
	for _, step := range spec.AllSteps {
		kinds = append(kinds, step.Action)
		if step.Args.NamesSecrets() {
			needed[step.Action] = append(needed[step.Action], step.Args.Secrets()...)
		}
	}
	var declaring []record.Node
	for i := range known {
		if n := &known[i]; selected[n.NodeID] && n.Present && (len(needed) > 0 || declaresAny(n, kinds)) {
			declaring = append(declaring, *n)
		}
	}
	if len(declaring) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, argumentsTimeout)
	defer cancel()
	declared := s.fleet.Inventory.AskArguments(ctx, declaring, kinds)
	cluster := s.fleet.Rules.For(create.Run.Cluster).Document
	declares := func(node, action string) bool { return len(declared[node].Args[action]) > 0 }
	for f := range policy.ForeseeArgs(create, spec, cluster, known, declares) {
		if err := refusedArgument(&f, declared[f.Node].Args[f.Step.Action]); err != nil {
			return &record.RejectedError{Code: record.CodeArgumentRefused, Data: record.Document{
				"node": f.Node, "stage": f.Stage, "step": f.Step.Name, "error": record.CleanText(err.Error(), record.MaxReason)}}
		}
	}
	restricts := func(node, action string) bool { return needed[action] != nil && declared[node].Secrets[action] != nil }
	return refuseSecrets(policy.ForeseeSteps(create, spec, cluster, known, restricts), declared)
}

// refuseSecrets refuses a run that passes a secret to an action without it. The refusal is about the first such action and node, and its
// line has all secrets that the action needs there.
func refuseSecrets(steps iter.Seq2[policy.Foreseen, func() playbook.Vars], declared map[string]wire.ActionsInfo) error {
	var first policy.Foreseen
	var lacking []string
	for f := range steps {
		for _, name := range f.Step.Args.Secrets() {
			if slices.Contains(declared[f.Node].Secrets[f.Step.Action], name) {
				continue
			}
			if lacking == nil {
				first = f
			}
			if f.Node == first.Node && f.Step.Action == first.Step.Action {
				lacking = append(lacking, name)
			}
		}
	}
	if lacking == nil {
		return nil
	}
	const maxLine = 4 << 10
	return &record.RejectedError{Code: record.CodeSecretNotGiven, Data: record.Document{"node": first.Node, "stage": first.Stage, "step": first.Step.Name,
		"action": strings.TrimPrefix(first.Step.Action, record.CommandPrefix), "secret": lacking[0],
		"line": record.CleanText(wire.SecretsLine(declared[first.Node].Secrets[first.Step.Action], lacking), maxLine)}}
}

// declaresAny reports whether a node's key says that one of these actions declares arguments.
func declaresAny(n *record.Node, kinds []string) bool {
	return slices.ContainsFunc(n.Kinds, func(reported string) bool {
		kind, declares := wire.KindWithArgs(reported)
		return declares && slices.Contains(kinds, kind)
	})
}

func refusedArgument(f *policy.Foreseen, declared map[string]wire.Argument) error {
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if slices.Contains(f.Later, name) {
			continue
		}
		given, _ := json.Marshal(f.Args[name]) // a Document has only JSON values
		secret := slices.ContainsFunc(f.Secrets, func(ref record.SecretRef) bool { return ref.Path == "/"+name })
		if _, err := cmdline.Argument(declared[name]).Value(name, given, secret); err != nil {
			return err
		}
	}
	return nil
}
