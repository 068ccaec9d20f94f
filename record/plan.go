package record

import "time"

// Plan is what a run would do, as far as can be known before it starts: on the facts of one look, where every step succeeds, every gate
// holds and every approval is given.
type Plan struct {
	Cluster  string       `json:"cluster"`
	Playbook PlanPlaybook `json:"playbook"`
	Params   Document     `json:"params"`
	Where    string       `json:"where,omitempty"`
	Only     []string     `json:"nodes,omitempty"` // that the request names
	// RunID is set in the plan of an existing run. That has only the stages which have not ended, and the batches which have not opened.
	RunID string `json:"run_id,omitempty"`
	// Changes are set in the plan of a run that has not ended.
	Changes *Changes `json:"changes,omitempty"`
	// ObservedTS is when the nodes were asked what they are like.
	ObservedTS time.Time `json:"observed_ts"`
	// Behind is a run that keeps this one in the queue of the cluster now.
	Behind string `json:"behind,omitempty"`
	// WouldWait is what the run would wait for before its first action, if it began now.
	WouldWait *Wait `json:"would_wait,omitempty"`
	// Override is the one that would end WouldWait, if a start can have one. The API adds it.
	Override *PlanOverride `json:"override,omitempty"`
	// Freeze is a freeze that holds in the cluster now: the start would be refused.
	Freeze   *PlanFreeze   `json:"freeze,omitempty"`
	Approval *PlanApproval `json:"approval,omitempty"`
	Together [][]string    `json:"together,omitempty"`
	Windows  *PlanWindows  `json:"windows,omitempty"` // nil: batches open at any time
	Stages   []PlanStage   `json:"stages"`
	// Rules come from the document of the cluster; nil if it has none. They hold in addition, in stages that have a health check.
	Rules *PlanRules `json:"cluster_rules,omitempty"`
	// Campaign is set in the plan of a campaign. Stages is empty then.
	Campaign *PlanCampaign `json:"campaign,omitempty"`
	// Maintenance is nil if the playbook has none.
	Maintenance *PlanMaintenance `json:"maintenance,omitempty"`
	// Undecided are nodes about which it cannot be decided now. A run waits for them at their turn; if it cannot be decided then either, they fail.
	Undecided []PlanUndecided `json:"undecided,omitempty"`
	LeftOut   []string        `json:"left_out,omitempty"`  // by where or nodes of the request
	Untouched []string        `json:"untouched,omitempty"` // no stage is for them
	Disabled  []DisabledNode  `json:"disabled,omitempty"`  // the run leaves them out, and no guard, check or limit counts them
	NoProbe   []string        `json:"no_probe,omitempty"`  // nothing says whether they are healthy
	// Warnings are what may surprise whoever starts the run: codes and data, with messages that the API makes.
	Warnings []Error `json:"warnings,omitempty"`
	// Error is why the run would not get to its end, or why the plan does not.
	Error *Error `json:"error,omitempty"`
}

// PlanOverride is a rule that a start can lift. Label and Consequence are for people.
type PlanOverride struct {
	Rule        Rule   `json:"rule"`
	Label       string `json:"label"`
	Consequence string `json:"consequence"`
}

// PlanRules are the rules of a cluster. Overridden is true if the request overrides them.
type PlanRules struct {
	Windows        *PlanWindows `json:"windows,omitempty"`
	MaxUnavailable int          `json:"max_unavailable,omitempty"` // 0: no limit
	Guard          *PlanGuard   `json:"guard,omitempty"`
	Overridden     bool         `json:"overridden,omitempty"`
}

// PlanMaintenance is spec.maintenance, as written.
type PlanMaintenance struct {
	Enter PlanSwitch `json:"enter"`
	Exit  PlanSwitch `json:"exit"`
}

// PlanSwitch is one direction of a PlanMaintenance.
type PlanSwitch struct {
	Steps []PlanStep `json:"steps"`
	Pick  int        `json:"pick,omitempty"` // on how many nodes the steps run; 0: on each node
}

// PlanFreeze is a freeze, and until when it holds; without an end, it is not known or never.
type PlanFreeze struct {
	Name   string     `json:"name"`
	Reason string     `json:"reason,omitempty"`
	Until  *time.Time `json:"until,omitempty"`
}

// PlanWindows are the windows of a playbook. OpensTS is when the next one opens, if none is open now; ClosesTS is until when one is.
type PlanWindows struct {
	Windows  []Window   `json:"windows"`
	OpensTS  *time.Time `json:"opens_ts,omitempty"`
	ClosesTS *time.Time `json:"closes_ts,omitempty"`
}

// PlanPlaybook is the playbook of a plan.
type PlanPlaybook struct {
	Name     string `json:"name"`
	Version  string `json:"version,omitempty"`
	Revision int64  `json:"revision"`
}

// PlanApproval is an approval that stands before a run or a stage.
type PlanApproval struct {
	Message   string `json:"message,omitempty"`
	Timeout   string `json:"timeout,omitempty"`
	OnTimeout string `json:"on_timeout,omitempty"`
	// Confirmation is true if the requester may answer.
	Confirmation bool `json:"confirmation,omitempty"`
}

// PlanStage is what a stage would do, in one pass. Its batches are in the order in which they open. The stages are in the order in which they
// run: those of the cleanup (pass) come last, whatever happened before.
type PlanStage struct {
	Name       string        `json:"name"`
	Pass       PassKind      `json:"pass"`
	PassNumber int           `json:"pass_number,omitempty"` // only in the plan of an existing run
	Total      int           `json:"total"`                 // how many nodes it is for
	Approval   *PlanApproval `json:"approval,omitempty"`
	Guard      *PlanGuard    `json:"guard,omitempty"`  // before each batch
	Health     *PlanHealth   `json:"health,omitempty"` // the gate after each batch
	Steps      []PlanStep    `json:"steps"`
	Rollback   []PlanStep    `json:"rollback,omitempty"` // the steps that undo the stage
	Groups     []string      `json:"groups,omitempty"`   // their keys, if the stage has groups
	AtOnce     int           `json:"at_once,omitempty"`  // how many of them have an open batch at a time
	BatchPause string        `json:"batch_pause,omitempty"`
	Pick       *PlanPick     `json:"pick,omitempty"` // nil: all of its nodes
	// MaxUnavailable is how many nodes of the cluster may be out when a batch opens; 0: no limit.
	MaxUnavailable int `json:"max_unavailable,omitempty"`
	// DefaultLimit is how many nodes of each group may be down if the playbook sets no max_unavailable; 0: no limit.
	DefaultLimit int `json:"default_limit,omitempty"`
	// KeepsCopies is true if a batch leaves every shard the healthy copies that it needs.
	KeepsCopies bool   `json:"keeps_copies,omitempty"`
	MaxFailures int    `json:"max_failures"`
	OnFailure   string `json:"on_failure"`
	// AtRunTime is what of targets, groups and order_by is known at run time. Without targets or groups there are no batches; without
	// order_by the batches are by node id.
	AtRunTime []string    `json:"at_run_time,omitempty"`
	Batches   []PlanBatch `json:"batches"`
	// Undecided is how many nodes could not be decided about in the stage; Stops is true if those are more failures than it allows, and no
	// guard keeps the run waiting before they fail.
	Undecided int    `json:"undecided,omitempty"`
	Stops     bool   `json:"stops,omitempty"`
	Error     *Error `json:"error,omitempty"`
}

// PlanPick is how many of its nodes a stage picks.
type PlanPick struct {
	Count   int `json:"count"`
	AtLeast int `json:"at_least"`
}

// PlanGuard is the guard of a stage. Holds is whether it holds now, and Error why not; it is absent if that is known at run time.
type PlanGuard struct {
	Checks    []PlanCheck `json:"checks"`
	Timeout   string      `json:"timeout"`
	OnTimeout string      `json:"on_timeout"`
	Holds     *bool       `json:"holds,omitempty"`
	Error     *Error      `json:"error,omitempty"`
}

// PlanHealth is the health gate of a stage. Checks is empty if the nodes that were HEALTHY before have to be so again.
type PlanHealth struct {
	Checks  []PlanCheck `json:"checks,omitempty"`
	Timeout string      `json:"timeout"`
	Settle  string      `json:"settle,omitempty"`
	// LaterSettles are those of the batches after the first that acts. The last one repeats.
	LaterSettles []string `json:"later_settles,omitempty"`
	// Holds is whether the check holds now for every node that the stage is for, and Error why not; absent if that is known at run time.
	Holds *bool  `json:"holds,omitempty"`
	Error *Error `json:"error,omitempty"`
}

// PlanCheck is a part of a check.
type PlanCheck struct {
	Name  string `json:"name,omitempty"`
	Check string `json:"check"`
}

// PlanStep is a step of a stage, as written.
type PlanStep struct {
	Name      string `json:"name"`
	Action    string `json:"action"` // empty if the step only waits
	When      string `json:"when,omitempty"`
	WaitFor   string `json:"wait_for,omitempty"`
	Sleep     string `json:"sleep,omitempty"`
	Timeout   string `json:"timeout"`
	Always    bool   `json:"always,omitempty"`
	LostAfter string `json:"lost_after,omitempty"` // empty: the default
	// Effect is how the step takes a node out of service; empty if it is not known to. Guessed is true if only the name of its action says so.
	Effect  Effect `json:"effect,omitempty"`
	Guessed bool   `json:"guessed,omitempty"`
	// AtRunTime is what is known at run time: when, or places in the arguments such as args.peers[0].
	AtRunTime []string `json:"at_run_time,omitempty"`
}

// PlanBatch is one batch of a group of a stage.
type PlanBatch struct {
	Group string     `json:"group,omitempty"`
	Batch int        `json:"batch"` // of its group, from 1
	Nodes []PlanNode `json:"nodes"`
}

// PlanNode is what a batch would do on a node, step by step.
type PlanNode struct {
	Node  string         `json:"node"`
	Role  string         `json:"role,omitempty"` // as it is now
	Steps []PlanNodeStep `json:"steps"`
}

// PlanNodeStep is a step on one node. Skipped is true if its when is false now.
type PlanNodeStep struct {
	Step    string   `json:"step"`
	Args    Document `json:"args,omitempty"`
	Skipped bool     `json:"skipped,omitempty"`
	// ArgsLeftOut is true if the arguments are more than a plan may hold.
	ArgsLeftOut bool `json:"args_left_out,omitempty"`
}

// PlanUndecided is a node about which it cannot be decided now, and why.
type PlanUndecided struct {
	Node  string `json:"node"`
	Stage string `json:"stage,omitempty"`
	Error *Error `json:"error"`
}
