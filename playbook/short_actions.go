package playbook

import (
	"cmp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// ShortActions returns the distinct action names that have no prefix. If an agent reports an action with exactly such a name, the
// name refers to that action. Otherwise it refers to a command in the agents' configuration.
func (s *Spec) ShortActions() []string {
	var names []string
	for _, step := range s.AllSteps {
		if !step.IsWait() && !strings.Contains(step.Action, "/") && !slices.Contains(names, step.Action) {
			names = append(names, step.Action)
		}
	}
	return names
}

// WithActions returns a copy of a stored spec with its actions renamed. The second argument maps old names to new names.
func WithActions(spec record.Document, full map[string]string) (record.Document, error) {
	normal, err := record.Normalize(spec)
	if err != nil {
		return nil, err
	}
	document, _ := normal.(map[string]any)
	stages, _ := document["stages"].([]any)
	maintenance, _ := document["maintenance"].(map[string]any)
	for _, stage := range slices.Concat(stages, []any{maintenance["enter"], maintenance["exit"]}) {
		stage, _ := stage.(map[string]any)
		for _, key := range []string{"steps", "rollback"} {
			steps, _ := stage[key].([]any)
			for _, step := range steps {
				step, _ := step.(map[string]any)
				if name, _ := step["action"].(string); full[name] != "" {
					step["action"] = full[name]
				}
			}
		}
	}
	return document, nil
}

// SetActions renames the actions of the parsed spec in place. This avoids having to parse the result of WithActions again.
func (s *Spec) SetActions(full map[string]string) {
	for _, step := range s.AllSteps {
		step.Action = cmp.Or(full[step.Action], step.Action)
	}
}
