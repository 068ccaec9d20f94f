// Package playbook is the playbook language: it turns YAML into a checked model, binds params and evaluates expressions.
//
// Parse reports all problems of a text at once, each with its line, its column and a suggested fix. If Parse returns no error, the
// model needs no further validation. Load compiles a run's copy of a spec, with the same checks.
//
// The package does not read the clock, files or the network, so the same input always gives the same result. The results of Parse
// and Load are safe for concurrent reads.
package playbook

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/record"
)

// Playbook is a parsed playbook. Its Document is a full copy of the spec as written, with YAML aliases resolved.
type Playbook struct {
	Name     string
	Version  string
	Source   *record.Source
	Labels   map[string]string
	Document record.Document
	Spec     *Spec
	// Text is the document as written, including comments. It is empty if that text is not valid without the rest of the file.
	Text string
}

// Spec is what a playbook does.
type Spec struct {
	Description string
	Params      []Param
	Approval    *Approval // nil if the run needs no approval
	Concurrency record.Concurrency
	Membership  MembershipPolicy
	Windows     calendar.Windows // when batches may open; empty means at any time
	Stages      []Stage
	Timeout     time.Duration // the time limit of the run; 0 means no limit
	Together    [][]string    // lists of consecutive stages between which the run never stops
	Maintenance *Maintenance  // nil if the playbook has no maintenance steps
	StartCheck  bool          // false if only a loss of data refuses a stop
	FinalCheck  time.Duration // how long the check at the end of the run may take; 0 means no check

	warnings record.Problems
	roles    []ComparedRole
}

// MembershipPolicy says what happens when nodes appear or disappear during a run.
type MembershipPolicy struct {
	Added   AddedPolicy
	Removed RemovedPolicy
	Grace   time.Duration // how long a node may be gone before it counts as removed; 0 if not set
}

// Stage is a set of nodes that go through Steps in batches.
type Stage struct {
	Name           string
	Targets        *Expr   // a condition that selects the nodes; nil selects all nodes
	OrderBy        *Expr   // the sort key of each node (see Compare); if nil, nodes are sorted by ID
	Groups         *Groups // if nil, all nodes of the stage form one group
	Guard          *Guard  // nil if the stage has no guard
	Pick           *Pick   // nil if the stage takes all its targets
	AllowEmpty     bool
	Batch          []Amount // the batch sizes; never empty, and the last size repeats
	MaxFailures    Amount
	MaxUnavailable *Amount // if nil, the default limit applies
	// MinHealthyCopies is how many healthy copies each shard must keep. If it is 0, the number reported by the probe applies.
	MinHealthyCopies int
	Spread           bool          // true if a batch takes at most one copy of each data shard
	Approval         *Approval     // nil if the stage needs no approval
	Steps            []Step        // at least one
	Health           *Health       // nil if the stage has no health check
	BatchPause       time.Duration // the pause between two batches
	OnFailure        OnFailure
	Rollback         []Step
	Always           bool      // true if the stage runs at the end of the run, regardless of the outcome
	Run              *ChildRun // only in a campaign, instead of Steps

	paces []pace // the stage's references to params; see Spec.WithParams
}

// OnlySleeps reports whether all steps of the stage are sleeps.
func (s *Stage) OnlySleeps() bool {
	return len(s.Steps) > 0 && !slices.ContainsFunc(s.Steps, func(step Step) bool { return step.Sleep == 0 })
}

// Groups divides the nodes of a stage. A batch never spans two groups.
type Groups struct {
	By     *Expr  // a string, an int or a bool for each node; nodes with the same value are one group
	AtOnce Amount // how many groups may have an open batch at the same time
}

// Pick limits a stage to a number of its target nodes.
type Pick struct {
	Count   int
	AtLeast int // the stage fails if fewer nodes succeed
}

// Step is one action on each node of a stage.
type Step struct {
	Name      string
	Action    string
	Args      *Template // nil if there are no arguments
	When      *Expr     // a condition for each node; nil if the step always runs
	Expect    *Expr     // decides whether the action succeeded; if nil, the action's own result decides
	Timeout   time.Duration
	Retry     Retry
	OnUnknown OnUnknown
	WaitFor   *WaitFor      // nil if the step does not wait
	Sleep     time.Duration // if not 0, the step has neither Action nor WaitFor
	Always    bool          // true if the step runs even if an earlier step failed
	LostAfter time.Duration // how long to wait for an unresponsive agent; 0 means the default
}

// IsWait reports whether the step has no action, and only waits or sleeps.
func (s *Step) IsWait() bool { return s.Action == "" && (s.WaitFor != nil || s.Sleep > 0) }

// Reboots reports whether the step waits for a reboot. The agent is expected to go down during such a step.
func (s *Step) Reboots() bool { return s.WaitFor != nil && s.WaitFor.Kind == EffectReboot }

// IsHold reports whether the step lets a holder take the node out of service.
func (s *Step) IsHold() bool { return s.WaitFor != nil && s.WaitFor.Kind == EffectRelease }

// Includes reports whether s does everything that the other step does. Both steps must have the same action and arguments, and s
// must have either the same When condition or no condition.
func (s *Step) Includes(other *Step) bool {
	return s.Action == other.Action && expr.SameTemplate(s.Args, other.Args) && (s.When == nil || other.When != nil && s.When.String() == other.When.String())
}

// AllSteps yields every step with the name of its stage, including the steps of rollbacks and of maintenance.
func (s *Spec) AllSteps(yield func(stage string, step *Step) bool) {
	each := func(stage string, steps []Step) bool {
		for i := range steps {
			if !yield(stage, &steps[i]) {
				return false
			}
		}
		return true
	}
	for i := range s.Stages {
		if stage := &s.Stages[i]; !each(stage.Name, stage.Steps) || !each(stage.Name, stage.Rollback) {
			return
		}
	}
	if m := s.Maintenance; m != nil && each(m.Enter.Name, m.Enter.Steps) {
		each(m.Exit.Name, m.Exit.Steps)
	}
}

// WaitFor is what must happen on a node after the action of a step, before the node goes on.
type WaitFor struct {
	Kind Effect
	Expr *Expr // set only for EffectTrue; the variable `before` holds the node's facts from before the first attempt
}

// String returns the wait_for as it was written.
func (w *WaitFor) String() string {
	if w.Kind == EffectTrue {
		return w.Expr.String()
	}
	return string(w.Kind)
}

// Effect is a kind of WaitFor.
type Effect string

// The kinds of WaitFor.
const (
	EffectRestart Effect = "restart" // the datastore has restarted: its start_id has changed
	EffectReboot  Effect = "reboot"  // the machine has rebooted: its boot_id has changed
	EffectRelease Effect = "release" // the holder has released the node; only in builtin.hold
	EffectTrue    Effect = ""        // an expression is true
)

// DefaultsNow is the version of the defaults that is stored in a revision when a playbook is applied.
const DefaultsNow = 2

// Retry says how often a step is tried. Attempts includes the first: 1 means no retry.
type Retry struct {
	Attempts   int
	Backoff    time.Duration
	MaxBackoff time.Duration
}

// Guard is a condition that must be true before a batch opens.
type Guard struct {
	Check     *Check // evaluated for the cluster as a whole
	Timeout   time.Duration
	OnTimeout OnTimeout
}

// Health is the check that the nodes of a batch must pass after their steps. Without a Check, the nodes must be HEALTHY.
type Health struct {
	Check    *Check // evaluated for each node
	Timeout  time.Duration
	Interval time.Duration
	Settle   time.Duration // the settle time of the first batch that runs an action
	// LaterSettles lists the settle times for the later batches that run an action. The last entry repeats.
	LaterSettles []time.Duration
}

// SettleAt returns the settle time of a batch, given how many earlier batches ran an action.
func (h *Health) SettleAt(acted int) time.Duration {
	if later := min(acted, len(h.LaterSettles)); later > 0 {
		return h.LaterSettles[later-1]
	}
	return h.Settle
}

// LongestSettle returns the longest settle time.
func (h *Health) LongestSettle() time.Duration {
	return slices.Max(append([]time.Duration{h.Settle}, h.LaterSettles...))
}

// AddedPolicy says what happens when a node appears during a run.
type AddedPolicy string

// The policies for nodes that appear.
const (
	AddedInclude AddedPolicy = "include"
	AddedIgnore  AddedPolicy = "ignore"
	AddedPause   AddedPolicy = "pause"
	AddedFail    AddedPolicy = "fail"
)

// RemovedPolicy says what happens when a node disappears during a run.
type RemovedPolicy string

// The policies for nodes that disappear.
const (
	RemovedIgnore RemovedPolicy = "ignore"
	RemovedPause  RemovedPolicy = "pause"
	RemovedFail   RemovedPolicy = "fail"
)

// OnFailure says what happens when the failures of a stage exceed its max_failures.
type OnFailure string

// What may happen on failure.
const (
	FailureAbort       OnFailure = "abort"
	FailureContinue    OnFailure = "continue"
	FailurePause       OnFailure = "pause"
	FailureRollback    OnFailure = "rollback"
	FailureRollbackRun OnFailure = "rollback_run"
)

// OnTimeout says what happens when a guard does not hold in time.
type OnTimeout string

// The values of OnTimeout.
const (
	TimeoutPause OnTimeout = "pause"
	TimeoutFail  OnTimeout = "fail"
)

// OnUnknown says what happens to a step if the outcome of its action is unknown.
type OnUnknown string

// The values of OnUnknown.
const (
	UnknownFail   OnUnknown = "fail"
	UnknownRetry  OnUnknown = "retry"
	UnknownHealth OnUnknown = "health"
)
