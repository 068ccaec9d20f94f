package policy

import (
	"container/heap"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// worklist holds the nodes that the engine has to process now. Apply visits only these nodes, so its cost does not grow with the size of
// the run.
type worklist struct {
	due       []*ledger.Node
	ready     []*ledger.Node       // nodes that may have a step to start
	postponed []*ledger.Node       // nodes left for the next Apply
	visited   []*ledger.Node       // nodes visited in this Apply, whose timers may have changed
	listed    ledger.PerNode[bool] // true if the node is in worklist.due
	starting  ledger.PerNode[bool] // true if the node starts a step at the end of this Apply
}

func (a *worklist) begin() {
	for _, n := range a.postponed {
		a.add(n)
	}
	a.postponed = nil
}

func (a *worklist) add(n *ledger.Node) {
	if listed := a.listed.At(n); !*listed {
		*listed = true
		a.due, a.visited = append(a.due, n), append(a.visited, n)
	}
}

func (a *worklist) next() *ledger.Node {
	if len(a.due) == 0 {
		return nil
	}
	n := a.due[len(a.due)-1]
	a.due, *a.listed.At(n) = a.due[:len(a.due)-1], false
	return n
}

func (a *worklist) nextReady() *ledger.Node {
	if len(a.ready) == 0 {
		return nil
	}
	n := a.ready[0]
	a.ready = a.ready[1:]
	return n
}

// timers holds the nodes that the engine has to process later, as a heap with the earliest first.
type timers struct {
	heap  []timer
	place ledger.PerNode[int] // the node's index in heap plus 1, or 0 if it has no timer
	mode  timerMode
}

type timer struct {
	at   time.Time
	node *ledger.Node
}

// timerMode is the part of the run's state that determines which waiting nodes need a timer.
type timerMode struct {
	mayStart, mayAct bool
	state            record.RunState
}

func (t *timers) Len() int { return len(t.heap) }

func (t *timers) Less(i, j int) bool { return t.heap[i].at.Before(t.heap[j].at) }

func (t *timers) Swap(i, j int) {
	t.heap[i], t.heap[j] = t.heap[j], t.heap[i]
	*t.place.At(t.heap[i].node) = i + 1
	*t.place.At(t.heap[j].node) = j + 1
}

func (t *timers) Push(x any) {
	t.heap = append(t.heap, x.(timer))
	*t.place.At(x.(timer).node) = len(t.heap)
}

func (t *timers) Pop() any {
	last := t.heap[len(t.heap)-1]
	t.heap, *t.place.At(last.node) = t.heap[:len(t.heap)-1], 0
	return last
}

// set changes the deadline of a node's timer. A nil deadline removes the timer.
func (t *timers) set(n *ledger.Node, at *time.Time) {
	switch i := *t.place.At(n) - 1; {
	case at == nil && i >= 0:
		heap.Remove(t, i)
	case at == nil:
	case i < 0:
		heap.Push(t, timer{*at, n})
	case !t.heap[i].at.Equal(*at):
		t.heap[i].at = *at
		heap.Fix(t, i)
	}
}

// wakeNodes puts the nodes whose timers are due on the worklist.
func (e *Engine) wakeNodes() {
	for e.timers.Len() > 0 && e.ledger.Due(&e.timers.heap[0].at) {
		n := e.timers.heap[0].node
		e.timers.set(n, nil)
		e.worklist.add(n)
		e.checkGone(n)
	}
}

// updateTimers sets the timers of the nodes that this Apply has visited or changed. If the timerMode has changed, it sets all timers.
func (e *Engine) updateTimers() {
	update := func(nodes []*ledger.Node) {
		for _, n := range nodes {
			e.timers.set(n, e.nodeDeadline(n))
		}
	}
	if mode := (timerMode{choose.MayStart(e.Records()), e.ledger.MayAct(), e.ledger.Run.State}); mode != e.timers.mode {
		e.timers.mode = mode
		update(e.ledger.Nodes)
	}
	update(e.worklist.visited)
	update(e.ledger.ChangedNodes())
	e.worklist.visited = e.worklist.visited[:0]
}

// alarm finds the earliest future deadline. It ignores past deadlines, which are either handled already or blocked by something else.
type alarm struct {
	now time.Time
	at  *time.Time
}

func (a *alarm) add(deadline *time.Time) {
	if deadline != nil && deadline.After(a.now) && (a.at == nil || deadline.Before(*a.at)) {
		a.at = deadline
	}
}

// nodeDeadline returns the time at which the engine has to process a node again, or nil.
func (e *Engine) nodeDeadline(n *ledger.Node) *time.Time {
	next := alarm{now: e.ledger.Now}
	if n.Acts() {
		next.add(new(ledger.ActionDeadline(n.LastAction())))
	}
	if e.ledger.Ended() {
		return next.at
	}
	if entry := n.LastEntry(); entry != nil && entry.Waiting != nil && (e.timers.mode.needsTimer(entry.State) || n.Unwinding()) {
		next.add(entry.Waiting.Until)
	}
	next.add(n.Part().Until)
	next.add(choose.SilenceEnd(e.view, n))
	next.add(choose.RecoveryEnd(e.Records(), n))
	if end := choose.GraceEnd(e.view, n); end != nil && !e.facts.isOpen(nodeKey(ForRemoval, n)) {
		next.add(end)
	}
	return next.at
}

// needsTimer reports whether a node that waits in the given state needs a timer.
func (m timerMode) needsTimer(state record.NodeStageState) bool {
	switch state {
	case record.NodeStageBackoff, record.NodeStageReady:
		return m.mayStart
	case record.NodeStageVerifying, record.NodeStageAwaiting:
		return m.mayAct
	case record.NodeStageSettling:
		return m.state != record.RunPaused
	}
	return false
}

// nextWake returns the earliest deadline on the leader's wall clock, or nil. It considers the nodes, the groups, the stage, the run
// and the given extra deadlines.
func (e *Engine) nextWake(extra []*time.Time) *time.Time {
	next := alarm{now: e.ledger.Now}
	if e.timers.Len() > 0 {
		next.add(&e.timers.heap[0].at)
	}
	for _, s := range e.ledger.Stopwatches() {
		next.add(e.ledger.Deadline(s))
	}
	next.add(e.ledger.NextHeartbeat())
	next.add(e.ledger.Run.ApprovalUntil)
	for _, deadline := range extra {
		next.add(deadline)
	}
	next.add(e.ledger.Maintenance().NextTS)
	next.add(e.ledger.Maintenance().AgentsUntil)
	next.add(choose.LostDeadline(e.Records()))
	next.add(shifted(choose.NextFreeze(e.view), e.ledger.Offset))
	next.add(shifted(choose.NextSearch(e.view), e.ledger.Offset))
	if e.ledger.Progresses() && e.ledger.Stage() != nil {
		e.addStageDeadlines(&next)
	}
	return shifted(next.at, -e.ledger.Offset)
}

func (e *Engine) addStageDeadlines(next *alarm) {
	if w := e.ledger.Stage().Waiting; w != nil {
		next.add(w.Until)
		next.add(choose.Deadline(w, w.For != record.WaitGuard || e.batches.guardSeen))
	}
	for _, w := range e.clusterWaits() {
		next.add(shifted(&w.Since, slowAfter))
	}
	for _, g := range e.batches.groups {
		next.add(g.retryAt)
		if w := e.ledger.GroupRecord(g.Group).Waiting; ledger.ByCalendar(w) {
			next.add(shifted(w.Until, e.ledger.Offset))
		} else if w != nil {
			next.add(w.Until)
		}
	}
}

func shifted(t *time.Time, by time.Duration) *time.Time {
	if t == nil {
		return nil
	}
	return new(t.Add(by))
}
