package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkHealth runs the health check for the nodes of a batch that have passed all steps.
//
// After a takeover the check continues from its records: the group is CHECKING, and its wait has the deadline. The new leader asks for facts
// again. ledger.ForgiveAbsence extends a deadline that is nearly due, and restarts the settle time.
func (e *stager) checkHealth(g *group) bool {
	members := g.PassedNodes()
	// Checking the first member is enough, because a run that repeats lost steps has only one node.
	if step := choose.LostStep(e.Records(), members[0]); step >= 0 {
		e.facts.cancel(e.stageKey(ForGate, g))
		e.ledger.SetGroupWait(g.Group, nil)
		e.ledger.SkipTo(members[0], step)
		e.worklist.add(members[0])
		return true
	}
	if rec := e.ledger.GroupRecord(g.Group); rec.State != record.GroupChecking || rec.Waiting == nil {
		e.ledger.OpenGate(g.Group, members)
		g.polled, g.verdict = false, nil
	}
	for _, n := range members {
		if entry := n.LastEntry(); entry.State != record.NodeStageChecking {
			if e.yield() {
				return false
			}
			e.ledger.SetEntry(n, entry, record.NodeStageChecking, nil)
		}
	}
	if g.verdict == nil {
		if e.failDead(g, members) {
			return true
		}
		g.verdict = e.pollHealth(g, members)
	}
	return g.verdict != nil && e.endHealth(g, members)
}

// failDead fails a node whose server the latest poll proves dead, and reports whether there was one. The check goes on for the others.
func (e *stager) failDead(g *group, members []*ledger.Node) bool {
	key := e.stageKey(ForGate, g)
	for _, n := range members {
		if err := choose.FailedStart(e.Records(), n, e.facts.answers[key]); err != nil && !e.yield() {
			e.failNode(n, err)
			if len(members) == 1 {
				e.facts.cancel(key)
				e.ledger.SetGroupWait(g.Group, nil)
			}
			return true
		}
	}
	return false
}

// pollHealth returns the final verdict of a health check, or nil while the check continues. At the timeout, one last poll decides.
func (e *stager) pollHealth(g *group, members []*ledger.Node) *choose.HealthVerdict {
	health, key := e.ledger.StageSpec().Health, e.stageKey(ForGate, g)
	wait := *e.ledger.GroupRecord(g.Group).Waiting
	seen := e.facts.askBy(e.ledger.Due(wait.Until), key, health.Interval, health.Check.NeedsAllNodes(), ledger.IDs(members)...)
	if seen == nil {
		return nil
	}
	e.facts.dropAnswer(key)
	verdict := choose.Health(e.view, g.Group, members, seen)
	for _, n := range members {
		e.ledger.NoteHealth(n, verdict.Healthy(n))
	}
	if !g.polled && verdict.Late() {
		wait.Until = e.ledger.After(health.LongestSettle() + health.Interval)
		verdict.Wait = &wait
	}
	g.polled = true
	if verdict.Relapse {
		e.ledger.ReportUnhealthy(g.Group, verdict.Wait.Data)
	}
	if verdict.Wait != nil {
		e.ledger.SetGroupWait(g.Group, verdict.Wait)
		return nil
	}
	e.facts.cancel(key)
	return verdict
}

// endHealth passes or fails each node. It returns false if the commit fills up before all nodes are done.
func (e *stager) endHealth(g *group, members []*ledger.Node) bool {
	for n, err := range g.verdict.Failures(e.view, members) {
		switch {
		case e.yield():
			return false
		case err != nil:
			e.failNode(n, err)
		default:
			e.passStage(n)
		}
	}
	acted := func(n *ledger.Node) bool { return n.LastEntry().State == record.NodeStageDone && choose.Changed(n) }
	if stage := e.ledger.StageSpec(); (stage.Spread || len(stage.Health.LaterSettles) > 0) && slices.ContainsFunc(members, acted) {
		e.ledger.CountActed(g.Group)
	}
	if choose.PassedWithoutRestart(e.Records(), members) {
		e.ledger.CountUnseenRestart()
	}
	e.ledger.SetGroupWait(g.Group, nil)
	g.verdict = nil
	return true
}

// checkStatuses asks all agents whether their nodes are still healthy.
func (e *stager) checkStatuses() {
	e.cycle.awaitsStatuses = true
	e.facts.ask(lastingKey, factsEvery, true)
}

// invalidateStatuses forces a status check of all nodes before the next batch. A node may have gone down while the run was waiting, and
// its etcd key may not show that yet.
func (e *core) invalidateStatuses() {
	e.view.LookedAfter = choose.NotChecked
	e.facts.cancel(lastingKey)
}

// awaitRecovery acts on a verdict of choose.Lasting, and reports whether a node has failed.
// The failure causes no rollback if the node's stage has already ended.
func (e *stager) awaitRecovery(lasting choose.LastingVerdict) bool {
	for _, n := range lasting.Recovering {
		e.ledger.BeginRecovery(n)
	}
	if lasting.Outcome != choose.Fail {
		return false
	}
	entry := lasting.Failure.Node.PassedHealthy()
	e.failPassed(lasting.Failure.Node, lasting.Failure.Err)
	if e.ledger.IsCurrent(entry) && e.ledger.StageOpen() {
		return true // choose.Stage checks the failure budget
	}
	stage := e.ledger.SpecOf(entry.Name)
	if err := choose.BudgetError(e.Records(), stage); err != nil && stage.OnFailure == playbook.FailurePause {
		e.pauseNow(err)
	} else if err != nil {
		e.fail(err)
	}
	return true
}

// statusChanged updates derived state after a node's status, role, shards or presence has changed.
func (e *stager) statusChanged(n *ledger.Node) {
	if n.Part().Entered && n.Healthy() { // the exit from maintenance may be waiting for this node
		e.skipExitBackoff()
	}
	e.view.StatusChanged()
	if delay, late := choose.LateEffect(e.Records(), n); late {
		e.ledger.RaiseDelay(delay)
	}
	e.ledger.TrackHealth(n)
	e.retryRefused()
}

// startVerifying starts the health check that decides whether a node's UNKNOWN step has succeeded (`on_unknown: health`).
func (e *stager) startVerifying(n *ledger.Node) {
	e.ledger.NoteHealth(n, false)
	e.await(n, record.NodeStageVerifying, record.WaitGate, e.ledger.StageSpec().Health.Timeout, record.Document{})
}
