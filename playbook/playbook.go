// Package playbook is the playbook language: it turns YAML into a checked model, binds params and evaluates expressions.
//
// Parse reports all problems of a text at once, each with its line, its column and what would be right. A model that it returns without an
// error needs no further checks. Load compiles a run's copy of a spec, with the same checks.
//
// Nothing here reads a clock, a file or the network, so the same input always gives the same result. Many goroutines may use what Parse and
// Load return, as long as none changes it.
package playbook

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/record"
)

// Playbook is one document of a text. Its Document is a full copy of its spec as written, aliases resolved.
type Playbook struct {
	Name     string
	Version  string
	Source   *record.Source
	Labels   map[string]string
	Document record.Document
	Spec     *Spec
	// Text is the document as it was written, with its comments. It is empty if its part of the file is not valid alone.
	Text string

	namesDefaults bool // its text has spec.defaults
}

// Spec is what a playbook does.
type Spec struct {
	Description string
	Params      []Param
	Approval    *Approval // of the run; nil: none
	Concurrency record.Concurrency
	Membership  MembershipPolicy
	Windows     calendar.Windows // when batches may open; none: always
	Stages      []Stage
	Timeout     time.Duration // of the run; 0: none
	Together    [][]string    // names of consecutive stages between which nothing stops
	Maintenance *Maintenance  // nil: none
	// Defaults is the version of the defaults. An apply writes DefaultsNow into the revision. It is 1 for a revision from before versions
	// existed.
	Defaults int

	warnings record.Problems
	roles    []ComparedRole
	lacks    []record.Error
}

// MembershipPolicy says what happens when nodes appear or disappear during a run.
type MembershipPolicy struct {
	Added   AddedPolicy
	Removed RemovedPolicy
	Grace   time.Duration // how long a node may be gone before it counts as removed; 0: not given
}

// Stage is a set of nodes that go through Steps in batches.
type Stage struct {
	Name           string
	Targets        *Expr   // a condition for each node; nil: all nodes
	OrderBy        *Expr   // a value for each node, ordered by Compare; nil: by node id
	Groups         *Groups // nil: all nodes of the stage are one group
	Guard          *Guard  // nil: none
	Pick           *Pick   // nil: all
	AllowEmpty     bool
	Batch          []Amount // at least one; the last repeats
	MaxFailures    Amount
	MaxUnavailable *Amount // nil: the default limit with Defaults 2, and no limit with Defaults 1
	// MinHealthyCopies is how many healthy copies each shard must keep. With 0, its probe decides.
	MinHealthyCopies int
	Approval         *Approval     // before the stage starts; nil: none
	Steps            []Step        // at least one
	Health           *Health       // nil: no check
	BatchPause       time.Duration // between two batches
	OnFailure        OnFailure
	Rollback         []Step
	Always           bool      // it runs at the end of the run, whatever happened
	Run              *ChildRun // only in a campaign, instead of Steps

	paces []pace // see Spec.WithParams
}

// OnlySleeps reports whether the stage does nothing but let time pass.
func (s *Stage) OnlySleeps() bool {
	return len(s.Steps) > 0 && !slices.ContainsFunc(s.Steps, func(step Step) bool { return step.Sleep == 0 })
}

// Groups divides the nodes of a stage. A batch never spans two groups.
type Groups struct {
	By     *Expr  // a string, an int or a bool for each node; nodes with the same value are one group
	AtOnce Amount // how many groups may have an open batch at the same time
}

// Pick is how many nodes of a stage are enough.
type Pick struct {
	Count   int
	AtLeast int // the stage fails with fewer
}

// Step is one action on each node of a stage.
type Step struct {
	Name      string
	Action    string
	Args      *Template // nil: none
	When      *Expr     // a condition for each node; nil: always
	Expect    *Expr     // a condition about the ended action; nil: the action's own verdict
	Timeout   time.Duration
	Retry     Retry
	OnUnknown OnUnknown
	WaitFor   *WaitFor      // nil: nothing
	Sleep     time.Duration // instead of Action and WaitFor; 0: none
	Always    bool          // it runs whatever happened to the steps before it
	LostAfter time.Duration // how long its agent may be silent; 0: the default
}

// IsWait reports whether the step has no action, and only waits or sleeps.
func (s *Step) IsWait() bool { return s.Action == "" && (s.WaitFor != nil || s.Sleep > 0) }

// Reboots reports whether the step waits for a reboot. Its agent is expected to end with the machine.
func (s *Step) Reboots() bool { return s.WaitFor != nil && s.WaitFor.Kind == EffectReboot }

// IsHold reports whether the step lets a holder take the node out of service.
func (s *Step) IsHold() bool { return s.WaitFor != nil && s.WaitFor.Kind == EffectRelease }

// Includes reports whether the step does all that other does. It must have the same action and arguments, and the same when or none.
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
	Expr *Expr // only for EffectTrue: a condition over node and before, which is the node before the first attempt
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

// DefaultsNow is the version of the defaults that apply writes into revisions.
const DefaultsNow = 2

// defaultsFirst is the version of the defaults for revisions from before versions existed.
const defaultsFirst = 1

// Retry says how often a step is tried. Attempts includes the first: 1 means no retry.
type Retry struct {
	Attempts   int
	Backoff    time.Duration
	MaxBackoff time.Duration
}

// Guard is what must hold before a batch opens.
type Guard struct {
	Check     *Check // of the cluster
	Timeout   time.Duration
	OnTimeout OnTimeout
}

// Health is what must hold for the nodes of a batch after their steps. Without a Check, they must be HEALTHY. With Defaults 1, that holds only
// for nodes that were HEALTHY before the batch.
type Health struct {
	Check    *Check // of a node
	Timeout  time.Duration
	Interval time.Duration
	Settle   time.Duration // of the first batch that acts
	// LaterSettles are the settle times of the following batches that act. The last one repeats.
	LaterSettles []time.Duration
}

// SettleAt returns the settle time of a batch. Acted is how many batches have acted before it.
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

// What may happen to such a step.
const (
	UnknownFail   OnUnknown = "fail"
	UnknownRetry  OnUnknown = "retry"
	UnknownHealth OnUnknown = "health"
)
