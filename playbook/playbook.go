// Package playbook is the playbook language: it turns YAML into a checked model, binds params and evaluates expressions.
//
// Parse reports everything that is wrong with a text at once, each problem with its line, its column and what would be
// right. A model that it returns without an error needs no further checks. Load compiles the copy of a spec that a run
// carries, with the same checks. Nothing here reads a clock, a file or the network: the same input always gives the same
// result. Everything that Parse and Load return may be used by many goroutines, as long as none of them changes it.
package playbook

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook/internal/expr"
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
	Windows     calendar.Windows // in which batches may open; none: always
	Stages      []Stage
	Timeout     time.Duration // of the run; 0: none
	Together    [][]string    // names of consecutive stages between which nothing stops
	Maintenance *Maintenance  // nil: none
	// Defaults is the version of the defaults that hold: 1 for what was applied before there were versions, else DefaultsNow at the time
	// of the apply, which writes it into the revision.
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
	Targets        *Expr   // of a node, bool; nil: all nodes
	OrderBy        *Expr   // of a node, comparable by Compare; nil: by node id
	Groups         *Groups // nil: all nodes of the stage are one group
	Guard          *Guard  // nil: none
	Pick           *Pick   // nil: all
	AllowEmpty     bool
	Batch          []Amount // at least one; the last repeats
	MaxFailures    Amount
	MaxUnavailable *Amount // nil: with Defaults 2 the default limit, else none
	// MinHealthyCopies is how many healthy copies each shard keeps at least; 0: as many as its probe says.
	MinHealthyCopies int
	Approval         *Approval     // before the stage starts; nil: none
	Steps            []Step        // at least one
	Health           *Health       // nil: no check
	BatchPause       time.Duration // between two batches
	OnFailure        OnFailure
	Rollback         []Step
	Always           bool      // it runs at the end of the run, whatever happened
	Run              *ChildRun // only in a campaign, instead of Steps
}

// Groups divides the nodes of a stage. A batch never spans two groups.
type Groups struct {
	By     *Expr  // of a node, a string, an int or a bool: nodes with the same value are one group
	AtOnce Amount // how many groups may have an open batch at the same time
}

// Pick is how many nodes of a stage are enough.
type Pick struct {
	Count   int
	AtLeast int // with fewer the stage fails
}

// Step is one action on each node of a stage.
type Step struct {
	Name      string
	Action    string
	Args      *Template // nil: none
	When      *Expr     // of a node, bool; nil: always
	Expect    *Expr     // of an action that has ended, bool; nil: what the action says of itself
	Timeout   time.Duration
	Retry     Retry
	OnUnknown OnUnknown
	WaitFor   *WaitFor      // nil: nothing
	Always    bool          // it runs whatever happened to the steps before it
	LostAfter time.Duration // how long its agent may be silent; 0: the default
}

// IsWait reports whether the step has no action, and only waits.
func (s *Step) IsWait() bool { return s.Action == "" && s.WaitFor != nil }

// Includes reports whether the step does all that another one does: the same action with the same arguments, and not more rarely.
func (s *Step) Includes(other *Step) bool {
	return s.Action == other.Action && expr.SameTemplate(s.Args, other.Args) && (s.When == nil || other.When != nil && s.When.String() == other.When.String())
}

// AllSteps yields every step with the name of its stage: also those of rollbacks and of maintenance.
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

// WaitFor is what has to happen on the node after the action of a step has ended, before the node goes on.
type WaitFor struct {
	Kind Effect
	Expr *Expr // of a node and of before, which is the node before the first attempt, bool; for EffectTrue only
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
	EffectRestart Effect = "restart" // the datastore has started again: its start_id is another one
	EffectReboot  Effect = "reboot"  // the machine has booted again: its boot_id is another one
	EffectTrue    Effect = ""        // an expression is true
)

// DefaultsNow is the version of the defaults that apply writes into revisions.
const DefaultsNow = 2

// defaultsFirst is the version of the defaults of what was stored before there were versions.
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

// Health is what must hold for the nodes of a batch after their steps. Without a Check, they must be HEALTHY; with Defaults 1 only
// those that were before the batch.
type Health struct {
	Check    *Check // of a node
	Timeout  time.Duration
	Interval time.Duration
	Settle   time.Duration // of the first batch that acts
	// LaterSettles are those of the following batches that act. The last one repeats.
	LaterSettles []time.Duration
}

// SettleAt returns the settle time of a batch that follows so many others that have acted.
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

// What may happen then.
const (
	TimeoutPause OnTimeout = "pause"
	TimeoutFail  OnTimeout = "fail"
)

// OnUnknown says what happens to a step when it is unknown how its action ended.
type OnUnknown string

// What may happen to such a step.
const (
	UnknownFail   OnUnknown = "fail"
	UnknownRetry  OnUnknown = "retry"
	UnknownHealth OnUnknown = "health"
)
