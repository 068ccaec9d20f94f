package record

import (
	"slices"
	"time"
)

// Plan predicts what a run would do. It is based on one status check of the nodes. It assumes that every step succeeds, every
// health check passes and every approval is given.
type Plan struct {
	// Verdict is the planner's decision. It is empty in the plan of an existing run, unless that run would fail or the plan is
	// incomplete.
	Verdict Verdict `json:"verdict,omitempty"`
	// Summary has the verdict and its reasons. The API adds it.
	Summary *PlanSummary `json:"summary,omitempty"`
	// NodeCount is the number of the cluster's enabled nodes.
	NodeCount int `json:"node_count,omitempty"`
	// Products names the software of the nodes' servers, such as "Redis 7.0". It has at most 3 entries.
	Products []string `json:"products,omitempty"`
	// Overridden lists the rules that the request overrides.
	Overridden []Rule `json:"overridden,omitempty"`

	Cluster  string       `json:"cluster"`
	Playbook PlanPlaybook `json:"playbook"`
	Params   Document     `json:"params"`
	Where    string       `json:"where,omitempty"`
	Only     []string     `json:"nodes,omitempty"` // the nodes that the request names
	// RunID is set if the plan is for an existing run. Such a plan omits the stages that have ended and the batches that have opened.
	RunID string `json:"run_id,omitempty"`
	// Changes are set in the plan of a run that has not ended.
	Changes *Changes `json:"changes,omitempty"`
	// ObservedTS is when the status of the nodes was checked.
	ObservedTS time.Time `json:"observed_ts"`
	// Behind is the ID of a run that this run would have to wait for in the cluster's queue.
	Behind string `json:"behind,omitempty"`
	// WouldWait is what the run would wait for before its first action, if it began now.
	WouldWait *Wait `json:"would_wait,omitempty"`
	// OtherWork has a cause with the code other_work for each node on which such work is under way now. It lists at most 8 nodes.
	OtherWork []Error `json:"other_work,omitempty"`
	// Objections has a cause with the code unsafe_to_stop for each node that objects to a stop now. It lists at most 8 nodes.
	Objections []Error `json:"objections,omitempty"`
	// Condition is the current condition of the cluster. The API adds it, except for a campaign.
	Condition *Condition `json:"condition,omitempty"`
	// Holds lists at most 8 holds of the cluster's nodes. A run cannot take a held node, and counts it as down.
	Holds []*Hold `json:"holds,omitempty"`
	// Clients says what the datastore's clients will notice, in sentences. The API builds them.
	Clients []string `json:"clients,omitempty"`
	// Override describes the override that would avoid a refusal in Error, or else WouldWait, if there is one. The API adds it.
	Override *PlanOverride `json:"override,omitempty"`
	// Freeze is set if the cluster is frozen now, so that the run would be refused.
	Freeze   *PlanFreeze   `json:"freeze,omitempty"`
	Approval *PlanApproval `json:"approval,omitempty"`
	Together [][]string    `json:"together,omitempty"`
	Windows  *PlanWindows  `json:"windows,omitempty"` // nil if batches may open at any time
	Stages   []PlanStage   `json:"stages"`
	// Rules come from the cluster's document, and are nil if the cluster has no rules. They apply in addition to the playbook's own
	// rules, in stages that have a health check.
	Rules *PlanRules `json:"cluster_rules,omitempty"`
	// Campaign is set in the plan of a campaign. Stages is empty then.
	Campaign *PlanCampaign `json:"campaign,omitempty"`
	// Maintenance is nil if the playbook has none.
	Maintenance *PlanMaintenance `json:"maintenance,omitempty"`
	// Undecided lists the nodes for which an expression cannot be evaluated now. A run waits for such a node when its turn comes,
	// and fails the node if the expression still cannot be evaluated.
	Undecided []PlanUndecided `json:"undecided,omitempty"`
	LeftOut   []string        `json:"left_out,omitempty"`  // nodes excluded by the request's Where or Nodes
	Untouched []string        `json:"untouched,omitempty"` // nodes that no stage selects
	Disabled  []DisabledNode  `json:"disabled,omitempty"`  // the run leaves them out, and no guard, check or limit counts them
	NoProbe   []string        `json:"no_probe,omitempty"`  // nodes without a probe, whose health is unknown
	// Forecast says which settings the run would change. It is set if the playbook restarts any node with a driver.
	Forecast *Forecast `json:"forecast,omitempty"`
	// Conclusion says which nodes the run would leave out, and why. It names no primaries. It is set if the playbook has final_check.
	Conclusion *Conclusion `json:"conclusion,omitempty"`
	// Warnings are for the operator who starts the run. The API builds their messages from code and data.
	Warnings []Error `json:"warnings,omitempty"`
	// Error says why the run would not complete, or why the plan is incomplete. With CodeBadStart, the run would be refused.
	Error *Error `json:"error,omitempty"`
}

// Refused reports whether the rule bad_start would refuse the run. Other refusals are errors of the request, and have no plan.
func (p *Plan) Refused() bool { return p.Error != nil && p.Error.Code == CodeBadStart }

// KeyUncertain is true in the data of a plan's failure that an earlier step, an earlier run or waiting could remove. Such a failure is
// only a warning.
var KeyUncertain = plainKey[bool]("may_pass")

// KeyExplainedBy is in the data of a plan's objection, and of its wait for one, if the repair of other problems would end the objection.
// It lists those problems. Each is an object with the code of a "finding", and one "node" of that finding.
var KeyExplainedBy = plainKey[[]any]("explained_by")

// Verdict says what would happen if a planned run were started now.
type Verdict string

// The verdicts.
const (
	VerdictReady      Verdict = "ready"
	VerdictWouldWait  Verdict = "would_wait"
	VerdictRefused    Verdict = "refused"
	VerdictWouldFail  Verdict = "would_fail" // the run is certain to fail, so it would be refused too
	VerdictIncomplete Verdict = "incomplete" // the plan cannot tell
)

// PlanSummary is what a person should read first about a plan. All fields but Verdict are display texts, made from the rest of the plan.
type PlanSummary struct {
	// Verdict is empty in the plan of an existing run, unless that run would fail or the plan is incomplete.
	Verdict  Verdict `json:"verdict,omitempty"`
	Headline string  `json:"headline"`
	// Reasons explain the verdict. Warnings has everything else that needs attention, including the cluster's findings.
	Reasons    []Explanation `json:"reasons,omitempty"`
	Warnings   []Explanation `json:"warnings,omitempty"`
	NotChecked []string      `json:"not_checked,omitempty"`
	LeftOut    []string      `json:"left_out,omitempty"`
	// Folded has the findings, objections, waits and gaps that the reasons and warnings explain. `-o wide` shows them.
	Folded []Explanation `json:"folded,omitempty"`
}

// PlanOverride describes a rule that can be overridden when the run starts. Label and Consequence are display texts.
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

// PlanSwitch describes the steps that enter maintenance, or the steps that exit it.
type PlanSwitch struct {
	Steps []PlanStep `json:"steps"`
	Pick  int        `json:"pick,omitempty"` // the number of nodes that run the steps; 0 means all nodes
}

// PlanFreeze describes an active freeze. Until is nil if the freeze has no known end.
type PlanFreeze struct {
	Name   string     `json:"name"`
	Reason string     `json:"reason,omitempty"`
	Until  *time.Time `json:"until,omitempty"`
	// Overridden is true if the request overrides freezes.
	Overridden bool `json:"overridden,omitempty"`
}

// PlanWindows describes the windows of a playbook. If a window is open now, ClosesTS is when it closes. Otherwise OpensTS is when
// the next window opens.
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

// PlanApproval is an approval that a run or a stage needs before it begins.
type PlanApproval struct {
	Message   string `json:"message,omitempty"`
	Timeout   string `json:"timeout,omitempty"`
	OnTimeout string `json:"on_timeout,omitempty"`
	// Confirmation is true if the requester may give the approval.
	Confirmation bool `json:"confirmation,omitempty"`
}

// PlanStage describes what a stage would do in one pass. Stages and their batches are listed in execution order. Cleanup stages
// come last, and run regardless of the outcome.
type PlanStage struct {
	Name       string        `json:"name"`
	Pass       PassKind      `json:"pass"`
	PassNumber int           `json:"pass_number,omitempty"` // only in the plan of an existing run
	Total      int           `json:"total"`                 // the number of nodes that the stage selects
	Approval   *PlanApproval `json:"approval,omitempty"`
	Guard      *PlanGuard    `json:"guard,omitempty"`  // checked before each batch
	Health     *PlanHealth   `json:"health,omitempty"` // checked after each batch
	Steps      []PlanStep    `json:"steps"`
	Rollback   []PlanStep    `json:"rollback,omitempty"` // the steps that undo the stage
	Groups     []string      `json:"groups,omitempty"`   // the group keys, if the stage has groups
	AtOnce     int           `json:"at_once,omitempty"`  // how many groups may have an open batch at the same time
	BatchPause string        `json:"batch_pause,omitempty"`
	Pick       *PlanPick     `json:"pick,omitempty"` // nil if the stage takes all nodes that it selects
	// MaxUnavailable is how many nodes of the cluster may be out when a batch opens; 0: no limit.
	MaxUnavailable int `json:"max_unavailable,omitempty"`
	// DefaultLimit is how many nodes of each group may be down if the playbook sets no max_unavailable; 0: no limit.
	DefaultLimit int `json:"default_limit,omitempty"`
	// KeepsCopies is true if each batch must leave enough healthy copies of every shard in service.
	KeepsCopies bool   `json:"keeps_copies,omitempty"`
	MaxFailures int    `json:"max_failures"`
	OnFailure   string `json:"on_failure"`
	// AtRunTime lists the stage's keys that can be evaluated only at run time. If it contains "targets" or "groups", the plan shows
	// no batches. If it contains "order_by", the batches are ordered by node ID.
	AtRunTime []string    `json:"at_run_time,omitempty"`
	Batches   []PlanBatch `json:"batches"`
	// Undecided counts the nodes for which the stage's expressions cannot be evaluated. The field Stops is true if failing these
	// nodes would exceed max_failures, and no guard would make the run wait first.
	Undecided int    `json:"undecided,omitempty"`
	Stops     bool   `json:"stops,omitempty"`
	Error     *Error `json:"error,omitempty"`
}

// PlanPick is how many of its nodes a stage picks.
type PlanPick struct {
	Count   int `json:"count"`
	AtLeast int `json:"at_least"`
}

// PlanGuard describes the guard of a stage. The field Holds says whether the guard is true now. It is nil if that is known only at
// run time. Error says why the guard is not true.
type PlanGuard struct {
	Checks    []PlanCheck `json:"checks"`
	Timeout   string      `json:"timeout"`
	OnTimeout string      `json:"on_timeout"`
	Holds     *bool       `json:"holds,omitempty"`
	Error     *Error      `json:"error,omitempty"`
}

// PlanHealth describes the health check of a stage. If Checks is empty, the default applies: nodes that were HEALTHY before must
// become HEALTHY again.
type PlanHealth struct {
	Checks  []PlanCheck `json:"checks,omitempty"`
	Timeout string      `json:"timeout"`
	Settle  string      `json:"settle,omitempty"`
	// LaterSettles lists the settle times for the second and later batches that run an action. The last entry repeats.
	LaterSettles []string `json:"later_settles,omitempty"`
	// Holds says whether the check is true now for all nodes of the stage, and is nil if that is known only at run time. Error says
	// why the check is not true.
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
	LostAfter string `json:"lost_after,omitempty"` // empty if the default applies
	// Effect says how the step takes a node out of service, and is empty if no such effect is known. Guessed is true if Effect was
	// inferred from the action's name.
	Effect  Effect `json:"effect,omitempty"`
	Guessed bool   `json:"guessed,omitempty"`
	// AtRunTime lists the parts that can be evaluated only at run time: "when", or argument paths such as args.peers[0].
	AtRunTime []string `json:"at_run_time,omitempty"`
}

// PlanBatch is one batch of a group of a stage.
type PlanBatch struct {
	Group string     `json:"group,omitempty"`
	Batch int        `json:"batch"` // the batch number within the group, from 1
	Nodes []PlanNode `json:"nodes"`
}

// PlanNode is what a batch would do on a node, step by step.
type PlanNode struct {
	Node  string         `json:"node"`
	Role  string         `json:"role,omitempty"` // the node's current role
	Steps []PlanNodeStep `json:"steps"`
	// InPlace is true for a primary that is stopped without a hand-over. A step with the action hand_over does nothing on it.
	InPlace bool `json:"in_place,omitempty"`
	Down    bool `json:"down,omitempty"` // the node is UNAVAILABLE now
	// Machine is set if the steps also stop what AlsoStops lists.
	Machine   string          `json:"machine,omitempty"`
	AlsoStops []PlanNeighbour `json:"also_stops,omitempty"`
}

// PlanNeighbour is a node, or the control plane, that a batch holds because it is on the same machine.
type PlanNeighbour struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node,omitempty"`
	Role    string `json:"role,omitempty"`
	InPlace bool   `json:"in_place,omitempty"` // a primary that is stopped without a hand-over
	Stays   bool   `json:"stays,omitempty"`    // a primary that may not stop, so the run skips the machine if the step affects it
}

// HandsOver reports whether the neighbour is a primary now, and would hand its role over first.
func (n PlanNeighbour) HandsOver() bool { return n.Role == RolePrimary && !n.InPlace && !n.Stays }

// Revives reports whether the stage would start the server of a node that is down.
func (s *PlanStage) Revives(n *PlanNode) bool {
	return n.Down && s.runs(n, func(step PlanStep) bool { return step.Action == ActionRestart })
}

// HandsOver reports whether the stage would move the primary's role away from one of its nodes.
func (s *PlanStage) HandsOver(n *PlanNode) bool {
	isHandOver := func(step PlanStep) bool { return step.Action == ActionHandOver }
	included := s.StopsServer(n) && !slices.ContainsFunc(s.Steps, isHandOver) // a built-in stop includes a hand-over
	return n.Role == RolePrimary && !n.InPlace && (included || s.runs(n, isHandOver))
}

// StopsServer reports whether the stage would stop a node's server with a built-in action.
func (s *PlanStage) StopsServer(n *PlanNode) bool {
	return s.runs(n, func(step PlanStep) bool { return slices.Contains(StopActions, step.Action) })
}

// SurelyHandsOver is like HandsOver, but is false if the results of earlier steps decide.
func (s *PlanStage) SurelyHandsOver(n *PlanNode) bool {
	return s.HandsOver(n) && s.runs(n, func(step PlanStep) bool {
		return step.Action == ActionHandOver && !slices.Contains(step.AtRunTime, "when")
	})
}

// StopsPrimary reports whether the stage would stop a node whose agent says that it keeps the primary's role until the stop.
func (s *PlanStage) StopsPrimary(n *PlanNode) bool {
	return n.InPlace && s.runs(n, func(step PlanStep) bool { return step.Effect.TakesOut() })
}

// runs reports whether the stage would run a matching step on a node.
func (s *PlanStage) runs(n *PlanNode, matches func(PlanStep) bool) bool {
	return slices.ContainsFunc(n.Steps, func(on PlanNodeStep) bool {
		return !on.Skipped && slices.ContainsFunc(s.Steps, func(step PlanStep) bool { return step.Name == on.Step && matches(step) })
	})
}

// PlanNodeStep is a step on one node. Skipped is true if the step's "when" condition is false now.
type PlanNodeStep struct {
	Step    string   `json:"step"`
	Args    Document `json:"args,omitempty"`
	Skipped bool     `json:"skipped,omitempty"`
	// ArgsLeftOut is true if the arguments are too large to include in the plan.
	ArgsLeftOut bool `json:"args_left_out,omitempty"`
}

// PlanUndecided is a node for which an expression cannot be evaluated now. Error says why.
type PlanUndecided struct {
	Node  string `json:"node"`
	Stage string `json:"stage,omitempty"`
	Error *Error `json:"error"`
}
