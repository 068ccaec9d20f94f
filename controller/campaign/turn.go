package campaign

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxStarts bounds how many children one commit starts.
	maxStarts = 256
	// recheck is how often blocked clusters are checked again. One long timer would fire at the wrong time if the system clock is changed.
	recheck = time.Minute
)

// room returns how many children may start now, and their wave. Each entry of at_once except the last is a wave that must finish
// before the next wave starts.
//
// A child that waits for an operator keeps its wave from finishing, but counts against max_failures instead of the concurrency limit. A
// child that ends without qualifying as a canary frees its place in the wave for the next cluster.
func (e *Engine) room() (room, wave int) {
	stage, from := e.ledger.StageSpec(), e.ledger.Run.Campaign.Waves[e.ledger.StageSpec().Name]
	taken, open := map[int]int{}, map[int]bool{}
	for _, n := range e.ledger.Nodes {
		if entry := n.EntryIn(stage.Name); entry != nil && isCanary(n) {
			taken[entry.Batch]++
			open[entry.Batch] = open[entry.Batch] || entry.State == record.NodeStageActing
		}
	}
	all := e.inStage(progresses)
	for i, amount := range stage.Batch {
		size, wave := max(1, amount.Of(e.ledger.Stage().Total)), from+i+1
		switch {
		case i == len(stage.Batch)-1:
			return size - len(all), wave
		case taken[wave] < size:
			return size - max(taken[wave], len(all)), wave
		case open[wave]:
			return 0, wave
		}
	}
	return 0, 0
}

// startChildren starts children in the next clusters that can begin. It returns true if a cluster was skipped or failed instead. If
// there is room but the remaining clusters are blocked, it sets e.wait.
func (e *Engine) startChildren() (moved bool) {
	stage := e.ledger.StageSpec()
	if e.ordered == nil {
		var err *record.Error
		inStage := e.ledger.Filter(func(n *ledger.Node) bool { return n.LastEntry() != nil && n.LastEntry().Name == stage.Name })
		if e.ordered, err = e.sorted(stage, inStage); err != nil {
			e.failStage(err)
			return true
		}
	}
	room, wave := e.room()
	var held, last []*ledger.Node
	started := 0
	for i := 0; i < len(e.ordered) && started < min(room, maxStarts); i++ {
		switch n := e.ordered[i]; {
		case n.EntryIn(stage.Name).State != record.NodeStagePending:
		case e.leaveOut(stage, n):
			moved = true
			if n.Failed() { // check max_failures before starting more children
				return true
			}
		case e.startBlocker(stage, n) != nil && e.ledger.Due(e.ledger.Run.Campaign.StartBy):
			e.failTooLate(n, e.holds[n].For)
			moved = true
		case e.holds[n] != nil:
			held = append(held, n)
		case e.goesLast(stage, n):
			last = append(last, n)
		case e.startChild(stage, n, wave):
			started++
		default:
			return true
		}
	}
	// Start degraded clusters last, and keep a free at_once slot for each blocked cluster.
	for ; len(last) > 0 && started < min(room-len(held), maxStarts); started, last = started+1, last[1:] {
		if !e.startChild(stage, last[0], wave) {
			return true
		}
	}
	if started == maxStarts {
		e.wakeAt(&e.ledger.Now)
	}
	e.waitForClusters(held)
	return moved
}

// leaveOut skips a cluster that no longer matches the stage or has no nodes, and reports whether it did. If the stage has already
// begun work in the cluster, the cluster fails instead.
func (e *Engine) leaveOut(stage *playbook.Stage, n *ledger.Node) bool {
	why := e.relabelled(stage, n)
	switch begun := slices.ContainsFunc(n.Children, func(c record.Child) bool { return c.Stage == stage.Name && c.Begun }); {
	case why == nil && (e.fleet.HasNodes(n.ID()) || n.Child() != nil):
		return false
	case why == nil:
		why = &record.Error{Code: record.CauseWithoutNodes}
	case begun || why.Code != record.CauseRelabelled:
		e.failCluster(n, why)
		return true
	}
	e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageSkipped, why)
	e.ledger.SetNode(n, record.NodeSkipped, why)
	return true
}

func (e *Engine) failTooLate(n *ledger.Node, reason record.WaitReason) {
	e.failCluster(n, &record.Error{Code: record.CauseTooLate, Data: record.Document{"for": string(reason)}})
}

// awaitRecovery waits for finished clusters that have become unhealthy. If the schedule's start_within expires meanwhile, it fails
// the pending clusters and returns true.
func (e *Engine) awaitRecovery() (moved bool) {
	e.wait = e.worse
	if !e.ledger.Due(e.ledger.Run.Campaign.StartBy) {
		return false
	}
	for _, n := range e.ledger.Nodes {
		if entry := n.LastEntry(); entry != nil && entry.State == record.NodeStagePending {
			e.failTooLate(n, record.WaitHealth)
			moved = true
		}
	}
	return moved
}

// goesLast reports whether a child in this cluster would be unable to open a batch. Such a child would only block other clusters.
func (e *Engine) goesLast(stage *playbook.Stage, n *ledger.Node) bool {
	if found, known := e.degraded[n]; known && e.ledger.Now.Sub(found) < recheck {
		return true
	}
	if e.wouldWait(stage, n) == nil {
		return false
	}
	e.degraded[n] = e.ledger.Now
	return true
}

// wouldWait returns what a new child in a cluster would wait for before its first batch, or nil.
func (e *Engine) wouldWait(stage *playbook.Stage, n *ledger.Node) *record.Wait {
	start := e.start(stage, n)
	var err *record.Error
	if start.Params, err = e.params(stage, n); err != nil { // startChild will fail the cluster with this error
		return nil
	}
	return e.fleet.WouldWait(n.ID(), start)
}

func (e *Engine) start(stage *playbook.Stage, n *ledger.Node) Start {
	run := &e.ledger.Run
	start := Start{Playbook: stage.Run.Playbook, Revision: run.Campaign.Revisions[stage.Run.Playbook], Where: run.Where,
		OverrideFreeze: run.OverrideFreeze, OverrideLimit: run.OverrideLimit, Override: run.Override}
	if child := n.Child(); child != nil {
		start.Own = child.RunID
	}
	return start
}

// startBlocker returns why a cluster cannot begin its child now, or nil.
func (e *Engine) startBlocker(stage *playbook.Stage, n *ledger.Node) *record.Wait {
	known := e.holds[n]
	if known != nil && known.For != record.WaitQueue && e.ledger.Now.Sub(known.Since) < recheck && (known.Until == nil || known.Until.After(e.ledger.WallClock())) {
		return known
	}
	delete(e.holds, n)
	hold := choose.ClosedAtStart(choose.Rules{}, e.ledger.Spec, false, false, e.ledger.WallClock()) // the campaign's own windows
	if hold == nil {
		hold = e.fleet.Hold(n.ID(), e.start(stage, n))
	}
	if hold != nil {
		e.holds[n] = &record.Wait{For: hold.For, Since: e.ledger.Now, Until: hold.Until, Data: hold.Data}
	}
	return e.holds[n]
}

// waitForClusters makes the campaign wait for blocked clusters. The wait names the cluster that is expected to become ready first.
func (e *Engine) waitForClusters(held []*ledger.Node) {
	if len(held) == 0 {
		return
	}
	first := held[0]
	for _, n := range held {
		if until, best := e.holds[n].Until, e.holds[first].Until; until != nil && (best == nil || until.Before(*best)) {
			first = n
		}
	}
	hold := e.holds[first]
	data := record.Document{"clusters": int64(len(held)), "for": string(hold.For)}
	if len(hold.Data) > 0 {
		data["about"] = map[string]any(hold.Data)
	}
	e.wait = &record.Wait{For: record.WaitCluster, Stage: e.ledger.StageSpec().Name, Node: first.ID(), Until: hold.Until, Data: data}
	if hold.Until != nil {
		e.wakeAt(new(hold.Until.Add(e.ledger.Offset)))
	}
	e.wakeAt(e.ledger.After(recheck))
	e.wakeAt(e.ledger.Run.Campaign.StartBy)
}

// Turns returns the current wait of each cluster whose next child has not started. Unlike Apply, it also checks the clusters for
// which at_once has no room yet.
func (e *Engine) Turns(now time.Time) map[string]record.Turn {
	e.ledger.AlignClock(now)
	e.ledger.SetNow(now)
	turns := map[string]record.Turn{}
	for _, n := range e.ledger.Nodes {
		turn := record.Turn{Stage: e.Ahead(n.ID())}
		if turn.Stage == "" || n.Followed() {
			continue
		}
		turn.Open = e.ledger.StageOpen() && e.ledger.StageSpec().Name == turn.Stage
		if turn.Open {
			turn.Wait = e.startBlocker(e.ledger.StageSpec(), n)
		}
		turns[n.ID()] = turn
	}
	return turns
}
