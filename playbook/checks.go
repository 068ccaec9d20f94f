package playbook

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// defaultFinalCheck is the final_check of a run that stops a node with a driver.
const defaultFinalCheck = time.Minute

// Checks are what a run adds to its copy of a playbook, because it stops nodes with a driver. Only the nodes' agents know which commands
// stop a server, so the playbook alone does not show that.
type Checks struct {
	Stops bool // true if any step stops such a node
	Final bool // true if the run needs a final check
	// After and AfterRollback name the stages whose steps, or whose rollback, must end with a comparison of the start.
	After, AfterRollback []string
}

// AddTo returns a copy of a playbook's document that has the checks. The argument spec is the compiled document.
func (c Checks) AddTo(original record.Document, spec *Spec) (record.Document, error) {
	normal, err := record.Normalize(original)
	if err != nil {
		return nil, err
	}
	document, _ := normal.(map[string]any)
	if document["start_check"] == nil {
		document["start_check"] = true
	}
	if c.Final {
		document["final_check"] = defaultFinalCheck.String()
	}
	stages, _ := document["stages"].([]any)
	for i := range spec.Stages {
		stage := &spec.Stages[i]
		written, _ := stages[i].(map[string]any)
		if steps, _ := written["steps"].([]any); slices.Contains(c.After, stage.Name) {
			written["steps"] = append(steps, comparison(stage, "check_start"))
		}
		if steps, _ := written["rollback"].([]any); slices.Contains(c.AfterRollback, stage.Name) {
			written["rollback"] = append(steps, comparison(stage, "check_rollback"))
		}
	}
	return document, nil
}

// comparison returns a step with the action check_start, which waits for the server as long as the stage's health check would. Its name
// gets a number if the stage has that name already.
func comparison(stage *Stage, name string) map[string]any {
	step := map[string]any{"name": name, "action": record.ActionCheckStart, "on_unknown": string(UnknownRetry)}
	for i := 2; slices.ContainsFunc(slices.Concat(stage.Steps, stage.Rollback), func(s Step) bool { return s.Name == step["name"] }); i++ {
		step["name"] = fmt.Sprintf("%s_%d", name, i)
	}
	if stage.Health != nil {
		step["timeout"] = stage.Health.Timeout.String()
	}
	return step
}
