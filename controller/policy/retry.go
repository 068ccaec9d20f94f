package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

// retry continues unfinished nodes at the step where they stopped. A paused run retries them in its open stage. An ended run starts a new pass.
func (e *Engine) retry(c Command) {
	nodes := c.Retried(e.ledger)
	if !c.Anonymous {
		e.ledger.AddRequesters(append([]string{c.Actor}, c.Also...)...)
	}
	e.override(c)
	e.ledger.CountRetry()
	e.invalidateStatuses()
	ids := ledger.IDs(nodes)
	data := record.Document{"nodes": int64(len(ids)), "named": ledger.ListData(ids[:min(len(ids), ledger.MaxEventNames)])}
	if e.ledger.Ended() {
		e.ledger.Reopen(e.lastPlace(), e.stagesToRetry(nodes))
		e.ledger.WarnOfRules(rulesChanged(&e.ledger.Run), false)
		for _, n := range e.ledger.Nodes { // Resume watches no node of an ended run
			e.ledger.EndRecovery(n)
			e.watchNode(n)
		}
		c.Report(e.ledger, record.Event{Type: record.EventRunRetried, Data: e.ledger.WithPass(data)})
	} else {
		c.Report(e.ledger, record.Event{Type: record.EventRunRetried, Data: data})
		e.ledger.AddEvent(record.Event{Type: record.EventRunResumed, Actor: c.Actor, Data: record.Document{}})
		e.unpause()
	}
	e.ledger.SetPutBack(ids)
}

// stagesToRetry returns the earliest stage that any of the nodes still needs, and all later stages. It always includes the last stage.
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

// putBack requeues the finished nodes that a retry has selected. It returns false if the commit fills up before it is done.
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
		if n != nil && (n.State == record.NodeRemoved || command.With(&e.ledger.Run).WhyNoRetry(commandNode(n)) == "") { // an operator may have resolved the node meanwhile
			e.putNodeBack(n)
		}
	}
	e.ledger.SetPutBack(nil)
	if e.ledger.StageOpen() {
		e.enqueueMembers() // until now, the failures of the retried nodes may have blocked their next steps
		e.ledger.RestartLadder()
		e.ledger.SetBatchesAhead(choose.BatchesAhead(e.Records(), e.wanted()))
	}
	return true
}

func (e *Engine) putNodeBack(n *ledger.Node) {
	e.ledger.SetNodeError(n, nil)
	if n.Removed() {
		e.ledger.SetMember(n, n.Newcomer)
	}
	state, cause := record.NodePending, &record.Error{Code: record.CauseRetried}
	if n.Worked() || len(n.PassedStages()) > 0 {
		state = record.NodeWaiting
	}
	// The node's entry is still current if the run was only paused.
	if entry := n.LastEntry(); entry != nil && e.ledger.IsCurrent(entry) {
		e.ledger.Requeue(n, e.ledger.StepToRetry(n, entry), cause)
	}
	e.ledger.SetNode(n, state, cause)
	if n.Withdrawn() {
		e.disable(n)
	}
}

// resumeLeftOut chooses the first step of a node that has just entered its batch, and that an earlier try has left out of service.
func (e *stager) resumeLeftOut(n *ledger.Node) {
	e.ledger.SetLeftOut(n)
	if step := choose.StepToRepeat(e.Records(), n); step >= 0 {
		e.ledger.SkipTo(n, step)
	}
}
