package validate

import (
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// Spec is the part of a playbook that the rules need, as its author wrote it.
type Spec struct {
	Concurrency string      `bson:"concurrency"`
	Approval    any         `bson:"approval"`
	Together    any         `bson:"together"`
	Stages      []StageSpec `bson:"stages"`
	// Maintenance either contains the keys "enter" and "exit", or is empty.
	Maintenance map[string]SwitchSpec `bson:"maintenance"`
}

// SwitchSpec holds the steps that enter or exit maintenance.
type SwitchSpec struct {
	Steps []StepSpec `bson:"steps"`
}

// StageSpec is a stage of a playbook.
type StageSpec struct {
	Name           string     `bson:"name"`
	Targets        string     `bson:"targets"`
	OrderBy        string     `bson:"order_by"`
	Groups         *Groups    `bson:"groups"`
	Guard          any        `bson:"guard"`
	Pick           any        `bson:"pick"`
	Batch          any        `bson:"batch"`
	AtOnce         any        `bson:"at_once"` // only in campaigns
	MaxFailures    any        `bson:"max_failures"`
	MaxUnavailable any        `bson:"max_unavailable"`
	MinHealthy     int        `bson:"min_healthy_copies"`
	Health         any        `bson:"health"`
	Approval       any        `bson:"approval"`
	OnFailure      string     `bson:"on_failure"`
	Steps          []StepSpec `bson:"steps"`
	Rollback       []StepSpec `bson:"rollback"`
	Always         bool       `bson:"always"`
}

// Groups divides the nodes of a stage.
type Groups struct {
	By     string `bson:"by"`
	AtOnce any    `bson:"at_once"`
}

// StepSpec is a step of a stage.
type StepSpec struct {
	Name  string `bson:"name"`
	Retry struct {
		Attempts int `bson:"attempts"`
	} `bson:"retry"`
	OnUnknown string `bson:"on_unknown"`
	Timeout   string `bson:"timeout"`
	Sleep     any    `bson:"sleep"`
}

// bindBatches replaces each batch size of the form "${params.NAME}" with the value of that parameter.
func (r *Run) bindBatches() {
	for i := range r.Playbook.Spec.Stages {
		stage := &r.Playbook.Spec.Stages[i]
		if text, _ := stage.Batch.(string); strings.HasPrefix(text, "${params.") {
			stage.Batch = r.Params[strings.TrimSuffix(strings.TrimPrefix(text, "${params."), "}")]
		}
	}
}

// queues reports whether a run goes through its cluster's queue. Holds and campaigns do not, but a campaign's children do.
func (r *Run) queues() bool { return r.Campaign == nil && r.Hold == nil }

func (r *Run) exclusive() bool { return r.Playbook.Spec.Concurrency != "shared" }

// size returns the maximum size of a batch. Batches are numbered from 1, and total is the number of nodes in the stage.
func (s *StageSpec) size(batch, total int) int { return sizeAt(s.Batch, batch, total) }

// sizeAt evaluates a single size, or one entry of a list of sizes. Entries are numbered from 1, and the last entry repeats.
func sizeAt(amount any, entry, total int) int {
	if list, ok := amount.(bson.A); ok && len(list) > 0 {
		amount = list[min(max(entry, 1), len(list))-1]
	}
	if amount == nil {
		return 1
	}
	return max(1, count(amount, total))
}

// failures returns how many nodes may fail. total is the number of nodes in the stage.
func (s *StageSpec) failures(total int) int {
	if s.MaxFailures == nil {
		return 0
	}
	return count(s.MaxFailures, total)
}

// count reads a number, or a percentage, which is rounded down.
func count(amount any, total int) int {
	switch a := amount.(type) {
	case int32:
		return int(a)
	case int64:
		return int(a)
	case int:
		return a
	case float64:
		return int(a)
	case string:
		text, percent := strings.CutSuffix(a, "%")
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return 0
		}
		if percent {
			return n * total / 100
		}
		return n
	}
	return 0
}

// stage returns the named stage of the run's playbook, or nil.
func (r *Run) stage(name string) *StageSpec {
	if at := stageIndex(r, name); at >= 0 {
		return &r.Playbook.Spec.Stages[at]
	}
	return nil
}

// step returns the playbook step of an action, or nil if there is no such step.
func (r *Run) step(a *Action) *StepSpec {
	var steps []StepSpec
	switch stage := r.stage(a.Stage); {
	case a.maintains():
		steps = r.Playbook.Spec.Maintenance[strings.TrimPrefix(a.Stage, "maintenance.")].Steps
	case stage == nil:
	case a.Pass == "rollback":
		steps = stage.Rollback
	default:
		steps = stage.Steps
	}
	if at := slices.IndexFunc(steps, func(s StepSpec) bool { return s.Name == a.Step }); at >= 0 {
		return &steps[at]
	}
	return nil
}

// total returns how many nodes the stage targets across all passes, capped at the number of nodes in the run.
func (h *history) total(r *Run, stage string) int {
	total := 0
	for i := range r.Stages {
		if r.Stages[i].Name == stage {
			total += r.Stages[i].Total
		}
	}
	return min(total, len(h.nodesOf[r.ID]))
}
