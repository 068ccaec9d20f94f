package command

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Move is a kind of next step: what an operator can do about a run, and what for.
type Move int

// The moves for the run itself.
const (
	Resume Move = iota + 1
	Cancel
	Kill // stop the actions that a cancelled run waits for
	Approve
	Reject
	Confirm
	StartAgain // do the work in a new run
	RetryAndResume
	RetryNodes
	RetryFinalCheck
	RetryMaintenance // try again to exit maintenance
	ResumeWithoutFailedNodes
	ResumeWithOverride
	RetryWithOverride
	CancelForWrites   // only a restart can bring writes back
	CancelHandOver    // leave the primary as it is
	CancelForRestart  // make way for RestartNode
	SeeMaintenance    // read the playbook's steps that end maintenance
	SeeFailedSteps    // see where those steps failed
	SeeOutput         // of the step that the run waits for
	SeeNodes          // see the roles and statuses in the cluster
	SeeFreeze         // that the run waits for
	SeeCampaign       // of which the run is a child
	SeeSuccessor      // which has taken over nodes
	SeeBlockingRun    // behind which the run is queued
	ResumeBlockingRun // if that run is paused
	CancelBlockingRun
)

// The moves for one node.
const (
	DisableNode Move = iota + 100
	ForgetRenamedNode
	ForgetGoneNode
	HoldStrayNode
	RestartNode
	AcceptFailedNode
	ResolveUnknownNode
	ResolveLockedNode  // which has an unsettled action of another run
	ResolveAwaitedNode // whose unsettled action the run waits for
)

// The moves for a campaign, whose nodes are clusters.
const (
	SeeUnhealthyCluster Move = iota + 200
	AcceptCluster
	SeeWaitingChild
	SeeFailedChild
	SeeClusters
	RetryClusters
	RetryLatest // with the latest revisions of the playbooks
	ResumeAll
	ResumeWithoutFailedClusters
)

// Next is something that an operator can do about a run. Besides Move, it has only the fields that the move needs.
type Next struct {
	Move    Move
	Run     string // the run to resolve a node in, or another run that the move is about
	Node    string
	Several bool // the move suits several nodes, and the operator has to choose one
	Stage   string
	Freeze  string
	Rule    record.Rule
	Gone    *record.Node // the node to forget
}

// Sample holds the records that the caller has loaded besides the run. Each list may be incomplete.
type Sample struct {
	Problems []record.RunNode // nodes in one of record.UnwellStates
	Open     []record.RunNode // a campaign's clusters that have an unfinished child run
	Gone     []record.Node    // failed or blocking nodes whose agent is gone
}

// NextSteps returns what an operator can usefully do about a run now, in the order in which to show it. Unlike Offers, it leaves out
// commands that the run merely accepts, and includes those for other runs and for nodes.
func NextSteps(run *record.Run, sample Sample) []Next {
	r := With(run, slices.Concat(sample.Problems, sample.Open)...)
	if r.Campaign != nil {
		return slices.Concat(r.nextForApproval(), r.nextForCampaign(sample.Problems))
	}
	all := slices.Concat(r.nextForMaintenance(), r.nextForAwaitedNode(), r.nextForGone(sample.Gone), r.nextToGoOn(), r.nextForHoldUp(), r.nextForRule(),
		r.nextForApproval(), r.NextForCancel(), r.nextForQueue(), r.nextForFreeze(), r.nextForUnsettled(sample.Problems))
	for _, s := range r.Successors {
		all = append(all, Next{Move: SeeSuccessor, Run: s.RunID})
	}
	if r.Parent != nil {
		all = append(all, Next{Move: SeeCampaign, Run: r.Parent.RunID})
	}
	var distinct []Next
	for _, next := range all {
		if !slices.ContainsFunc(distinct, next.repeats) {
			distinct = append(distinct, next)
		}
	}
	return distinct
}

// repeats reports whether two steps need the same command.
func (n Next) repeats(other Next) bool {
	resolves := []Move{ResolveUnknownNode, ResolveLockedNode, ResolveAwaitedNode}
	if slices.Contains(resolves, n.Move) && slices.Contains(resolves, other.Move) {
		n.Move = other.Move
	}
	return n == other
}

func (r Run) waitsFor(reason record.WaitReason) bool {
	return r.Waiting != nil && r.Waiting.For == reason
}

func (r Run) nextForMaintenance() []Next {
	if m := r.Maintenance; m != nil && (m.State == record.MaintenanceLeftOn || m.Rounds > 0) {
		return []Next{{Move: SeeMaintenance}, {Move: SeeFailedSteps}}
	}
	return nil
}

// nextForAwaitedNode offers to leave out a node that delays maintenance, or whose agent does not answer. A hold cannot leave its node out.
func (r Run) nextForAwaitedNode() []Next {
	w := r.Waiting
	if w == nil || w.Node == "" {
		return nil
	}
	silent := (w.For == record.WaitFacts || w.For == record.WaitAgent) && record.KeyStatus.Get(w.Data) == record.StatusUnreachable
	if w.For == record.WaitMaintenance || silent && r.Hold == nil {
		return []Next{{Move: DisableNode, Node: w.Node}}
	}
	return nil
}

// nextForGone offers to forget nodes that were renamed, or were already gone when the run was requested. It skips nodes that left
// later, because they may only be rebooting.
func (r Run) nextForGone(gone []record.Node) (all []Next) {
	for i := range gone {
		if n := &gone[i]; n.RenamedTo != "" {
			all = append(all, Next{Move: ForgetRenamedNode, Node: n.NodeID, Gone: n})
		} else if n.GoneTS != nil && n.GoneTS.Before(r.CreatedTS) {
			all = append(all, Next{Move: ForgetGoneNode, Node: n.NodeID, Gone: n})
		}
	}
	return all
}

// nextToGoOn offers the ways on for a run that is paused or has ended.
func (r Run) nextToGoOn() (all []Next) {
	paused := r.State == record.RunPaused
	switch _, nodes := r.Retries(record.Command{}); {
	case r.NeedsNewRun():
		all = []Next{{Move: StartAgain}}
	case !r.Takes(record.Command{Verb: record.VerbRetry}):
	case nodes > 0 && paused:
		return []Next{{Move: RetryAndResume}, {Move: ResumeWithoutFailedNodes}, {Move: Cancel}}
	case nodes > 0:
		all = []Next{{Move: RetryNodes}}
	case r.FailedFinalCheck():
		all = []Next{{Move: RetryFinalCheck}}
	default:
		all = []Next{{Move: RetryMaintenance}}
	}
	if paused {
		all = append(all, Next{Move: Resume}, Next{Move: Cancel})
	}
	return all
}

// nextForHoldUp is for a run that is held up by something that no override lifts.
func (r Run) nextForHoldUp() []Next {
	nodes := Next{Move: SeeNodes}
	switch w := r.Waiting; {
	case w.IsSplit() && record.KeySilent.Get(w.Data) != "":
		return []Next{nodes}
	case w.IsSplit() && !record.KeyHold.In(w.Data):
		return []Next{nodes, {Move: HoldStrayNode, Node: w.Node, Several: record.KeyTie.Get(w.Data)}}
	case w.Cause() == record.CauseWritesDown:
		return []Next{nodes, {Move: CancelForWrites}}
	case r.Writes.Alarmed(), r.State.Final() && len(r.Writes.Down()) > 0:
		return []Next{nodes}
	case r.Activity != record.ActivityWaiting || w == nil:
	case w.For == record.WaitStep:
		return []Next{{Move: SeeOutput, Node: w.Node}}
	case w.Cause() == record.CauseHandOverBlocked:
		return []Next{nodes, {Move: CancelHandOver}}
	default:
		if node := unlockedNode(w.Data, func(named record.Document) bool { return named["restart_cures"] == true }); node != "" {
			return []Next{{Move: CancelForRestart}, {Move: RestartNode, Node: node}}
		}
	}
	return nil
}

// nextForRule is for a run that a safety rule holds back. It offers nothing in the usual wait after a hand-over, which nobody should override.
func (r Run) nextForRule() (all []Next) {
	rule, held := r.HeldBy()
	if held == nil || r.Waiting.FollowsHandOver() && r.Activity != record.ActivityWaiting {
		return nil
	}
	down := unlockedNode(held.Data, func(named record.Document) bool { return record.KeyStatus.Get(named) != "" })
	if down != "" && record.KeyDefaultLimit.Get(held.Data) && !record.KeyHold.In(held.Data) {
		all = append(all, Next{Move: DisableNode, Node: down})
	}
	switch override := []record.Rule{rule}; {
	case r.Takes(record.Command{Verb: record.VerbResume, Override: override}):
		all = append(all, Next{Move: ResumeWithOverride, Rule: rule})
	case r.Takes(record.Command{Verb: record.VerbRetry, Override: override}):
		all = append(all, Next{Move: RetryWithOverride, Rule: rule})
	}
	return all
}

func (r Run) nextForApproval() []Next {
	switch stage, waits := r.Approval(); {
	case !waits:
		return nil
	case r.NeedsConfirmation():
		return []Next{{Move: Confirm, Stage: stage}, {Move: Cancel}}
	default:
		return []Next{{Move: Approve, Stage: stage}, {Move: Reject, Stage: stage}}
	}
}

// NextForCancel offers to stop the actions that a cancelled run waits for. NextSteps includes it.
func (r Run) NextForCancel() []Next {
	if r.State == record.RunCancelling && !r.Kill && r.Counts[record.NodeRunning] > 0 {
		return []Next{{Move: Kill}}
	}
	return nil
}

func (r Run) nextForQueue() []Next {
	if !r.waitsFor(record.WaitQueue) {
		return nil
	}
	switch other := record.KeyRun.Get(r.Waiting.Data); {
	case other == "":
		return nil
	case record.KeyNeeds.Get(r.Waiting.Data) == record.WaitPause:
		return []Next{{Move: SeeBlockingRun, Run: other}, {Move: ResumeBlockingRun, Run: other}, {Move: CancelBlockingRun, Run: other}}
	default:
		return []Next{{Move: SeeBlockingRun, Run: other}}
	}
}

func (r Run) nextForFreeze() []Next {
	if r.waitsFor(record.WaitFreeze) {
		return []Next{{Move: SeeFreeze, Freeze: record.KeyFreeze.Get(r.Waiting.Data)}}
	}
	return nil
}

// nextForUnsettled offers to resolve the nodes whose outcome only an operator can decide.
func (r Run) nextForUnsettled(problems []record.RunNode) (all []Next) {
	var failed, unknown []string
	stopped := (r.State.Final() || r.State == record.RunPaused) && !r.NeedsNewRun()
	for i := range problems {
		n := &problems[i]
		if e := n.Error; e != nil && e.Code == record.CodeUnsettled && record.KeyRun.Get(e.Data) != "" {
			all = append(all, Next{Move: ResolveLockedNode, Run: record.KeyRun.Get(e.Data), Node: n.Node})
		}
		if n.State == record.NodeUnknown {
			unknown = append(unknown, n.Node)
		} else if stopped && mayBeHealthy(n) && r.SuccessorOf(n.Node) == nil {
			failed = append(failed, n.Node)
		}
	}
	all = slices.Concat(all, r.oneOf(AcceptFailedNode, failed), r.oneOf(ResolveUnknownNode, unknown))
	if w := r.Waiting; r.waitsFor(record.WaitUnsettled) && w.Node != "" {
		all = append(all, Next{Move: ResolveAwaitedNode, Run: cmp.Or(record.KeyRun.Get(w.Data), r.ID), Node: w.Node})
	}
	return all
}

// oneOf returns a single step for all the nodes that a move suits.
func (r Run) oneOf(move Move, nodes []string) []Next {
	switch len(nodes) {
	case 0:
		return nil
	case 1:
		return []Next{{Move: move, Run: r.ID, Node: nodes[0]}}
	}
	return []Next{{Move: move, Run: r.ID, Several: true}}
}

// mayBeHealthy reports whether a FAILED node could count as DONE if it is healthy now. That needs an action that has run. It is false if
// the node failed to download or install packages, to hand a role over, or to start the server.
func mayBeHealthy(n *record.RunNode) bool {
	if n.State != record.NodeFailed || len(n.Actions) == 0 || n.Unsettled() {
		return false
	}
	undone := func(e *record.Error) bool {
		return e != nil && slices.Contains([]string{record.CodeHandOverFailed, record.CodeHandOverUnknown, record.CodeStrandsReplica, record.CodePostponed,
			record.CodeServerDown, record.CodePrimaryReplaced}, e.Code)
	}
	last := &n.Actions[len(n.Actions)-1]
	lacksPackages := last.State == record.ActionFailed && slices.Contains(record.AptActions, last.Kind)
	return !undone(last.Error) && !undone(n.Error) && !lacksPackages
}

func (r Run) nextForCampaign(problems []record.RunNode) (all []Next) {
	if r.waitsFor(record.WaitHealth) {
		all = append(all, Next{Move: SeeUnhealthyCluster, Node: r.Waiting.Node}, Next{Move: AcceptCluster, Run: r.ID, Node: r.Waiting.Node})
	}
	if waiting := r.Campaign.Attention; len(waiting) > 0 {
		all = append(all, Next{Move: SeeWaitingChild, Run: waiting[0].RunID, Node: waiting[0].Cluster})
	}
	if at := slices.IndexFunc(problems, func(n record.RunNode) bool { return n.Child() != nil && n.Child().State != "" }); at >= 0 {
		all = append(all, Next{Move: SeeFailedChild, Run: problems[at].Child().RunID, Node: problems[at].Node})
	}
	if r.Takes(record.Command{Verb: record.VerbRetry}) {
		all = append(all, Next{Move: RetryClusters}, Next{Move: RetryLatest})
	}
	if r.Children().PausedWith > 0 && r.Takes(record.Command{Verb: record.VerbResume, All: true}) {
		all = append(all, Next{Move: ResumeAll})
	}
	if r.State == record.RunPaused {
		resume := Resume
		if stage := r.OpenStage(); stage != nil && stage.Counts[record.NodeFailed] > 0 {
			resume = ResumeWithoutFailedClusters
		}
		all = append(all, Next{Move: resume}, Next{Move: Cancel})
	}
	if r.State != record.RunDone {
		all = append(all, Next{Move: SeeClusters})
	}
	return all
}

// unlockedNode returns the first node that a wait names, that matches, and that no run has locked. It returns "" if there is none.
func unlockedNode(data record.Document, matches func(named record.Document) bool) string {
	for _, item := range record.KeyNamed.Get(data) {
		if named, ok := item.(map[string]any); ok && matches(named) && record.KeyRun.Get(named) == "" {
			node, _ := named["node"].(string)
			return node
		}
	}
	return ""
}
