package policy

import (
	"maps"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

// commands has a handler for each verb. A handler gets only commands for which Refusal() has returned nil.
var commands = map[record.Verb]func(*Engine, Command){
	record.VerbPause:   (*Engine).pause,
	record.VerbResume:  (*Engine).resume,
	record.VerbCancel:  (*Engine).cancel,
	record.VerbApprove: (*Engine).approve,
	record.VerbConfirm: (*Engine).approve,
	record.VerbReject:  (*Engine).reject,
	record.VerbRetry:   (*Engine).retry,
	record.VerbResolve: (*Engine).resolve,
}

func (e *Engine) onCommand(c Command) *record.RejectedError {
	if c.Successor != nil {
		e.ledger.AddSuccessor(*c.Successor)
		return nil
	}
	if rejected := c.Refusal(e.ledger); rejected != nil {
		return rejected
	}
	commands[c.Verb](e, c)
	c.Audit(e.ledger)
	return nil
}

// The campaign engine also uses the exported methods of Command.

// Audit adds the command's audit record to the next commit.
func (c Command) Audit(l *ledger.Ledger) {
	if run := &l.Run; c.Request != nil {
		l.AddRequest(*c.Request.About(record.AuditTarget{Cluster: run.Cluster, Playbook: run.Playbook.Name, RunID: run.ID, Stage: c.Stage, Node: c.Node,
			Reason: c.Reason, Objects: record.OverrideObjects(c.Override, c.OverrideLimit, false)}))
	}
}

// Refusal returns why the run rejects the command, or nil. A requester of the run may not approve it.
func (c Command) Refusal(l *ledger.Ledger) *record.RejectedError {
	run := command.Run{Run: &l.Run, Nodes: make([]command.Node, len(l.Nodes))}
	for i, n := range l.Nodes {
		run.Nodes[i] = commandNode(n)
	}
	rejected := run.Refusal(c.Command)
	if rejected == nil && c.Verb == record.VerbApprove && !c.Anonymous && run.AskedFor(c.Actor) {
		return run.Rejection(record.CodeOwnRequest, record.Document{"requested_by": l.Run.RequestedBy, "actor": c.Actor})
	}
	return rejected
}

func commandNode(n *ledger.Node) command.Node {
	return command.Node{RunNode: &n.RunNode, Present: n.Fact.Present}
}

// Retried returns the nodes that a retry command applies to.
func (c Command) Retried(l *ledger.Ledger) []*ledger.Node {
	chosen := c.Chooses()
	return l.Filter(func(n *ledger.Node) bool { return chosen(n) && command.With(&l.Run).WhyNoRetry(commandNode(n)) == "" })
}

// Chooses returns a filter for the nodes that a retry asks for: the named nodes, the failed nodes, or all nodes.
func (c Command) Chooses() func(*ledger.Node) bool {
	chosen := command.Chooses(c.Command)
	return func(n *ledger.Node) bool { return chosen(&n.RunNode) }
}

// Report adds the event of a command, with its actor and reason.
func (c Command) Report(l *ledger.Ledger, event record.Event) {
	if event.Node == "" {
		l.SetLastCommand(c.Command, c.Actor)
	}
	data := withText(record.Document{}, "reason", c.Reason)
	maps.Copy(data, event.Data)
	if c.Verb == record.VerbConfirm {
		data["confirmation"] = true
	}
	event.Actor, event.Data = c.Actor, data
	l.AddEvent(event)
}

func (e *Engine) pause(c Command) {
	c.Report(e.ledger, record.Event{Type: record.EventRunPausing, Data: e.stopSoon(record.RunPausing)})
}

func (e *Engine) resume(c Command) {
	e.override(c)
	if e.ledger.Run.State != record.RunRunning {
		c.Report(e.ledger, record.Event{Type: record.EventRunResumed})
		if c.Caller.Kind != record.CallerCampaign { // whoever resumes a campaign may not have seen why this run has paused
			e.ledger.Accept(record.UnpredictedOf(e.ledger.Run.Error))
		}
		e.unpause()
	}
}

// override lifts the rules that a command names.
func (e *Engine) override(c Command) {
	if !c.OverrideLimit && len(c.Override) == 0 {
		return
	}
	e.facts.cancel(stopKey)
	if choose.ClusterAsksAll(e.view) {
		e.reselect()
	}
	if c.OverrideLimit {
		e.ledger.OverrideLimit()
		c.Report(e.ledger, record.Event{Type: record.EventLimitOverridden})
	}
	if len(c.Override) > 0 {
		e.ledger.Override(c.Override)
		c.Report(e.ledger, Overridden(c.Override, record.Document{}))
	}
	e.dropLimitWaits(e.batches.groups...)
	e.retryRefused()
}

// Overridden returns the event for rules that an operator has overridden. It adds the rules to data, in place.
func Overridden(rules []record.Rule, data record.Document) record.Event {
	data["rules"] = ledger.ListData(rules)
	return record.Event{Type: record.EventOverridden, Data: data}
}

// unpause continues a paused run. Timeouts start over, and the failures that paused the run count as accepted.
func (e *Engine) unpause() {
	stopped, why := !e.ledger.Run.AfterTogether, e.ledger.Run.Error
	e.ledger.Resume()
	if !stopped {
		return
	}
	for _, n := range e.ledger.Lost() {
		e.ledger.EndRecovery(n)
	}
	if e.ledger.Stage() == nil {
		return
	}
	e.ledger.SetStageWait(nil)
	if why != nil && why.Code == record.CodeMaxFailures {
		e.ledger.AcceptFailures()
	}
	for _, g := range e.batches.groups {
		if choose.BatchPause(e.Records(), g.Group) == nil {
			e.ledger.SetGroupWait(g.Group, nil)
		}
		e.facts.cancel(e.stageKey(ForGate, g))
	}
	for _, n := range e.ledger.Nodes {
		switch entry := n.BatchEntry(); {
		case entry == nil:
		case entry.State == record.NodeStageVerifying:
			e.startVerifying(n)
		case entry.State == record.NodeStageAwaiting && !n.Sleeps():
			e.awaitEffect(n, n.InDoubt())
		default:
			e.worklist.add(n)
		}
	}
	for _, n := range e.ledger.Members() {
		e.ledger.SetResumed(n)
	}
}

func (e *Engine) cancel(c Command) {
	e.ledger.SetError(&record.Error{Code: record.CodeCancelled, Data: e.cancelData(c)})
	e.cancelRollback()
	event := record.Event{Type: record.EventRunCancelling}
	e.ledger.SetKill(c.Kill)
	if c.Kill {
		e.stop(record.RunCancelling)
		for _, n := range e.ledger.Filter((*ledger.Node).Acts) {
			e.worklist.add(n)
		}
	} else {
		event.Data = e.stopSoon(record.RunCancelling)
	}
	c.Report(e.ledger, event)
}

// cancelData says who cancels the run, and why. A second cancel without a reason keeps the reason of the first.
func (e *Engine) cancelData(c Command) record.Document {
	data := withText(record.Document{}, "actor", c.Actor)
	switch before := e.ledger.Run.Error; {
	case before == nil:
	case before.Code != record.CodeCancelled && e.ledger.Pass.AfterOutcome():
		data["before"] = ledger.ErrorData(before)
	case before.Code == record.CodeCancelled && before.Data["reason"] != nil:
		data["reason"] = before.Data["reason"]
	}
	return withText(data, "reason", c.Reason)
}

// resolve carries out the resolve command. With it, an operator states how an UNKNOWN action ended, or that a FAILED node is fixed.
func (e *Engine) resolve(c Command) {
	n := e.ledger.Node(c.Node)
	c.Report(e.ledger, record.Event{Type: record.EventNodeResolved, Node: c.Node, Data: record.Document{"state": string(c.State)}})
	if n.Unsettled() {
		e.writeOff(n)
		if n.Switched() { // a maintenance action does not affect the node's stages
			e.taskSettled(n, true)
			return
		}
	}
	cause := &record.Error{Code: record.CauseResolved, Data: withText(record.Document{"state": string(c.State), "actor": c.Actor}, "reason", c.Reason)}
	if n.State == record.NodeFailed && c.State == record.NodeDone {
		e.acceptNode(n, cause)
		return
	}
	if a := n.LastAction(); a != nil && a.State == record.ActionUnknown && a.Error != nil {
		e.ledger.SetActionError(n, withLater(a.Error, map[string]any{}, cause))
	}
	e.addLater(n, map[string]any{}, cause)
	if n.BatchEntry() != nil && c.State == record.NodeDone {
		e.passStep(n)
	} else if n.BatchEntry() != nil {
		e.attemptFailed(n)
	}
	if n.State == record.NodeUnknown {
		e.resolveNode(n, c.State, cause)
	}
}
