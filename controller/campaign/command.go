package campaign

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// commands maps each verb to its handler. A handler is called only after the command has been validated.
var commands = map[record.Verb]func(*Engine, policy.Command){
	record.VerbPause:   (*Engine).pause,
	record.VerbResume:  (*Engine).resume,
	record.VerbCancel:  (*Engine).cancel,
	record.VerbApprove: (*Engine).approve,
	record.VerbConfirm: (*Engine).approve,
	record.VerbReject:  (*Engine).reject,
	record.VerbRetry:   (*Engine).retry,
	record.VerbResolve: (*Engine).resolve,
}

func (e *Engine) onCommand(c policy.Command) *record.RejectedError {
	if rejected := c.Refusal(e.ledger); rejected != nil {
		return rejected
	}
	commands[c.Verb](e, c)
	c.Audit(e.ledger)
	return nil
}

func withAll(c policy.Command) record.Document {
	if c.All {
		return record.Document{"all": true}
	}
	return nil
}

// pause stops new children from starting. If c.All is set, it also pauses the unfinished children.
func (e *Engine) pause(c policy.Command) {
	e.ledger.Stop(record.RunPausing)
	c.Report(e.ledger, record.Event{Type: record.EventRunPausing, Data: withAll(c)})
	for _, n := range e.ledger.Filter((*ledger.Node).Followed) {
		child := *n.Child()
		moves := begins(child.Order) || child.Order == record.OrderResume || child.State == record.RunRunning || child.State == record.RunPending
		if c.All && moves && !child.Replaced {
			child.PausedWith = true
			e.ledger.SetChild(n, child)
			e.addOrder(n, record.OrderPause)
		}
	}
}

// resume lets children start again. If c.All is set, it also resumes the children that were paused with the campaign.
func (e *Engine) resume(c policy.Command) {
	with := e.ledger.Filter(func(n *ledger.Node) bool { return c.All && n.Followed() && n.Child().PausedWith })
	if why := e.ledger.Run.Error; why != nil && why.Code == record.CodeClustersFailed {
		e.acceptFailures()
	}
	e.ledger.Resume()
	c.Report(e.ledger, record.Event{Type: record.EventRunResumed, Data: withAll(c)})
	for _, n := range with {
		e.addOrder(n, record.OrderResume)
	}
}

// acceptFailures exempts the clusters that have failed so far from their stages' max_failures.
func (e *Engine) acceptFailures() {
	for i := range e.ledger.Run.Stages {
		e.ledger.AcceptFailedClusters(i, e.ledger.Run.Stages[i].Counts[record.NodeFailed])
	}
}

// cancel cancels the campaign and its unfinished children.
func (e *Engine) cancel(c policy.Command) {
	e.ledger.SetKill(c.Kill)
	e.stop(&record.Error{Code: record.CodeCancelled, Data: byWhom(c)})
	c.Report(e.ledger, record.Event{Type: record.EventRunCancelling})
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
		if n.Followed() || child != nil && child.State == record.RunPaused && n.LastEntry().State == record.NodeStagePending && n.LastEntry().Name == child.Stage {
			e.follow(n)
			e.addOrder(n, order)
		}
	}
}

// retry gives another turn to unfinished clusters, including those with a paused child. If c.Revisions names other playbook
// revisions, new children do the remaining work.
func (e *Engine) retry(c policy.Command) {
	clusters := c.Retried(e.ledger)
	if !c.Anonymous {
		e.ledger.AddRequesters(append([]string{c.Actor}, c.Also...)...)
	}
	revised := c.Revisions != nil && !maps.Equal(c.Revisions, e.ledger.Run.Campaign.Revisions)
	e.changeCampaign(func(campaign *record.Campaign) {
		campaign.StartBy, campaign.Waves = nil, map[string]int{}
		if revised { // earlier approvals do not cover the new revisions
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
		if cause := (&record.Error{Code: record.CauseRetried}); failedToRecover(n) {
			e.undoHealthFailure(n, cause)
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
}

// resolve marks a failed or pending cluster as done with its stage, at an operator's request. If the cluster became unhealthy after
// its child ended, resolve only accepts the cluster's current health.
func (e *Engine) resolve(c policy.Command) {
	n := e.ledger.Node(c.Node)
	c.Report(e.ledger, record.Event{Type: record.EventNodeResolved, Node: c.Node, Data: record.Document{"state": string(c.State)}})
	switch cause := (&record.Error{Code: record.CauseResolved, Data: withText(byWhom(c), "state", string(c.State))}); {
	case failedToRecover(n):
		e.undoHealthFailure(n, cause)
	case !n.Worse():
		e.passCluster(n, cause)
	}
	e.resetHealthBaseline(n)
}

// In the functions below, an empty stage name means the approval of the whole campaign.

func (e *Engine) askApproval(stage *playbook.Stage) {
	var until *time.Time
	if stage.Approval.Timeout > 0 {
		until = e.ledger.After(stage.Approval.Timeout)
	}
	e.ledger.SetStageWait(choose.ApprovalWait(e.view, stage.Approval, stage.Name, e.ledger.Now, until))
}

// awaitApproval waits for an approval, and applies on_timeout once the deadline has passed. It returns true if the approval has
// timed out.
func (e *Engine) awaitApproval(approval *playbook.Approval, stage string, until *time.Time) bool {
	if !e.ledger.Due(until) {
		e.wait = choose.ApprovalWait(e.view, approval, stage, e.ledger.Now, until)
		e.wakeAt(until)
		return false
	}
	err := &record.Error{Code: record.CodeApprovalTimeout, Data: withText(withText(approval.Data(), "timeout", approval.Timeout.String()), "stage", stage)}
	granted := approval.OnTimeout == playbook.TimeoutApprove
	event := answer(stage, granted)
	event.Data = ledger.WithCause(approval.Data(), err)
	e.ledger.AddEvent(event)
	if granted {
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

func (e *Engine) approve(c policy.Command) {
	stage, _ := command.With(&e.ledger.Run).Approval()
	c.Report(e.ledger, answer(stage, true))
	e.grant(stage)
	if c.Verb == record.VerbConfirm { // unlike an approval, a confirmation does not extend to the children
		return
	}
	e.changeCampaign(func(campaign *record.Campaign) {
		campaign.Approvals = append(slices.Clip(campaign.Approvals), record.Approval{Stage: stage, By: c.Caller})
	})
}

func (e *Engine) reject(c policy.Command) {
	stage, _ := command.With(&e.ledger.Run).Approval()
	c.Report(e.ledger, answer(stage, false))
	e.stop(&record.Error{Code: record.CodeApprovalRejected, Data: withText(byWhom(c), "stage", stage)})
}
