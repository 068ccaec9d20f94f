package policy

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// changes are what the next commit holds, and what it follows.
type changes struct {
	head     head
	run      bool // the run's record has changed
	nodes    []*node
	events   []record.Event
	requests []record.RequestRecord
	fence    bool
}

// head is the run as of the last commit.
type head struct {
	rev      int64
	commitID string
}

// Resume computes every effect that the records call for, as a new leader needs it, and decides what can be decided at now.
func (p *Engine) Resume(now time.Time) (record.Commit, Effects) {
	p.setClock(now)
	p.begin(now)
	if p.config.Claimed && !p.ended() {
		p.forgiveAbsence()
	}
	unsettled := 0
	for _, name := range p.names {
		p.restore(p.nodes[name])
		if p.nodes[name].rec.Unsettled() {
			unsettled++
		}
	}
	if unsettled != p.run.Unsettled { // a node's record is gone from the store: nothing would ever settle it
		p.run.Unsettled, p.pending.run = unsettled, true
	}
	p.restoreGroups()
	if !p.ended() {
		if p.config.Claimed {
			p.event(record.EventRunClaimed, "", "", "", record.Document{"term": p.run.Term})
		}
		p.endRefused()
		p.advance()
	}
	return p.finishApply()
}

// restore computes what follows from one node's record.
func (p *Engine) restore(n *node) {
	if needsLock(&n.rec) {
		p.locked[n] = true
	}
	if a := n.lastAction(); a != nil && (a.State.InFlight() || a.Unsettled) {
		if a.State.InFlight() {
			p.inFlight++
		}
		p.dispatch(n, a)
	}
	if p.ended() {
		return
	}
	if e := n.lastEntry(); e != nil && e.Waiting != nil {
		p.waits.add(n, e)
	}
	p.touch(n)
	p.checkGone(n)
	p.checkLasting(n)
}

// Apply changes the records by inputs, in order, and returns one commit and the effects that follow once it is stored.
// Rejected holds the refused commands by their place in inputs; nothing of them is in the commit.
func (p *Engine) Apply(now time.Time, inputs []Input) (record.Commit, Effects, map[int]*record.RejectedError) {
	p.begin(now)
	var rejected map[int]*record.RejectedError
	for i, input := range inputs {
		if refusal := input.apply(p); refusal != nil {
			if rejected == nil {
				rejected = map[int]*record.RejectedError{}
			}
			rejected[i] = refusal
		}
	}
	p.wakeNodes()
	if !p.ended() {
		p.advance()
	}
	commit, effects := p.finishApply()
	return commit, effects, rejected
}

func (p *Engine) begin(now time.Time) {
	p.now = record.Time(now.Add(p.offset))
	p.forgetOrders()
	p.effects, p.steps, p.stepSteps = Effects{}, playbook.Steps{}, playbook.Steps{}
	before := p.answers
	p.answers, p.round, p.roundFacts = map[FactKey]*facts{}, 0, nil
	p.entered, p.written, p.reserved, p.more, p.calendar, p.asksFresh = 0, 0, 0, false, calendarWait{}, false
	postponed := p.queue.postponed
	p.queue.postponed = nil
	for _, n := range postponed {
		if key := nodeKey(ForStep, n); before[key] != nil {
			p.answers[key] = before[key]
		}
		p.touch(n)
	}
}

// advance decides until nothing more can be decided now. What has ended comes before what may start, and steps start last: anything
// that is decided may exceed the budget, or pause the run.
func (p *Engine) advance() {
	for !p.ended() {
		if n := p.queue.next(); n != nil {
			if !p.attend(n) {
				p.queue.ready = append(p.queue.ready, n)
			}
		} else if n := p.queue.nextReady(); n != nil {
			if !n.starts && !p.attend(n) { // it may be here twice
				p.runSteps(n)
			}
		} else if !p.progress() && !p.startPrepared() {
			return
		}
	}
	p.startPrepared() // nothing may start any longer
}

// workQueue holds the nodes that have to be looked at.
type workQueue struct {
	touched []*node
	ready   []*node // that may have a step to start
	starts  []start // at the end of this Apply
	seen    []*node // in this Apply: their timers may have moved
	// postponed are to be looked at by the next Apply.
	postponed []*node
}

func (q *workQueue) next() *node {
	if len(q.touched) == 0 {
		return nil
	}
	n := q.touched[len(q.touched)-1]
	q.touched = q.touched[:len(q.touched)-1]
	n.queued = false
	return n
}

func (q *workQueue) nextReady() *node {
	if len(q.ready) == 0 {
		return nil
	}
	n := q.ready[0]
	q.ready = q.ready[1:]
	return n
}

func (p *Engine) touch(n *node) {
	if !n.queued {
		n.queued = true
		p.queue.touched = append(p.queue.touched, n)
		p.queue.seen = append(p.queue.seen, n)
	}
}

func (p *Engine) mark(n *node) {
	p.changes++
	if !n.dirty {
		n.dirty = true
		p.written += n.size()
		p.pending.nodes = append(p.pending.nodes, n)
	}
}

func (p *Engine) event(kind record.EventType, node, stage, step string, data record.Document) {
	p.run.Seq++
	p.pending.events = append(p.pending.events, record.Event{
		RunID: p.run.ID, Seq: p.run.Seq, TS: p.now, Type: kind, Node: node, Stage: stage, Step: step, Data: data,
	})
}

// finishApply makes the commit of what has changed.
func (p *Engine) finishApply() (record.Commit, Effects) {
	if !p.asksFresh {
		p.cancelRequest(lastingKey)
	}
	p.askKeepers()
	p.reportStates()
	p.stampFinish()
	p.updateQueue()
	p.updateWaiting()
	p.countTime()
	p.measure()
	c, updated := &p.pending, p.run.UpdateTS
	empty := !c.run && len(c.nodes) == 0 && len(c.events) == 0 && len(c.requests) == 0
	if !empty {
		updated = p.now
	}
	p.effects.Continue = p.more
	p.effects.UnlockNodes = slices.DeleteFunc(p.effects.UnlockNodes, func(name string) bool { return p.locked[p.nodes[name]] })
	p.updateTimers()
	if p.effects.WakeAt = p.nextWake(updated); p.effects.WakeAt != nil {
		p.effects.WakeAt = later(*p.effects.WakeAt, -p.offset)
	}
	if empty {
		return record.Commit{}, p.effects
	}
	p.run.Rev = c.head.rev + 1
	p.run.CommitID = fmt.Sprintf("%d.%d", p.run.Term, p.run.Rev)
	p.run.UpdateTS = p.now
	commit := record.Commit{
		ID: p.run.CommitID, After: c.head.commitID, Run: p.run,
		Events: c.events, Requests: c.requests, Fence: c.fence,
	}
	commit.Nodes = make([]record.RunNode, len(c.nodes))
	for i, n := range c.nodes {
		n.rec.FinishTS = p.run.FinishTS
		commit.Nodes[i] = n.rec
		n.dirty = false
	}
	for i := range c.events {
		c.events[i].FinishTS = p.run.FinishTS
	}
	p.pending = changes{head: head{p.run.Rev, p.run.CommitID}, nodes: c.nodes[:0]}
	return commit, p.effects
}
