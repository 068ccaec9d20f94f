package policy

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxExplainSteps limits the evaluation steps spent on explaining a false `expect` or `wait_for`.
const maxExplainSteps = 100_000

// processWait processes a node's current wait. It returns false if the node waits for nothing, so that its next step may start.
func (e *stepper) processWait(n *ledger.Node) bool {
	if e.ledger.Ending() && n.BatchEntry() != nil && !n.Acts() {
		e.unwindForEnd(n)
	}
	mayAct := e.ledger.MayAct() || n.Unwinding()
	switch entry := n.BatchEntry(); {
	case n.Acts():
		e.watchAction(n)
	case entry == nil || e.ledger.Run.State == record.RunPaused:
	case entry.State == record.NodeStageReady || entry.State == record.NodeStageBackoff:
		return false
	case entry.State == record.NodeStageSettling && (e.ledger.Due(entry.Waiting.Until) || e.ledger.Due(choose.SilenceEnd(e.view, n))):
		e.endNode(n, record.NodeUnknown, n.LastAction().Error)
	case entry.State == record.NodeStageVerifying && mayAct:
		e.verify(n)
	case n.Sleeps():
		if mayAct && e.ledger.Due(entry.Waiting.Until) {
			e.passStep(n)
		}
	case entry.State == record.NodeStageAwaiting && mayAct && e.ledger.Step(n).IsHold():
		e.checkHold(n)
	case entry.State == record.NodeStageAwaiting && mayAct:
		e.checkEffect(n)
	}
	return true
}

func (e *stepper) mayStart(n *ledger.Node) bool { return n.Unwinding() || choose.MayStart(e.Records()) }

// runSteps advances a node in an open batch through its steps until the node has to wait or is done.
func (e *stepper) runSteps(n *ledger.Node) {
	entry := n.LastEntry()
	for step := e.ledger.Step(n); step != nil; step = e.ledger.Step(n) {
		if !e.mayStart(n) {
			// If a safety check has blocked the step, keep repeating that check while maintenance is off.
			if entry.Held {
				e.stops.clearance(n)
			}
			return
		}
		if entry.State == record.NodeStageBackoff {
			if !e.ledger.Due(entry.Waiting.Until) {
				return
			}
			e.ledger.SetEntry(n, entry, record.NodeStageReady, nil)
		}
		if n.Unsettled() {
			e.awaitSettled(n)
			return
		}
		if !e.tryStep(n, step) || n.BatchEntry() == nil {
			return
		}
	}
	if n.Machine.Open() { // see awaitEnd
		return
	}
	if e.ledger.StageSpec().Health == nil { // without a health check, the node need not wait for the rest of its batch
		e.passStage(n)
	} else {
		e.ledger.SetEntry(n, entry, record.NodeStagePassed, nil)
	}
}

// awaitSettled delays a node's step because a maintenance action may still be running on the node. The node fails if the wait times out.
func (e *stepper) awaitSettled(n *ledger.Node) {
	data := record.WaitData(record.Document{"node": n.ID(), "stage": e.ledger.StageSpec().Name}, record.KeyRun.Is(e.ledger.Run.ID))
	if wait := n.LastEntry().Waiting; wait == nil {
		e.ledger.SetNodeWait(n, e.ledger.NewWait(record.WaitUnsettled, choose.FactsTimeout, n.ID(), data))
	} else if e.ledger.Due(wait.Until) {
		e.failNode(n, &record.Error{Code: record.CodeUnsettled, Data: data})
	}
}

// tryStep prepares the start of a node's step. It returns true if the step needs no action and the node has moved past it.
func (e *stepper) tryStep(n *ledger.Node, step *playbook.Step) (skipped bool) {
	if link := choose.TraitsOf(e.Records()).Link; link != nil && !link.Prepares && !n.Unwinding() {
		return false
	}
	key := nodeKey(ForStep, n)
	seen, known := e.stepFacts(n, step)
	if !known {
		return false
	}
	if !e.roomToStart() {
		e.postpone(n)
		return false
	}
	e.noteHandOver(n)
	if a := e.lateReboot(n, seen); a != nil {
		e.facts.cancel(key)
		e.rebooted(n, a)
		e.passStep(n)
		return true
	}
	if choose.Rechecks(e.view, n) {
		if still, err := choose.StillTarget(e.view, n, seen); err != nil {
			e.awaitFact(n, "targets", err)
			return false
		} else if !still {
			e.dismiss(n)
			return false
		}
	}
	var vars playbook.Vars
	if step.When != nil || step.Args != nil {
		vars = choose.StepVars(e.view, n, seen)
	}
	if runs, err := e.when(n, step, vars); err != nil {
		e.awaitFact(n, "when", err)
		return false
	} else if !runs {
		e.facts.cancel(key)
		if !choose.LacksAction(e.Records(), n, step) {
			e.reportSkip(n, step, seen)
		}
		e.passStep(n)
		return true
	}
	if choose.StopsUnheard(e.view, n) {
		e.awaitAgent(n)
	} else if refusal := cmp.Or(choose.Replaced(e.view, n, seen), choose.LosesData(e.view, n, step)); refusal != nil {
		e.failNode(n, refusal)
	} else if !e.neighboursReady(n, step, seen) {
		e.facts.dropAnswer(key)
	} else if args, secrets, err := e.cycle.steps.Resolve(step.Args, vars); err != nil {
		e.awaitFact(n, "args", err)
	} else if failure := e.prepareStart(n, args, secrets, seen, vars); failure != nil {
		e.failNode(n, failure)
	}
	return false
}

// reportSkip adds the event for a step whose `when` is false. For a built-in playbook, it adds the data that package text needs to explain the skip.
func (e *stepper) reportSkip(n *ledger.Node, step *playbook.Step, seen *choose.Facts) {
	event := record.Event{Type: record.EventStepSkipped, Node: n.ID(), Stage: n.LastEntry().Name, Step: step.Name}
	if record.IsBuiltin(e.ledger.Run.Playbook.Name) {
		event.Data = record.Document{"action": step.Action, "role": cmp.Or(seen.Node(n.ID()), &n.Fact).Role}
	}
	e.ledger.AddEvent(event)
}

// stepFacts returns the fresh facts that a node's step needs, or nil if the step needs none. The second result is false until the
// facts have arrived.
func (e *stepper) stepFacts(n *ledger.Node, step *playbook.Step) (seen *choose.Facts, known bool) {
	switch all := e.stepNeedsAll(n); {
	case choose.AtStop(e.view, n):
		// While the node waits for a missing fact, repeat the safety check only when a poll for that fact has returned.
		due := e.stops.cleared[n] != nil || n.LastEntry().Waiting == nil || e.facts.ask(nodeKey(ForStep, n), factsEvery, false, n.ID()) != nil
		if due {
			seen = e.stops.clearance(n)
		}
	case all, step.When.NeedsFacts(), step.Args.NeedsFacts(), step.WaitFor != nil && n.LastEntry().Before == nil, step.Reboots(),
		choose.RestartsAgain(e.Records(), n), choose.Rechecks(e.view, n), choose.StopsUnblocked(e.view, n, step):
		seen = e.facts.ask(nodeKey(ForStep, n), factsEvery, all, n.ID())
	default:
		return nil, true
	}
	return seen, seen != nil
}

func (e *stepper) stepNeedsAll(n *ledger.Node) bool {
	step := e.ledger.Step(n)
	return step.When.NeedsAllNodes() || step.Args.NeedsAllNodes() || e.ledger.StageSpec().Targets.NeedsAllNodes() && choose.Rechecks(e.view, n) ||
		choose.MayStartSecondPrimary(e.view, n)
}

// when reports whether a step runs on a node. The `when` condition is not evaluated again for a retry after a failed attempt.
func (e *stepper) when(n *ledger.Node, step *playbook.Step, vars playbook.Vars) (bool, error) {
	if choose.LacksAction(e.Records(), n, step) {
		return false, nil
	}
	if step.When == nil || n.LastEntry().FailedAttempts > 0 {
		return true, nil
	}
	if err := choose.NeedUnknown(e.view, step.When, n, nil); err != nil {
		return false, err
	}
	runs, err := e.cycle.steps.Bool(step.When, vars)
	if errors.Is(err, playbook.ErrAbsent) && choose.HasNoRole(n) { // a node that is down gets a placeholder role
		down, vars := maps.Clone(vars["node"].(map[string]any)), maps.Clone(vars)
		down["role"], vars["node"] = string(record.StatusUnavailable), down
		return e.cycle.steps.Bool(step.When, vars)
	}
	return runs, err
}

// awaitFact handles the error of an expression in a step. The node waits a while for an absent fact, and fails at once for anything else.
func (e *stepper) awaitFact(n *ledger.Node, key string, err error) {
	entry := n.LastEntry()
	e.facts.dropAnswer(nodeKey(ForStep, n))
	delete(e.stops.cleared, n)
	data := choose.WithStatus(e.placeInStep(n, key).Data(err), &n.Fact)
	switch {
	case !errors.Is(err, playbook.ErrAbsent):
		e.failNode(n, &record.Error{Code: record.CodeExpression, Data: data})
		return
	case entry.Waiting == nil:
		e.ledger.SetNodeWait(n, e.ledger.NewWait(record.WaitFacts, choose.FactsTimeout, n.ID(), data))
	case e.ledger.Due(entry.Waiting.Until):
		data["waited"] = choose.FactsTimeout.String()
		e.failNode(n, &record.Error{Code: record.CodeFactsAbsent, Data: data})
		return
	}
	e.facts.ask(nodeKey(ForStep, n), factsEvery, false, n.ID())
}

// awaitAgent delays a stop until the node's agent answers, and then repeats the safety checks. The node fails after the grace period.
func (e *stepper) awaitAgent(n *ledger.Node) {
	entry := n.LastEntry()
	e.facts.dropAnswer(nodeKey(ForStep, n))
	delete(e.stops.cleared, n)
	data := choose.WithStatus(record.Document{"stage": entry.Name, "agent_url": n.Fact.AgentURL}, &n.Fact)
	switch {
	case entry.Waiting == nil:
		e.ledger.SetNodeWait(n, e.ledger.NewWait(record.WaitAgent, e.Grace(), n.ID(), data))
	case e.ledger.Due(entry.Waiting.Until):
		data["waited"] = entry.Waiting.Until.Sub(entry.Waiting.Since).String()
		e.failNode(n, &record.Error{Code: record.CodeUnreachable, Data: data})
		return
	}
	e.facts.ask(nodeKey(ForStep, n), factsEvery, false, n.ID())
}

func (e *stepper) placeInStep(n *ledger.Node, key string) choose.Place {
	return choose.Place{Key: key, Stage: e.ledger.StageSpec().Name, Step: e.ledger.Step(n).Name}
}

// start is an action that is saved at the end of this Apply, unless a later decision cancels it.
type start struct {
	node   *ledger.Node
	step   *playbook.Step
	action record.Action
}

// roomToStart reports whether another action fits into the commit. The limit is twice maxEntries, so that every node can enter its batch
// and start its step in the same commit.
func (e *stepper) roomToStart() bool {
	return e.cycle.entries < 2*maxEntries && e.ledger.ChangedBytes()+e.cycle.reserved < e.config.CommitBytes && !e.cycle.steps.Many()
}

// postpone leaves a node's step to the next Apply.
func (e *stepper) postpone(n *ledger.Node) {
	e.cycle.effects.Continue = true
	e.worklist.postponed = append(e.worklist.postponed, n)
}

// unsendable returns why an action with these arguments cannot be sent to a node, or nil.
func unsendable(n *ledger.Node, step *playbook.Step, args record.Document, secrets []record.SecretRef) *record.Error {
	if err := record.CheckStorable(args, record.MaxRecord); err != nil {
		return &record.Error{Code: record.CodeBadArgs, Data: record.Document{"step": step.Name, "error": err.Error()}}
	}
	if len(secrets) > 0 && n.Fact.Kinds != nil && !slices.Contains(n.Fact.Kinds, record.FeatureSecrets) {
		return &record.Error{Code: record.CodeSecret, Data: record.Document{"step": step.Name, "feature": "secrets"}}
	}
	return nil
}

// prepareStart prepares the next attempt of a node's step, or returns why it can never start.
func (e *stepper) prepareStart(n *ledger.Node, args record.Document, secrets []record.SecretRef, seen *choose.Facts, vars playbook.Vars) *record.Error {
	step := choose.StepToSend(e.Records(), n)
	if err := unsendable(n, step, args, secrets); err != nil {
		return err
	}
	fact := cmp.Or(seen.Node(n.ID()), &n.Fact)
	if step.IsHold() {
		e.clearHold(n, fact)
		return nil
	}
	if choose.RestartsAgain(e.Records(), n) {
		e.ledger.NoteStart(n, cmp.Or(choose.StartID(e.Records(), fact), n.LastEntry().Start))
	}
	if err := e.noteBefore(n, step, fact); err != nil {
		return err
	}
	if step.IsWait() && !e.view.Simulated { // a plan lists a waiting step like an action
		e.facts.cancel(nodeKey(ForStep, n))
		e.beginsStep(n)
		if step.Sleep > 0 {
			e.await(n, record.NodeStageAwaiting, record.WaitSleep, step.Sleep, record.Document{"sleep": step.Sleep.String()})
		} else {
			e.actionDone(n)
		}
		return nil
	}
	if !e.view.Simulated {
		ignoreWork := e.stops.cleared[n] == nil || e.ledger.Run.Overrides(record.RuleOtherWork) // only a step with safety checks can wait for other work
		args = n.Fact.WithPostponing(step.Action, args, e.ledger.Run.Retries, ignoreWork)
		args = n.Fact.WithUnpredicted(step.Action, args, choose.Unpredicted(e.view, n))
		args = n.Fact.WithAnnounced(step.Action, args, choose.Announced(e.Records(), n))
		args = n.Fact.WithHeld(step.Action, args, &e.ledger.Run, heldPaths(n))
	}
	action, err := e.ledger.NextActionOf(n, step, args, secrets)
	if err != nil {
		return err
	}
	action = choose.Checked(e.view, n, step, action)
	action.Facts = choose.FactsToKeep(n, step, vars)
	*e.worklist.starting.At(n) = true
	e.cycle.entries++
	e.cycle.reserved += record.Size(action.Args)
	if !n.Changed() {
		e.cycle.reserved += n.Size()
	}
	e.cycle.starts = append(e.cycle.starts, &start{n, e.ledger.Step(n), action})
	return nil
}

// startPrepared saves the prepared actions that may still start, and adds them to the effects. It reports whether nodes have to be
// processed again.
func (e *stepper) startPrepared() bool {
	e.cycle.effects.StartActions = slices.Grow(e.cycle.effects.StartActions, len(e.cycle.starts))
	for _, s := range e.cycle.starts {
		n := s.node
		*e.worklist.starting.At(n) = false
		switch entry := n.LastEntry(); {
		case !e.mayStart(n) || entry.State != record.NodeStageReady || !e.ledger.IsCurrent(entry) || s.step != e.ledger.Step(n):
			e.worklist.add(n)
		case e.lacksGrants(n, s.step):
			e.worklist.add(n)
		case e.yield():
			e.postpone(n)
		default:
			e.facts.cancel(nodeKey(ForStep, n))
			if e.stops.cleared[n] != nil {
				e.stops.lifted = nil
			}
			e.ledger.SaveAction(n, s.action)
			e.beginsStep(n)
			e.orders.send(n)
			e.checkGone(n)
		}
	}
	e.cycle.starts, e.cycle.reserved = nil, 0
	return len(e.worklist.due) > 0
}

func (e *stepper) passStep(n *ledger.Node) {
	delete(e.stops.cleared, n)
	e.facts.cancel(nodeKey(ForVerifying, n))
	e.facts.cancel(nodeKey(ForEffect, n))
	delete(e.view.Silent, n)
	if !n.Unwinding() {
		e.ledger.PassStep(n)
	} else if !e.unwindAfter(n, "", nil) {
		e.finishUnwinding(n, !e.ledger.Run.Kill)
	}
	e.worklist.add(n)
}

// verify treats a node's UNKNOWN step as passed once the node is healthy and its agent has reported the end of the action.
func (e *stepper) verify(n *ledger.Node) {
	health, key := e.ledger.StageSpec().Health, nodeKey(ForVerifying, n)
	due := e.ledger.Due(n.LastEntry().Waiting.Until)
	seen := e.facts.askBy(due, key, health.Interval, health.Check.NeedsAllNodes(), n.ID())
	if seen == nil {
		return
	}
	e.facts.dropAnswer(key)
	if dead := choose.FailedStart(e.Records(), n, seen); dead != nil && e.endVerifying(n, seen, dead) {
		return
	}
	why := choose.Unhealthy(e.view, n, seen)
	if why == nil && n.Unsettled() {
		why = &record.Error{Code: record.CauseNotEnded}
	}
	e.ledger.StoreHealth(n, why == nil)
	if why == nil && choose.HealthyFor(e.Records(), n) >= choose.Settle(e.Records(), n) {
		e.facts.cancel(key)
		e.actionDone(n)
		return
	}
	why = cmp.Or(why, &record.Error{Code: record.CauseNotSettled})
	if due {
		e.endNode(n, record.NodeUnknown, &record.Error{Code: record.CodeHealthTimeout, Data: record.Document{
			"step": n.LastAction().Step, "timeout": health.Timeout.Round(time.Second).String(), "why": ledger.ErrorData(why)}})
	} else {
		e.ledger.ExplainNodeWait(n, record.WaitData(record.Document{"error": ledger.ErrorData(why)}, record.KeyStep.Is(e.ledger.Step(n).Name)))
	}
}

// endVerifying ends the wait for the health of a node whose server is dead, and reports whether it did. After a reboot, the step that
// examines the start gives the better error. Any other action may still be running until its agent says otherwise.
func (e *stepper) endVerifying(n *ledger.Node, seen *choose.Facts, dead *record.Error) bool {
	switch a := e.lateReboot(n, seen); {
	case a != nil:
		e.rebooted(n, a)
		e.passStep(n)
	case n.Unsettled():
		return false
	default:
		e.failNode(n, dead)
	}
	return true
}
