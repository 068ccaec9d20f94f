package controller

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/cmdline"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkArguments refuses a new run that would give a node an argument which its agent does not allow. The run would otherwise fail there,
// perhaps after it has changed other nodes. An agent that does not answer in time is no reason to refuse: it checks each action itself.
func (t *term) checkArguments(ctx context.Context, create *record.Commit, spec *playbook.Spec, known []record.Node, selected map[string]bool) error {
	var kinds []string
	for _, step := range spec.AllSteps {
		kinds = append(kinds, step.Action)
	}
	var declaring []record.Node
	for i := range known {
		if n := &known[i]; selected[n.NodeID] && n.Present && declaresAny(n, kinds) {
			declaring = append(declaring, *n)
		}
	}
	if len(declaring) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, digestPatience)
	defer cancel()
	declared := t.shared.Inventory.AskArguments(ctx, declaring, kinds)
	declares := func(node, action string) bool { return len(declared[node][action]) > 0 }
	for f := range policy.ForeseeArgs(create, spec, t.rules.of(create.Run.Cluster).Document, known, declares) {
		if err := refusedArgument(&f, declared[f.Node][f.Step.Action]); err != nil {
			return &record.RejectedError{Code: record.CodeArgumentRefused, Data: record.Document{
				"node": f.Node, "stage": f.Stage, "step": f.Step.Name, "error": record.CleanText(err.Error(), record.MaxReason)}}
		}
	}
	return nil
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
