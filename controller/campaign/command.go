package campaign

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// commands has a handler for each verb. A handler that rejects its command has changed nothing.
var commands = map[record.Verb]func(*Engine, policy.Command) *record.RejectedError{
	record.VerbPause:   (*Engine).pause,
	record.VerbResume:  (*Engine).resume,
	record.VerbCancel:  (*Engine).cancel,
	record.VerbApprove: (*Engine).approve,
	record.VerbReject:  (*Engine).reject,
	record.VerbRetry:   (*Engine).retry,
	record.VerbResolve: (*Engine).resolve,
}

func (e *Engine) onCommand(c policy.Command) *record.RejectedError {
	handle := commands[c.Verb]
	switch {
	case handle == nil:
		return &record.RejectedError{Code: record.CodeNotSupported, Data: record.Document{"verb": string(c.Verb)}}
	case c.OverrideLimit || len(c.Override) > 0: // a limit holds a child, and is overridden there
		return c.Rejection(e.ledger, record.CodeNotForCampaign, record.Document{"what": "override_limit", "campaign": true})
	}
	rejected := handle(e, c)
	if rejected == nil {
		c.Audit(e.ledger)
	}
	return rejected
}

func (e *Engine) paused() bool {
	return e.ledger.Run.State == record.RunPaused || e.ledger.Run.State == record.RunPausing
}

func withAll(c policy.Command) record.Document {
	if c.All {
		return record.Document{"all": true}
	}
	return nil
}

// pause keeps further children from starting. With All it pauses those that are open, too.
func (e *Engine) pause(c policy.Command) *record.RejectedError {
	if !e.ledger.Running() && !(c.All && e.paused()) {
		return c.WrongState(e.ledger, record.RunRunning)
	}
	e.ledger.Stop(record.RunPausing)
	c.Report(e.ledger, record.Event{Type: record.EventRunPausing, Data: withAll(c)})
	for _, n := range e.ledger.Filter(followed) {
		child := *n.Child()
		moves := begins(child.Order) || child.Order == record.OrderResume || child.State == record.RunRunning || child.State == record.RunPending
		if c.All && moves && !child.Replaced {
			child.PausedWith = true
			e.ledger.SetChild(n, child)
			e.tell(n, record.OrderPause)
		}
	}
	return nil
}

// resume lets children start again. With All it resumes those that were paused with the campaign.
func (e *Engine) resume(c policy.Command) *record.RejectedError {
	with := e.ledger.Filter(func(n *ledger.Node) bool { return c.All && followed(n) && n.Child().PausedWith })
	if !e.paused() && (!e.ledger.Running() || len(with) == 0) {
		return c.WrongState(e.ledger, record.RunPaused, record.RunPausing)
	}
	if why := e.ledger.Run.Error; why != nil && why.Code == record.CodeClustersFailed {
		e.acceptFailures()
	}
	e.ledger.Resume()
	c.Report(e.ledger, record.Event{Type: record.EventRunResumed, Data: withAll(c)})
	for _, n := range with {
		e.tell(n, record.OrderResume)
	}
	return nil
}

// acceptFailures keeps the clusters that have failed so far from counting against the budgets of their stages.
func (e *Engine) acceptFailures() {
	for i := range e.ledger.Run.Stages {
		e.ledger.AcceptFailedClusters(i, e.ledger.Run.Stages[i].Counts[record.NodeFailed])
	}
}

// cancel cancels the campaign and its open children.
func (e *Engine) cancel(c policy.Command) *record.RejectedError {
	if e.ledger.Ended() || e.ledger.Run.State == record.RunCancelling && (e.ledger.Run.Kill || !c.Kill) {
		return c.WrongState(e.ledger, record.RunPendingApprove, record.RunRunning, record.RunPausing, record.RunPaused)
	}
	e.ledger.SetKill(c.Kill)
	e.stop(&record.Error{Code: record.CodeCancelled, Data: byWhom(c)})
	c.Report(e.ledger, record.Event{Type: record.EventRunCancelling})
	return nil
}

func byWhom(c policy.Command) record.Document {
	return withText(withText(record.Document{}, "actor", c.Actor), "reason", c.Reason)
}

func (e *Engine) stop(why *record.Error) {
	e.ledger.SetError(why)
	e.ledger.Stop(record.RunCancelling)
	e.ledger.DropStageWait(record.WaitApproval)
	order := record.OrderCancel
	if e.ledger.Run.Kill {
		order = record.OrderKill
	}
	for _, n := range e.ledger.Nodes {
		child := n.Child()
		if followed(n) || child != nil && child.State == record.RunPaused && n.LastEntry().State == record.NodeStagePending && n.LastEntry().Name == child.Stage {
			e.follow(n)
			e.tell(n, order)
		}
	}
}

// retry gives unfinished clusters another turn, and paused children too. With Revisions, new children do what is left of them.
func (e *Engine) retry(c policy.Command) *record.RejectedError {
	clusters, rejected := e.clustersToRetry(c)
	if rejected != nil {
		return rejected
	}
	if !c.Anonymous {
		e.ledger.AddRequesters(append([]string{c.Actor}, c.Also...)...)
	}
	revised := c.Revisions != nil && !maps.Equal(c.Revisions, e.ledger.Run.Campaign.Revisions)
	e.changeCampaign(func(campaign *record.Campaign) {
		if campaign.StartBy, campaign.Waves = nil, map[string]int{}; revised { // nobody has approved these revisions
			campaign.Revisions, campaign.Approvals = c.Revisions, nil
		}
		for _, st := range e.ledger.Run.Stages {
			campaign.Waves[st.Name] = st.Batch
		}
	})
	e.ledger.Rewind(revised)
	ids := ledger.IDs(clusters)
	c.Report(e.ledger, record.Event{Type: record.EventRunRetried, Data: record.Document{
		"nodes": int64(len(ids)), "named": ledger.ListData(ids[:min(len(ids), ledger.MaxEventNames)]),
	}})
	for _, n := range clusters {
		if cause := (&record.Error{Code: record.CauseRetried}); failedForWorse(n) {
			e.takeBack(n, cause)
		} else {
			e.requeue(n, cause)
		}
	}
	for _, n := range e.ledger.Nodes {
		e.changeWatch(n, restartWatch)
	}
	e.acceptFailures()
	for _, n := range e.ledger.Filter(func(n *ledger.Node) bool { return n.Child() != nil && !n.State.Final() }) {
		e.sync(n)
	}
	if approval := e.ledger.Spec.Approval; revised && approval != nil {
		e.ledger.RequireApproval(approval.Timeout)
	}
	return nil
}

// clustersToRetry returns the clusters that a command names, or else all that can be retried.
func (e *Engine) clustersToRetry(c policy.Command) ([]*ledger.Node, *record.RejectedError) {
	run := &e.ledger.Run
	if !e.ledger.Ended() && !e.ledger.Running() && run.State != record.RunPaused {
		return nil, c.WrongState(e.ledger, record.RunRunning, record.RunPaused, record.RunFailed, record.RunCancelled)
	}
	if run.StartTS == nil {
		return nil, c.Rejection(e.ledger, record.CodeNothingToRetry, record.Document{"state": string(run.State), "begun": false})
	}
	can := func(n *ledger.Node) bool {
		return n.State.Retried() || needsPerson(n) && n.Child().State == record.RunPaused
	}
	for _, id := range c.Nodes {
		if n := e.ledger.Node(id); n == nil {
			return nil, c.Rejection(e.ledger, record.CodeNoSuchNode, record.Document{"node": id})
		} else if !can(n) {
			return nil, c.Rejection(e.ledger, record.CodeNotRetried, record.Document{"node": id, "state": string(n.State), "why": "state"})
		}
	}
	chosen := c.Chooses()
	clusters := e.ledger.Filter(func(n *ledger.Node) bool { return can(n) && chosen(n) })
	if len(clusters) == 0 && c.Failed {
		return nil, c.Rejection(e.ledger, record.CodeNothingToRetry, record.Document{"state": string(run.State), "failed": true})
	}
	if len(clusters) == 0 && run.State != record.RunFailed { // else a stage is to be tried again, or people have resolved all that had failed
		return nil, c.Rejection(e.ledger, record.CodeNothingToRetry, record.Document{"state": string(run.State), "unsettled": int64(0)})
	}
	return clusters, nil
}

// resolve takes an operator's word that a cluster is done with its stage. It has failed there, or still waits for its turn.
// Of a cluster that has got worse, it accepts only that.
func (e *Engine) resolve(c policy.Command) *record.RejectedError {
	n := e.ledger.Node(c.Node)
	switch {
	case n == nil:
		return c.Rejection(e.ledger, record.CodeNoSuchNode, record.Document{"node": c.Node})
	case c.State != record.NodeDone:
		return &record.RejectedError{Code: record.CodeBadValue, Data: record.Document{"field": "state", "allowed": []any{"DONE"}}}
	case n.State != record.NodeFailed && !isWorse(n) && (n.LastEntry() == nil || n.LastEntry().State != record.NodeStagePending):
		return c.Rejection(e.ledger, record.CodeWrongState, record.Document{
			"verb": string(c.Verb), "node": c.Node, "state": string(n.State), "allowed": []any{string(record.NodeFailed)}})
	}
	c.Report(e.ledger, record.Event{Type: record.EventNodeResolved, Node: c.Node, Data: record.Document{"state": string(c.State)}})
	switch cause := (&record.Error{Code: record.CauseResolved, Data: withText(byWhom(c), "state", string(c.State))}); {
	case failedForWorse(n):
		e.takeBack(n, cause)
	case !isWorse(n):
		e.passCluster(n, cause)
	}
	e.acceptAsItIs(n)
	return nil
}

// In what follows, an empty stage name stands for the campaign.

func (e *Engine) askApproval(stage *playbook.Stage) {
	var until *time.Time
	if stage.Approval.Timeout > 0 {
		until = e.ledger.After(stage.Approval.Timeout)
	}
	e.ledger.SetStageWait(choose.ApprovalWait(e.view, stage.Approval, stage.Name, e.ledger.Now, until))
}

// awaitApproval does what on_timeout says if nobody has answered in time, and reports whether it did.
func (e *Engine) awaitApproval(approval *playbook.Approval, stage string, until *time.Time) bool {
	if !e.ledger.Due(until) {
		e.wait = choose.ApprovalWait(e.view, approval, stage, e.ledger.Now, until)
		e.wakeAt(until)
		return false
	}
	err := &record.Error{Code: record.CodeApprovalTimeout, Data: withText(record.Document{"timeout": approval.Timeout.String()}, "stage", stage)}
	granted := approval.OnTimeout == playbook.TimeoutApprove
	event := answer(stage, granted)
	event.Data = ledger.WithCause(record.Document{}, err)
	if e.ledger.AddEvent(event); granted {
		e.grant(stage)
	} else {
		e.stop(err)
	}
	return true
}

func answer(stage string, granted bool) record.Event {
	approved, rejected := record.EventStageApproved, record.EventStageRejected
	if stage == "" {
		approved, rejected = record.EventRunApproved, record.EventRunRejected
	}
	if granted {
		return record.Event{Type: approved, Stage: stage}
	}
	return record.Event{Type: rejected, Stage: stage}
}

func (e *Engine) grant(stage string) {
	if stage != "" {
		e.ledger.ApproveStage()
		return
	}
	e.ledger.Enqueue(e.ledger.Now)
	e.ledger.Start()
}

func (e *Engine) approve(c policy.Command) *record.RejectedError {
	stage, rejected := c.Approves(e.ledger)
	if rejected != nil {
		return rejected
	}
	c.Report(e.ledger, answer(stage, true))
	e.grant(stage)
	e.changeCampaign(func(campaign *record.Campaign) {
		campaign.Approvals = append(slices.Clip(campaign.Approvals), record.Approval{Stage: stage, By: c.Caller})
	})
	return nil
}

func (e *Engine) reject(c policy.Command) *record.RejectedError {
	stage, rejected := c.Answers(e.ledger)
	if rejected == nil {
		c.Report(e.ledger, answer(stage, false))
		e.stop(&record.Error{Code: record.CodeApprovalRejected, Data: withText(byWhom(c), "stage", stage)})
	}
	return rejected
}
