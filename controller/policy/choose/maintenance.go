package choose

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// maxReplacements is how many nodes may fail in one round of entering or exiting maintenance, if `pick` chooses the nodes.
const maxReplacements = 3

// Direction says whether the run has to enter maintenance, exit it, or do neither.
type Direction int

// The directions.
const (
	Stay Direction = iota
	Enter
	Exit
)

// Maintenance decides whether the cluster should be in maintenance now. For Exit, it also returns the reason as event data.
// The first case that applies wins: every reason to exit comes before the reason to enter.
func Maintenance(v *View) (Direction, record.Document) {
	m, members := v.Maintenance(), v.Members()
	stopping := v.Ending() || !v.Progresses()
	busy := slices.ContainsFunc(members, func(n *ledger.Node) bool { return n.Acts() && !n.Switched() || n.Unwinding() })
	switch wait := idleWait(v.Records, members); {
	case len(m.Lost) > 0:
		return Exit, record.Document{"why": "node_down", "node": m.Lost[0]}
	case stopping && busy && m.Error == nil:
		return Stay, nil
	case stopping || m.Error != nil:
		return Exit, record.Document{"why": "stopping", "then": string(cmp.Or(v.Run.Outcome, record.RunPaused))}
	case v.Stage() == nil || v.Pass.Kind == record.PassCleanup:
		return Exit, record.Document{"why": "done"}
	case wait != nil && wait.For != record.WaitPause:
		return Exit, record.Document{"why": "waiting", "for": string(wait.For)}
	case stepsDue(v.Records) && SkipsMaintenance(v.Records) == nil:
		return Enter, nil
	}
	return Stay, nil
}

// idleWait returns what the run waits for while it works on no node, or nil.
func idleWait(r *ledger.Records, members []*ledger.Node) *record.Wait {
	held := slices.ContainsFunc(members, func(n *ledger.Node) bool { return n.LastEntry().Held })
	if slices.ContainsFunc(members, func(n *ledger.Node) bool {
		entry := n.LastEntry()
		return entry.State != record.NodeStageSettling && !entry.Held && !(held && entry.State == record.NodeStagePassed)
	}) {
		return nil
	}
	return cmp.Or(stageWait(r), nodeWait(r), recoveryWait(r))
}

// stepsDue reports whether a member of a batch has a step to start.
func stepsDue(r *ledger.Records) bool {
	return MayWork(r) && slices.ContainsFunc(r.Members(), func(n *ledger.Node) bool {
		state := n.LastEntry().State
		return (state == record.NodeStageReady || state == record.NodeStageBackoff) && r.Step(n) != nil && !n.Unwinding() && !n.LastEntry().Held
	})
}

// maintenanceAllows reports whether the state of maintenance lets steps start. A cleanup runs outside maintenance.
func maintenanceAllows(r *ledger.Records) bool {
	if r.Spec.Maintenance == nil || r.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn) {
		return r.Maintenance().AgentsUntil == nil
	}
	return !r.InMaintenance() && (r.Pass.Kind == record.PassCleanup || SkipsMaintenance(r) != nil)
}

// SkipsMaintenance returns why a rollback has to continue without maintenance, as event data, or nil. Other passes wait instead.
// A rollback must not wait, because a node that is down or held may stay unhealthy until other nodes are rolled back.
func SkipsMaintenance(r *ledger.Records) record.Document {
	switch m := r.Maintenance(); {
	case r.Spec.Maintenance == nil || r.Pass.Kind != record.PassRollback:
	case m.Error != nil:
		return record.Document{"why": "failed"}
	case len(m.Lost) > 0:
		return record.Document{"why": "node_down", "node": m.Lost[0]}
	case len(r.Holds) > 0:
		return record.Document{"why": "held", "node": r.Holds[0].Node}
	}
	return nil
}

// maintenanceBlocksBatches reports whether new batches have to wait because the run is entering or exiting maintenance, or is about
// to stop. While maintenance is being switched, the cluster would wrongly count a node that is locked for a maintenance step as
// already out of service.
func maintenanceBlocksBatches(r *ledger.Records) bool {
	return r.Switch() != nil || r.MaintenanceIs(record.MaintenanceUnsure) || r.Run.AfterTogether && r.Together() == nil
}

// FinishesBatch reports whether a pause has to let the open batches end first, so that no node stays half done outside maintenance.
func FinishesBatch(r *ledger.Records) bool {
	return r.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn) && r.BatchOpen()
}

// DownInMaintenance reports whether a node is down, and the run has neither caused nor accepted the outage. UNHEALTHY does not count,
// because replicas are UNHEALTHY while their primary restarts. A node in a batch counts only if its agent died during an action, or if
// it is a primary that needs a failover.
func DownInMaintenance(v *View, n *ledger.Node) bool {
	if entry := n.BatchEntry(); entry != nil {
		_, silent := v.Silent[n]
		return (silent || n.GoneTS != nil) && (MayBeLost(v.Records, n) || entry.State == record.NodeStageSettling) ||
			isDown(n) && slices.Contains(v.DeadPrimaries(), n) && v.failoverBlocker(n) != nil
	}
	return isDown(n) && !n.Fact.Disabled && !n.Fact.NeverHealthy && !n.Removed() && !n.Failed()
}

// LostInMaintenance returns the nodes that went down during the run's own maintenance, and are still down.
func LostInMaintenance(v *View) []*ledger.Node {
	if !v.MaintenanceIs(record.MaintenanceEntering, record.MaintenanceOn) {
		return slices.DeleteFunc(v.Named(v.Maintenance().Lost), func(n *ledger.Node) bool { return !DownInMaintenance(v, n) })
	}
	lost := v.Filter(func(n *ledger.Node) bool { return DownInMaintenance(v, n) && !n.Part().WasDown })
	return lost[:min(len(lost), ledger.MaxEventNames)]
}

// AgentsDeadline returns the time until which maintenance stays on despite the lost nodes, or nil if they count as down now.
// If most agents fall silent at once, the likely cause is a restart of the control plane. An exit would then switch failover on in
// the middle of a step.
func AgentsDeadline(v *View, lost []*ledger.Node) *time.Time {
	m := v.Maintenance()
	if m.State != record.MaintenanceOn || len(lost) == 0 || len(m.Lost) > 0 || slices.ContainsFunc(lost, v.agentAnswers) || v.Due(m.AgentsUntil) {
		return nil
	}
	if m.AgentsUntil != nil {
		return m.AgentsUntil
	}
	expected := v.Filter(func(n *ledger.Node) bool { return !n.Part().WasDown && !n.Fact.Disabled && !n.Removed() })
	if half := len(expected) / 2; len(slices.DeleteFunc(expected, v.agentAnswers)) > half {
		return v.After(record.ReconnectTime)
	}
	return nil
}

// agentAnswers reports whether a node's agent can be reached, even if its datastore is down.
func (v *View) agentAnswers(n *ledger.Node) bool {
	_, silent := v.Silent[n]
	return !silent && currentStatus(n).Status != record.StatusUnreachable
}

// LostDeadline returns the time at which an open batch stops waiting for nodes that went down during maintenance, or nil.
func LostDeadline(r *ledger.Records) *time.Time {
	m := r.Maintenance()
	if m.LostTS == nil || r.Pass.AfterOutcome() || !stepsDue(r) {
		return nil
	}
	timeout, _ := WaitTimeout(r)
	return new(m.LostTS.Add(timeout))
}

// LostError returns the error of a run whose LostDeadline has passed.
func LostError(r *ledger.Records) *record.Error {
	n := r.Node(r.Maintenance().Lost[0])
	err := overdue(r, record.CodeMaintenanceTimeout, ledger.ErrorData(StatusCause(currentStatus(n))))
	err.Data["node"] = n.ID()
	return err
}

// CannotSwitch returns why a node cannot run the steps that enter or exit maintenance, or nil.
func CannotSwitch(v *View, n *ledger.Node) *record.Error {
	if holder, held := v.Holders[n.ID()]; held || n.Unsettled() || n.AwaitsEnd() {
		return &record.Error{Code: record.CodeUnsettled, Data: record.Document{"run": cmp.Or(holder.RunID, v.Run.ID), "node": n.ID()}}
	}
	if n.Fact.Disabled || !v.agentAnswers(n) {
		return StatusCause(&record.Node{Status: record.StatusUnreachable})
	}
	return nil
}

// Round decides how an attempt to enter or exit maintenance continues. It returns Open if the round has succeeded, and Fail if it has
// failed. Otherwise it returns Wait, and the nodes that get a task now.
func Round(v *View) (Outcome, []*ledger.Node) {
	open, done, failed := 0, 0, 0
	for _, n := range v.Nodes {
		switch task := n.Part().Task; {
		case task.Open():
			open++
		case task == record.TaskDone:
			done++
		case task == record.TaskFailed:
			failed++
		}
	}
	pick := v.Switch().Pick
	var next []*ledger.Node
	if pick == 0 || open+done < pick && failed < maxReplacements {
		next = taskCandidates(v)
	}
	if pick > 0 {
		next = next[:min(len(next), pick-open-done)]
	}
	switch {
	case open+len(next) > 0:
		return Wait, next
	case pick == 0 && v.MaintenanceIs(record.MaintenanceExiting): // the round fails if any node still has to exit
		if Entered(v.Records) {
			return Fail, nil
		}
	case done < max(1, pick) || pick == 0 && failed > 0:
		return Fail, nil
	}
	return Open, nil
}

// Entered reports whether the run still has to exit maintenance: an `enter` action may have started, and `exit` has not undone it.
func Entered(r *ledger.Records) bool {
	return slices.ContainsFunc(r.Nodes, func(n *ledger.Node) bool { return n.Part().Entered })
}

// Attempted reports whether the run has already tried a node's step during the current exit from maintenance. With `pick`, an
// attempt on any node counts.
func Attempted(r *ledger.Records, n *ledger.Node) bool {
	step := r.Switch().Steps[n.Part().Step].Name
	tried := func(n *ledger.Node) bool {
		return slices.ContainsFunc(n.Actions, func(a record.Action) bool {
			return a.Stage == record.StageExit && a.Step == step && !a.StartTS.Before(r.Maintenance().Since)
		})
	}
	return r.MaintenanceIs(record.MaintenanceExiting) && (tried(n) || r.Switch().Pick > 0 && slices.ContainsFunc(r.Nodes, tried))
}

// taskCandidates returns the nodes that may get a task, best first. It prefers nodes with fewer failed tasks, then healthy nodes outside
// the open batch. A node that the run leaves out may get a task only to exit maintenance.
func taskCandidates(v *View) []*ledger.Node {
	exit, pick := v.MaintenanceIs(record.MaintenanceExiting), v.Switch().Pick > 0
	nodes := v.Filter(func(n *ledger.Node) bool {
		switch {
		case n.Part().Task != "":
			return false
		case exit && !pick:
			return n.Part().Entered
		}
		return CannotSwitch(v, n) == nil && !(pick && n.Acts()) && (exit || n.LeftOut() == "")
	})
	failures := func(n *ledger.Node) (count int) {
		for i := range n.Actions {
			if n.Actions[i].Pass == record.PassMaintenance && n.Actions[i].State != record.ActionDone {
				count++
			}
		}
		return count
	}
	slices.SortStableFunc(nodes, func(a, b *ledger.Node) int {
		return cmp.Or(cmp.Compare(failures(a), failures(b)), trueFirst(a.Healthy() && !a.Failed(), b.Healthy() && !b.Failed()),
			trueFirst(a.LeftOut() == "", b.LeftOut() == ""), trueFirst(a.BatchEntry() == nil, b.BatchEntry() == nil))
	})
	return nodes
}

// Answering returns only the facts of the nodes that answer, or nil if it is given no facts. Maintenance expressions see only these
// nodes, because exiting maintenance has to work while a node is down.
func Answering(v *View, seen *Facts) *Facts {
	if seen == nil {
		return nil
	}
	nodes := maps.Clone(seen.Nodes)
	maps.DeleteFunc(nodes, func(id string, _ *record.Node) bool { return v.Node(id) == nil || !v.Node(id).Answers() })
	return &Facts{Nodes: nodes}
}

// ConfirmsExit reports whether a task has to wait until maintenance is seen to be off. That applies to the last `exit` step, if the
// playbook can observe maintenance. Without the wait, the next `enter` could mistake this run's maintenance for somebody else's.
func ConfirmsExit(r *ledger.Records, n *ledger.Node) bool {
	return r.MaintenanceIs(record.MaintenanceExiting) && n.Part().Step == len(r.Switch().Steps)-1 && r.Spec.Maintenance.IsOn() != nil
}

// TaskEffect returns the condition that a task waits for after its action, as text.
func TaskEffect(r *ledger.Records, n *ledger.Node) string {
	var parts []string
	if waitFor := r.Switch().Steps[n.Part().Step].WaitFor; waitFor != nil {
		parts = append(parts, waitFor.String())
	}
	if ConfirmsExit(r, n) {
		parts = append(parts, "!("+r.Spec.Maintenance.IsOn().String()+")")
	}
	return strings.Join(parts, " && ")
}

// MaintenanceData describes the state of maintenance and its last failure, for waits, errors and events.
func MaintenanceData(r *ledger.Records) record.Document {
	m := r.Maintenance()
	data := record.Document{"maintenance": string(m.State)}
	if m.Failure != nil {
		data["node"], data["error"] = m.FailedOn, ledger.ErrorData(m.Failure)
	}
	if m.Rounds > 0 {
		data["rounds"] = int64(m.Rounds)
	}
	return data
}

// maintenanceWait returns the run's wait while it enters or exits maintenance, or waits for nodes that went down or fell silent during
// maintenance. Otherwise it returns nil.
func maintenanceWait(r *ledger.Records) *record.Wait {
	if s := r.Switch(); s != nil {
		wait := record.Wait{For: record.WaitMaintenance, Since: r.Now, Stage: s.Name, Data: MaintenanceData(r)}
		if at := slices.IndexFunc(r.Nodes, func(n *ledger.Node) bool { return n.Part().Task == record.TaskAwaiting }); at >= 0 {
			wait.Data["wait_for"] = TaskEffect(r, r.Nodes[at])
		}
		return &wait
	}
	if r.Maintenance().AgentsUntil != nil {
		return &record.Wait{For: record.WaitMaintenance, Since: r.Now, Data: MaintenanceData(r)}
	}
	until := LostDeadline(r)
	if until == nil {
		return nil
	}
	n := r.Node(r.Maintenance().Lost[0])
	_, onTimeout := WaitTimeout(r)
	return &record.Wait{For: record.WaitMaintenance, Since: r.Now, Until: until, Stage: r.StageSpec().Name, Node: n.ID(),
		Data: WithStatus(record.WaitData(record.Document{"maintenance": string(record.MaintenanceOff)},
			record.KeyOnTimeout.Is(string(onTimeout))), currentStatus(n))}
}
