package policy

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// What is done has to stay well: a node that was HEALTHY as it passed a stage has to be so before the next batch opens, and before the run ends.
// One that is not has the timeout of its health check to recover, and then has failed.

// fewNodes is how many nodes a cluster may have whose agents are asked for this. Of more, the statuses in their keys decide, which are as old as the
// interval of their probes.
const fewNodes = 100

// passedWell is the entry by which the node passed its last stage HEALTHY; nil when it did not, or another stage has taken it since.
func (n *node) passedWell() *record.NodeStage {
	if e := n.rec.LastBatch(); e != nil && e.Well && e.State == record.NodeStageDone {
		return e
	}
	return nil
}

// checkLasting notes whether the node has to recover.
func (p *Engine) checkLasting(n *node) {
	if e := n.passedWell(); e != nil && !n.isHealthy() && !n.fact.Disabled && n.rec.Membership != record.MemberRemoved {
		p.lost[n] = true
		return
	}
	delete(p.lost, n)
	if n.rec.LostTS != nil {
		n.rec.LostTS = nil
		p.mark(n)
	}
}

// lasts reports whether all nodes that have passed are still well. Where one is not, decided is whether it has failed for that.
func (p *Engine) lasts() (ok, decided bool) {
	if len(p.lost) == 0 || p.pass.afterOutcome || p.laterTogether() {
		return true, false
	}
	for _, n := range p.lostNodes() {
		if n.rec.LostTS == nil {
			since := p.now
			n.rec.LostTS = &since
			p.mark(n)
		}
		if !p.now.Before(p.recoversUntil(n)) {
			p.lose(n)
			return false, true
		}
	}
	return len(p.lost) == 0, false
}

var lastingKey = FactKey{Purpose: ForLasting}

// looksFresh reports whether the agents of all nodes were asked since the last batch opened, and has them asked if they were not.
func (p *Engine) looksFresh() bool {
	if p.spec.Defaults < 2 || p.simulated || p.pass.afterOutcome || p.laterTogether() || len(p.names) > fewNodes || p.askedAfter == p.opened() || !p.anyPassed() {
		return true
	}
	p.asksFresh = true
	p.request(lastingKey, factsEvery, true)
	return false
}

// opened is how many batches of the run have opened.
func (p *Engine) opened() int {
	opened := 0
	for i := range p.run.Stages {
		opened += p.run.Stages[i].Batch
	}
	return opened
}

// anyPassed reports whether a node has passed a stage HEALTHY, and has to stay so.
func (p *Engine) anyPassed() bool {
	return slices.ContainsFunc(p.names, func(name string) bool { return p.nodes[name].passedWell() != nil })
}

// lostNodes are the nodes that have to recover, by name, without those that something else has become of since.
func (p *Engine) lostNodes() []*node {
	maps.DeleteFunc(p.lost, func(n *node, _ bool) bool { return n.passedWell() == nil })
	return slices.SortedFunc(maps.Keys(p.lost), compareNodes)
}

// recoversUntil is until when the node has to be HEALTHY again.
func (p *Engine) recoversUntil(n *node) time.Time {
	return n.rec.LostTS.Add(p.stageNamed(n.passedWell().Name).Health.Timeout)
}

// lose ends the node FAILED because it did not stay HEALTHY.
func (p *Engine) lose(n *node) {
	e := n.passedWell()
	stage := p.stageNamed(e.Name)
	data := record.Document{"stage": stage.Name, "timeout": stage.Health.Timeout.String()}
	addStatus(data, n.seenFact())
	err := &record.Error{Code: record.CodeHealthLost, Data: data}
	delete(p.lost, n)
	n.rec.LostTS, n.rec.Error = nil, err
	if next := n.lastEntry(); next.State == record.NodeStagePending {
		p.setEntry(n, next, record.NodeStageNotReached, err)
	}
	p.setEntry(n, e, record.NodeStageFailed, err)
	p.setNode(n, record.NodeFailed, err)
	if !p.isCurrent(e) || !p.stageOpen() {
		p.judgeEnded(stage)
	}
}

// judgeEnded does what a stage that has ended says about too many failures. It is not rolled back.
func (p *Engine) judgeEnded(stage *playbook.Stage) {
	failures, total, accepted := 0, 0, 0
	for _, st := range p.sharing(stage.Name) {
		failures += st.Counts[record.NodeFailed] + st.Counts[record.NodeUnknown]
		total += st.Total
		accepted = max(accepted, st.AcceptedFailures)
	}
	limit := stage.MaxFailures.Of(total)
	if stage.OnFailure == playbook.FailureContinue || failures <= max(limit, accepted) {
		return
	}
	data := p.failures(stage.Name)
	data["nodes"], data["stage"], data["max_failures"] = int64(total), stage.Name, int64(limit)
	err := &record.Error{Code: record.CodeMaxFailures, Data: data}
	if stage.OnFailure == playbook.FailurePause {
		p.pauseFor(err)
	} else {
		p.fail(err)
	}
}

// lastingWait is the wait for nodes that have to recover, by the one that has the least time left; nil when there is none.
func (p *Engine) lastingWait() *record.Wait {
	var first *node
	lost := 0
	for _, n := range p.lostNodes() {
		if n.rec.LostTS == nil {
			continue
		}
		if lost++; first == nil || p.recoversUntil(n).Before(p.recoversUntil(first)) {
			first = n
		}
	}
	if first == nil {
		return nil
	}
	stage := first.passedWell().Name
	data := record.Document{"stage": stage, "nodes": int64(lost)}
	addStatus(data, first.seenFact())
	return &record.Wait{For: record.WaitHealth, Since: *first.rec.LostTS, Until: later(p.recoversUntil(first), 0), Stage: stage,
		Node: first.rec.Node, Data: data}
}
