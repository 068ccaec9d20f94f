package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// Why a node cannot be retried.
const (
	whyState     = "state"     // a retry is not for nodes in its state
	whyUnsettled = "unsettled" // an action may still be running on it
	whyRemoved   = "removed"   // it was removed, and has not returned
	whyStage     = "stage"     // it did not fail in the open stage of the paused run
)

// retry continues nodes that are not done at the step where they stopped: in the open stage of a paused run, or in a new pass of an ended one.
func (e *Engine) retry(c Command) *record.RejectedError {
	nodes, rejected := e.nodesToRetry(c)
	if rejected != nil {
		return rejected
	}
	if !c.Anonymous {
		e.ledger.AddRequesters(append([]string{c.Actor}, c.Also...)...)
	}
	e.override(c)
	e.forgetLook()
	ids := ledger.IDs(nodes)
	data := record.Document{"nodes": int64(len(ids)), "named": ledger.ListData(ids[:min(len(ids), ledger.MaxEventNames)])}
	if e.ledger.Ended() {
		e.ledger.Reopen(e.lastPlace(), e.stagesToRetry(nodes))
		c.Report(e.ledger, record.Event{Type: record.EventRunRetried, Data: e.ledger.WithPass(data)})
	} else {
		c.Report(e.ledger, record.Event{Type: record.EventRunRetried, Data: data})
		e.ledger.AddEvent(record.Event{Type: record.EventRunResumed, Actor: c.Actor, Data: record.Document{}})
		e.unpause()
	}
	e.ledger.SetPutBack(ids)
	return nil
}

// nodesToRetry returns the nodes that a command names, or else all that can be retried.
func (e *Engine) nodesToRetry(c Command) ([]*ledger.Node, *record.RejectedError) {
	if !e.ledger.Ended() && (e.ledger.Run.State != record.RunPaused || e.ledger.Run.Outcome != "") {
		return nil, c.WrongState(e.ledger, record.RunPaused, record.RunFailed, record.RunCancelled, record.RunDone)
	}
	if e.ledger.Run.StartTS == nil { // it may not even have been approved
		return nil, c.Rejection(e.ledger, record.CodeNothingToRetry, record.Document{"state": string(e.ledger.Run.State), "begun": false})
	}
	for _, id := range c.Nodes {
		n := e.ledger.Node(id)
		if n == nil {
			return nil, c.Rejection(e.ledger, record.CodeNoSuchNode, record.Document{"node": id})
		}
		if why := e.whyNoRetry(n); why != "" {
			return nil, c.Rejection(e.ledger, record.CodeNotRetried, record.Document{"node": id, "state": string(n.State), "why": why})
		}
	}
	chosen := c.Chooses()
	nodes := e.ledger.Filter(func(n *ledger.Node) bool { return chosen(n) && e.whyNoRetry(n) == "" })
	if len(nodes) == 0 && !e.ledger.MaintenanceIs(record.MaintenanceLeftOn) { // else there is exit to retry
		unsettled := e.ledger.Filter(func(n *ledger.Node) bool { return e.whyNoRetry(n) == whyUnsettled })
		data := record.Document{"state": string(e.ledger.Run.State), "unsettled": int64(len(unsettled))}
		if c.Failed {
			data["failed"] = true
		}
		return nil, c.Rejection(e.ledger, record.CodeNothingToRetry, data)
	}
	return nodes, nil
}

// Chooses returns which nodes a retry asks for: those that it names, those that have failed, or all.
func (c Command) Chooses() func(*ledger.Node) bool {
	named := make(map[string]bool, len(c.Nodes))
	for _, id := range c.Nodes {
		named[id] = true
	}
	return func(n *ledger.Node) bool {
		return (len(named) == 0 || named[n.ID()]) && (!c.Failed || n.State.Failed())
	}
}

// whyNoRetry returns why a node cannot be retried, or "" if it can.
func (e *Engine) whyNoRetry(n *ledger.Node) string {
	entry := n.LastEntry()
	inOpenStage := entry != nil && e.ledger.IsCurrent(entry) && e.ledger.StageOpen() && !choose.UndecidedTarget(entry.Cause) && entry.State != record.NodeStageNotReached
	switch removed := n.State == record.NodeRemoved; {
	case removed && (!e.ledger.Ended() || !n.Fact.Present):
		return whyRemoved
	case !removed && !n.State.Retried():
		return whyState
	case n.Unsettled():
		return whyUnsettled
	case e.ledger.Run.State == record.RunPaused && !inOpenStage:
		return whyStage
	}
	return ""
}

// stagesToRetry returns the stages from the first that is left for any of the nodes. The last stage is always among them.
func (e *Engine) stagesToRetry(nodes []*ledger.Node) []string {
	from := len(e.ledger.Spec.Stages)
	for _, n := range nodes {
		from = min(from, e.ledger.ResumesAt(n))
	}
	var names []string
	stages := ledger.MainPass(e.ledger.Spec).Stages
	for i, stage := range stages {
		if e.ledger.SpecIndex(stage.Name) >= from || i == len(stages)-1 {
			names = append(names, stage.Name)
		}
	}
	return names
}

// putBack takes the nodes of a retry out of their final states. It returns false if the commit is full first.
func (e *Engine) putBack() bool {
	if e.ledger.Ending() {
		e.ledger.SetPutBack(nil)
		return true
	}
	for len(e.ledger.Run.PutBack) > 0 {
		if e.yield() {
			return false
		}
		n := e.ledger.Node(e.ledger.Run.PutBack[0])
		e.ledger.SetPutBack(e.ledger.Run.PutBack[1:])
		if n != nil && (n.State == record.NodeRemoved || e.whyNoRetry(n) == "") { // an operator may have resolved it meanwhile
			e.putNodeBack(n)
		}
	}
	if e.ledger.SetPutBack(nil); e.ledger.StageOpen() {
		e.ledger.RestartLadder()
		e.ledger.SetBatchesAhead(choose.BatchesAhead(e.Records(), e.wanted()))
	}
	return true
}

func (e *Engine) putNodeBack(n *ledger.Node) {
	if e.ledger.SetNodeError(n, nil); n.Removed() {
		e.ledger.SetMember(n, n.Newcomer)
	}
	state, cause := record.NodePending, &record.Error{Code: record.CauseRetried}
	if n.Worked() || len(n.PassedStages()) > 0 {
		state = record.NodeWaiting
	}
	if entry := n.LastEntry(); entry != nil && e.ledger.IsCurrent(entry) { // the run was paused
		e.ledger.Requeue(n, e.ledger.StepToRetry(n, entry), cause)
	}
	e.ledger.SetNode(n, state, cause)
}
