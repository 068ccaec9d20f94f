package choose

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Queue names the run that is ahead of a queued run. It is empty if that run is not known.
type Queue struct {
	Behind string
	// Needs says why that run waits for a person, or is empty.
	Needs record.WaitReason
}

// Waiting returns the wait that the run shows to operators, or nil if the run is making progress.
func Waiting(v *View, queue Queue) *record.Wait {
	next, old := keepSplitShown(v, withDisconnected(v, mostImportantWait(v, queue))), v.Run.Waiting
	next = withSplit(v, withBlockedRun(v, withBlockingHold(v.Records, next)))
	if next == nil || old == nil || next.For != old.For || next.Stage != old.Stage || next.Node != old.Node {
		return withPerson(v, next)
	}
	same := *next
	same.Since = old.Since
	return withPerson(v, &same)
}

func mostImportantWait(v *View, queue Queue) *record.Wait {
	switch {
	case v.Ended():
		return unsettledWait(v.Records)
	case v.Run.State == record.RunPendingApprove:
		return ApprovalWait(v, v.Spec.Approval, "", v.Run.CreatedTS, v.Run.ApprovalUntil)
	case v.Run.State == record.RunPending:
		return queueWait(v, queue)
	case ownHoldWait(v.Records) != nil:
		return ownHoldWait(v.Records)
	case maintenanceWait(v.Records) != nil:
		return maintenanceWait(v.Records)
	case v.Run.State == record.RunPaused:
		return pauseWait(v.Records)
	case len(v.Silent) > 0:
		return silentWait(v)
	case v.Run.AfterTogether && v.Together() != nil:
		return togetherWait(v.Records)
	case v.ActionsInFlight > 0 && (v.Run.State == record.RunPausing && !v.Run.AfterTogether || v.Ending()):
		return actionsWait(v)
	case v.Run.FinalCheck != nil && len(v.Run.FinalCheck.Data) > 0: // without data, the check waits only for nodes to settle
		return v.Run.FinalCheck
	case len(v.Blocked) > 0:
		n := nodeToName(v.Records, record.WaitStep, maps.Keys(v.Blocked))
		data := record.Document{"nodes": int64(len(v.Blocked))}.WithReason("why", v.Blocked[n], v.BlockedParts[n])
		return &record.Wait{For: record.WaitStep, Since: v.Now, Node: n.ID(),
			Data: record.WaitData(data, record.KeyStep.Is(n.LastAction().Step))}
	}
	if wait := cmp.Or(neighbourWait(v), stageWait(v.Records)); wait != nil {
		return wait
	}
	if wait := nodeWait(v.Records); wait != nil || v.Ending() {
		return wait
	}
	return recoveryWait(v.Records)
}

// pauseWait returns the wait of a paused run. It names the nodes whose `always` steps are delayed by the pause.
func pauseWait(r *ledger.Records) *record.Wait {
	data := record.Document{}
	if r.Run.Error != nil {
		data["error"] = ledger.ErrorData(r.Run.Error)
	}
	var named []any
	held := 0
	for _, n := range r.Members() {
		left := r.AlwaysLeft(n, n.LastEntry(), n.LastEntry().Step)
		if len(left) == 0 {
			continue
		}
		held++
		if held <= MaxNamed {
			named = append(named, map[string]any{"node": n.ID(), "always_left": ledger.ListData(left)})
		}
	}
	if held > 0 {
		record.KeyNamed.Set(data, named)
		data["nodes"] = int64(held)
	}
	return &record.Wait{For: record.WaitPause, Since: r.Now, Data: data}
}

// runWait returns the current wait of the run if it has this reason, or nil.
func runWait(r *ledger.Records, reason record.WaitReason) *record.Wait {
	if w := r.Run.Waiting; w != nil && w.For == reason {
		return w
	}
	return nil
}

// ApprovalWait returns the wait for the approval of a stage or, if stage is empty, of the run.
func ApprovalWait(v *View, approval *playbook.Approval, stage string, since time.Time, until *time.Time) *record.Wait {
	data := approval.Data()
	if text := approval.Message.Text(v.RunVars()); text != "" {
		data["message"] = text
	}
	if until != nil {
		record.KeyOnTimeout.Set(data, string(approval.OnTimeout))
	}
	return &record.Wait{For: record.WaitApproval, Since: since, Until: until, Stage: stage, Data: data}
}

func queueWait(v *View, queue Queue) *record.Wait {
	if Frozen(v) {
		return v.closed()
	}
	if queue.Behind == "" { // this leader does not know yet which run is ahead
		return runWait(v.Records, record.WaitQueue)
	}
	data := record.WaitData(nil, record.KeyRun.Is(queue.Behind))
	if queue.Needs != "" {
		record.KeyNeeds.Set(data, queue.Needs)
	}
	return &record.Wait{For: record.WaitQueue, Since: v.Now, Data: data}
}

// unsettledWait returns the wait of an ended run that cannot be marked as finished, because an action may still be running.
func unsettledWait(r *ledger.Records) *record.Wait {
	if r.Run.Unsettled == 0 {
		return nil
	}
	var n *ledger.Node
	if w := runWait(r, record.WaitUnsettled); w != nil {
		n = r.Node(w.Node)
	}
	if n == nil || !n.Unsettled() {
		n = r.Nodes[slices.IndexFunc(r.Nodes, (*ledger.Node).Unsettled)]
	}
	data := record.WaitData(record.Document{"actions": int64(r.Run.Unsettled)}, record.KeyStep.Is(n.LastAction().Step))
	if n.LastAction().CannotStop {
		data["cannot_stop"] = true
	}
	return &record.Wait{For: record.WaitUnsettled, Since: r.Now, Node: n.ID(), Data: data}
}

// silentWait names an agent that does not answer, and the deadline for its answer. The reported deadline is extended only after it has passed.
func silentWait(v *View) *record.Wait {
	n := nodeToName(v.Records, record.WaitAgent, maps.Keys(v.Silent))
	a := n.LastAction()
	until := new(givenUpAt(n))
	if n.AwaitsEnd() {
		until = n.LastEntry().Waiting.Until
	} else if !n.Switched() && v.Step(n).OnUnknown == playbook.UnknownRetry {
		until = new(until.Add(v.Step(n).Timeout))
	} else if gone := GraceEnd(v, n); gone != nil && gone.Before(*until) {
		until = gone
	}
	if lost := SilenceEnd(v, n); lost != nil && (lost.Before(*until) || n.Acts() && !v.Run.Kill) {
		until = lost
	}
	if old := runWait(v.Records, record.WaitAgent); old != nil && old.Node == n.ID() && old.Until != nil && !v.Due(old.Until) && old.Until.Before(*until) {
		until = old.Until
	}
	return &record.Wait{For: record.WaitAgent, Since: v.Now, Until: until, Node: n.ID(),
		Data: record.Document{"error": v.Silent[n].Reason, "nodes": int64(len(v.Silent)), "agent_url": a.AgentURL}}
}

// withDisconnected returns a wait for a disconnected agent instead of w, if w is nil or only that agent's answer would end w. It keeps
// the waits that need an operator or stop the run's clock. The new wait has no deadline, because the time limits begin only when the
// node's key expires.
func withDisconnected(v *View, w *record.Wait) *record.Wait {
	if len(v.Disconnected) == 0 || v.Ended() {
		return w
	}
	forAnswers := []record.WaitReason{record.WaitGate, record.WaitEffect, record.WaitStep, record.WaitFacts, record.WaitHealth, record.WaitFinalCheck}
	settles := w.FollowsHandOver() && !record.KeyOverdue.Get(w.Data) && !w.IsSplit()
	if w != nil && !settles && !slices.Contains(forAnswers, w.For) {
		return w
	}
	n := nodeToName(v.Records, record.WaitAgent, maps.Keys(v.Disconnected))
	return &record.Wait{For: record.WaitAgent, Since: v.Now, Node: n.ID(),
		Data: record.Document{"error": v.Disconnected[n], "nodes": int64(len(v.Disconnected))}}
}

func togetherWait(r *ledger.Records) *record.Wait {
	stages, then := r.Together(), record.RunPaused
	if r.Run.State == record.RunCancelling {
		then = record.RunCancelled
	}
	return &record.Wait{For: record.WaitTogether, Since: r.Now, Stage: stages[len(stages)-1],
		Data: record.WaitData(record.Document{"together": ledger.ListData(stages)}, record.KeyThen.Is(then))}
}

// actionsWait returns the wait of a run that will pause or end once no action is in flight. To avoid a scan of all nodes, it keeps
// naming the same nodes while their actions are in flight.
func actionsWait(v *View) *record.Wait {
	then := cmp.Or(v.Run.Outcome, record.RunPaused)
	if RollbackDue(v) {
		then = record.RunRollingBack
	}
	data := record.WaitData(record.Document{"nodes": int64(v.ActionsInFlight)}, record.KeyThen.Is(then), record.KeyKill.Is(v.Run.Kill))
	var until *time.Time
	var acting []*ledger.Node
	if old := runWait(v.Records, record.WaitAction); old != nil && record.KeyThen.Get(old.Data) == then && record.KeyKill.Get(old.Data) == v.Run.Kill {
		until, acting = old.Until, v.Named(old.NamedNodes())
	}
	if len(acting) == 0 || slices.ContainsFunc(acting, func(n *ledger.Node) bool { return !n.Acts() }) {
		acting = v.Filter((*ledger.Node).Acts)
	}
	if until == nil {
		until = new(givenUpAt(slices.MaxFunc(acting, func(a, b *ledger.Node) int { return givenUpAt(a).Compare(givenUpAt(b)) })))
	}
	var named, unstoppable []any
	for _, n := range acting[:min(len(acting), MaxNamed)] {
		named = append(named, map[string]any{"node": n.ID(), "step": n.LastAction().Step})
		if n.LastAction().CannotStop {
			unstoppable = append(unstoppable, n.ID())
		}
	}
	record.KeyNamed.Set(data, named)
	if len(unstoppable) > 0 {
		data["cannot_stop"] = unstoppable
	}
	return &record.Wait{For: record.WaitAction, Since: v.Now, Until: until, Data: data}
}

// givenUpAt returns the latest time until which the run waits for a node's action.
func givenUpAt(n *ledger.Node) time.Time {
	if a := n.LastAction(); a.CancelUntil != nil {
		return *a.CancelUntil
	}
	return n.LastAction().DeadlineTS.Add(ledger.StopTimeout)
}

// stageWait returns the current stage's wait. If there is none, it returns the wait of the first waiting group.
func stageWait(r *ledger.Records) *record.Wait {
	st := r.Stage()
	if st == nil || r.Ending() && r.Run.Outcome != record.RunFailed {
		return nil
	}
	if st.Waiting != nil {
		return st.Waiting
	}
	for i := range st.Groups {
		if w := st.Groups[i].Waiting; w != nil && (w.For != record.WaitGate || len(w.Data) > 0) { // a health check has no data before its first poll
			return w
		}
	}
	return nil
}

// nodeWaits are the reasons for which nodes wait, the most important first.
var nodeWaits = []record.WaitReason{record.WaitAgent, record.WaitUnsettled, record.WaitFacts, record.WaitEffect, record.WaitGate, record.WaitRetry, record.WaitSleep}

// nodeWait returns the most important wait of any node, or nil. Nodes that wait to enter a batch count only while no batch is open.
func nodeWait(r *ledger.Records) *record.Wait {
	for _, inBatch := range []bool{true, false} {
		if !inBatch && r.BatchOpen() {
			break
		}
		for _, reason := range nodeWaits {
			nodes := r.Waiting(reason, inBatch)
			if len(nodes) == 0 || r.ActionsInFlight > 0 && (reason == record.WaitRetry || reason == record.WaitSleep) {
				continue
			}
			wait := *nodeToName(r, reason, maps.Keys(nodes)).LastEntry().Waiting
			if len(nodes) > 1 {
				wait.Data = maps.Clone(wait.Data)
				wait.Data["nodes"] = int64(len(nodes))
			}
			return &wait
		}
	}
	return nil
}

// nodeToName chooses the node to mention in the run's wait. It keeps the node that is already mentioned for this reason, and
// otherwise picks the lowest ID.
func nodeToName(r *ledger.Records, reason record.WaitReason, nodes iter.Seq[*ledger.Node]) *ledger.Node {
	var first *ledger.Node
	old := runWait(r, reason)
	for n := range nodes {
		if old != nil && old.Node == n.ID() {
			return n
		}
		if first == nil || n.ID() < first.ID() {
			first = n
		}
	}
	return first
}

// Recovering returns the nodes whose recovery timeout is running, sorted by ID.
func Recovering(r *ledger.Records) []*ledger.Node {
	return slices.DeleteFunc(r.Lost(), func(n *ledger.Node) bool { return n.LostTS == nil })
}

// recoveryWait names the recovering node that has the least time left.
func recoveryWait(r *ledger.Records) *record.Wait {
	nodes := Recovering(r)
	if len(nodes) == 0 {
		return nil
	}
	n := slices.MinFunc(nodes, func(a, b *ledger.Node) int { return RecoveryEnd(r, a).Compare(*RecoveryEnd(r, b)) })
	stage := n.PassedHealthy().Name
	return &record.Wait{For: record.WaitHealth, Since: *n.LostTS, Until: RecoveryEnd(r, n), Stage: stage, Node: n.ID(),
		Data: lostData(n, record.Document{"stage": stage, "nodes": int64(len(nodes))})}
}
