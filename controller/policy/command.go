package policy

import (
	"maps"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// commands has a handler for each verb. A handler that rejects its command has changed nothing.
var commands = map[record.Verb]func(*Engine, Command) *record.RejectedError{
	record.VerbPause:   (*Engine).pause,
	record.VerbResume:  (*Engine).resume,
	record.VerbCancel:  (*Engine).cancel,
	record.VerbApprove: (*Engine).approve,
	record.VerbReject:  (*Engine).reject,
	record.VerbRetry:   (*Engine).retry,
	record.VerbResolve: (*Engine).resolve,
}

func (e *Engine) onCommand(c Command) *record.RejectedError {
	handle := commands[c.Verb]
	if handle == nil {
		return &record.RejectedError{Code: record.CodeNotSupported, Data: record.Document{"verb": string(c.Verb)}}
	}
	if c.All {
		return c.Rejection(e.ledger, record.CodeNotForCampaign, record.Document{"what": "all", "campaign": false})
	}
	rejected := handle(e, c)
	if rejected == nil {
		c.Audit(e.ledger)
	}
	return rejected
}

// The exported methods of Command serve the engine of campaigns too.

// Audit puts the record of the command's request into the next commit.
func (c Command) Audit(l *ledger.Ledger) {
	if run := &l.Run; c.Request != nil {
		l.AddRequest(*c.Request.About(record.AuditTarget{Cluster: run.Cluster, Playbook: run.Playbook.Name, RunID: run.ID, Stage: c.Stage, Node: c.Node,
			Objects: record.OverrideObjects(c.Override, c.OverrideLimit, false)}))
	}
}

// Rejection returns a refusal that names the run.
func (Command) Rejection(l *ledger.Ledger, code string, data record.Document) *record.RejectedError {
	if data["run"] = l.Run.ID; l.Run.Campaign != nil { // its text says cluster for node
		data["campaign"] = true
	}
	return &record.RejectedError{Code: code, Data: data}
}

// WrongState rejects a command that the run's state does not allow.
func (c Command) WrongState(l *ledger.Ledger, allowed ...record.RunState) *record.RejectedError {
	data := record.Document{"verb": string(c.Verb), "state": string(l.Run.State), "allowed": ledger.ListData(allowed)}
	if l.Run.Outcome != "" && !l.Ended() {
		if data["outcome"] = string(l.Run.Outcome); l.Pass.AfterOutcome() {
			data["pass"] = string(l.Pass.Kind)
		}
	}
	if rule, _ := l.Run.HeldBy(); rule != "" && c.Verb == record.VerbResume && !l.Ended() {
		data["rule"] = string(rule)
	}
	return c.Rejection(l, record.CodeWrongState, data)
}

// Report adds the event of a command, with its actor and reason.
func (c Command) Report(l *ledger.Ledger, event record.Event) {
	if event.Node == "" {
		l.SetLastCommand(c.Command, c.Actor)
	}
	data := withText(record.Document{}, "reason", c.Reason)
	maps.Copy(data, event.Data)
	event.Actor, event.Data = c.Actor, data
	l.AddEvent(event)
}

func (e *Engine) pause(c Command) *record.RejectedError {
	if !e.ledger.Running() {
		return c.WrongState(e.ledger, record.RunRunning)
	}
	c.Report(e.ledger, record.Event{Type: record.EventRunPausing, Data: e.stopSoon(record.RunPausing)})
	return nil
}

func (e *Engine) resume(c Command) *record.RejectedError {
	paused := e.ledger.Run.State == record.RunPaused || e.ledger.Run.State == record.RunPausing
	_, why := e.ledger.Run.HeldBy()
	held := e.ledger.Run.State == record.RunRunning && (c.OverrideLimit && e.ledger.Run.HeldByLimit() != nil || len(c.Override) > 0 && why != nil)
	if !paused && !held {
		return c.WrongState(e.ledger, record.RunPaused, record.RunPausing)
	}
	if e.override(c); paused {
		c.Report(e.ledger, record.Event{Type: record.EventRunResumed})
		e.unpause()
	}
	return nil
}

// override lifts the rules that a command names.
func (e *Engine) override(c Command) {
	if !c.OverrideLimit && len(c.Override) == 0 {
		return
	}
	if e.facts.cancel(stopKey); choose.ClusterAsksAll(e.view) {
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

// Overridden returns the event of rules that a person has lifted. It adds them to new data.
func Overridden(rules []record.Rule, data record.Document) record.Event {
	data["rules"] = ledger.ListData(rules)
	return record.Event{Type: record.EventOverridden, Data: data}
}

// unpause continues a paused run. Its waits have their full time again, and the failures that paused it are accepted.
func (e *Engine) unpause() {
	stopped, why := !e.ledger.Run.AfterTogether, e.ledger.Run.Error
	if e.ledger.Resume(); !stopped {
		return
	}
	for _, n := range e.ledger.Lost() {
		e.ledger.EndRecovery(n)
	}
	if e.ledger.Stage() == nil {
		return
	}
	if e.ledger.SetStageWait(nil); why != nil && why.Code == record.CodeMaxFailures {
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
		case entry.State == record.NodeStageAwaiting:
			e.actionDone(n)
		default:
			e.agenda.add(n)
		}
	}
	for _, n := range e.ledger.Members() {
		e.ledger.SetResumed(n)
	}
}

// cancel ends the run. Once it is cancelled, rolling back or cleaning up, only a first kill changes anything.
func (e *Engine) cancel(c Command) *record.RejectedError {
	if e.ledger.Ended() || (e.ledger.Run.State == record.RunCancelling || e.ledger.Pass.AfterOutcome()) && (e.ledger.Run.Kill || !c.Kill) {
		return c.WrongState(e.ledger, record.RunPendingApprove, record.RunPending, record.RunRunning, record.RunPausing, record.RunPaused)
	}
	e.ledger.SetError(&record.Error{Code: record.CodeCancelled, Data: e.cancelData(c)})
	e.cancelRollback()
	event := record.Event{Type: record.EventRunCancelling}
	if e.ledger.SetKill(c.Kill); c.Kill {
		e.stop(record.RunCancelling)
		for _, n := range e.ledger.Filter((*ledger.Node).Acts) {
			e.agenda.add(n)
		}
	} else {
		event.Data = e.stopSoon(record.RunCancelling)
	}
	c.Report(e.ledger, event)
	return nil
}

// cancelData says who ends the run, and why. A second cancel without a reason keeps the first one's.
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

// resolve takes an operator's word for how an UNKNOWN action ended, or that a FAILED node is well.
func (e *Engine) resolve(c Command) *record.RejectedError {
	n := e.ledger.Node(c.Node)
	switch {
	case n == nil:
		return c.Rejection(e.ledger, record.CodeNoSuchNode, record.Document{"node": c.Node})
	case c.State != record.NodeDone && c.State != record.NodeFailed:
		return &record.RejectedError{Code: record.CodeBadValue, Data: record.Document{"field": "state", "allowed": []any{"DONE", "FAILED"}}}
	case n.State != record.NodeUnknown && !n.Unsettled() && (n.State != record.NodeFailed || c.State != record.NodeDone):
		return c.Rejection(e.ledger, record.CodeWrongState, record.Document{
			"verb": string(c.Verb), "node": c.Node, "state": string(n.State), "allowed": []any{string(record.NodeUnknown)}})
	}
	c.Report(e.ledger, record.Event{Type: record.EventNodeResolved, Node: c.Node, Data: record.Document{"state": string(c.State)}})
	if n.Unsettled() {
		if e.writeOff(n); n.Switched() { // that says nothing about its stages
			e.taskSettled(n, true)
			return nil
		}
	}
	cause := &record.Error{Code: record.CauseResolved, Data: withText(record.Document{"state": string(c.State), "actor": c.Actor}, "reason", c.Reason)}
	if n.State == record.NodeFailed && c.State == record.NodeDone {
		e.acceptNode(n, cause)
		return nil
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
	return nil
}
