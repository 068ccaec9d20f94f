package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func (e *Engine) onMembers(in Members) {
	if e.ledger.Ended() { // after the run has ended, only the agent addresses for unsettled actions matter
		e.updateFacts(in.Present, e.updateFact)
		return
	}
	for _, g := range e.batches.groups {
		g.blocked = nil // other nodes may be next now
	}
	present := map[string]bool{}
	for i := range in.Present {
		present[in.Present[i].NodeID] = true
		e.appeared(&in.Present[i])
	}
	for _, n := range e.ledger.Named(in.Gone) {
		e.vanished(n, in.Disabled[n.ID()], false)
	}
	if in.Complete {
		for _, n := range e.ledger.Nodes {
			if !present[n.ID()] {
				e.vanished(n, in.Disabled[n.ID()], true)
			}
		}
	}
}

func (e *Engine) updateFacts(facts []record.Node, update func(*ledger.Node, *record.Node)) {
	for i := range facts {
		if n := e.ledger.Node(facts[i].NodeID); n != nil && (facts[i].Present || !e.forgotten[n]) {
			update(n, &facts[i])
		}
	}
}

// updateStatus applies the result of a status check. Only a node's key changes the agent's address: the result of a slow check has the
// address from before that check, and an action that was resent to that old address would stay unsettled for ever.
func (e *Engine) updateStatus(n *ledger.Node, fact *record.Node) {
	if known := n.Fact.AgentURL; known != "" && fact.AgentURL != "" && fact.AgentURL != known {
		fact = new(*fact) // other runs share the result
		fact.AgentURL, fact.JournalID = known, n.Fact.JournalID
	}
	e.updateFact(n, fact)
}

// updateFact applies new facts from a node's etcd key or agent. If the agent's address has changed, the node's action is resent to the
// new address.
func (e *Engine) updateFact(n *ledger.Node, fact *record.Node) {
	old := n.Fact
	if fact.Disabled && !old.Disabled && !e.ledger.Ended() {
		e.ledger.SetDisabledDead(n, slices.Contains(e.view.DeadPrimaries(), n))
	}
	e.ledger.SetFact(n, fact)
	e.noteWriteShard(&old, fact)
	if now, warning := choose.Moved(e.Records(), n); now != nil && !e.ledger.Ended() {
		e.ledger.SetPlacement(n, now, warning)
	}
	sameShards := slices.EqualFunc(old.Shards, fact.Shards, sameCopy) && slices.EqualFunc(old.LastShards, fact.LastShards, sameCopy)
	if !e.ledger.Run.HasPrimaries && !e.ledger.Ended() && len(choose.LedShards(fact)) > 0 {
		e.ledger.SetHasPrimaries()
	}
	sameRole := old.Role == fact.Role && old.LastRole == fact.LastRole && old.MinHealthyCopies == fact.MinHealthyCopies
	if old.Status != fact.Status || old.Hangs != fact.Hangs || old.Disabled != fact.Disabled || old.NeverHealthy != fact.NeverHealthy || !sameShards || !sameRole ||
		!old.Side().Equal(fact.Side()) || !old.SplitSide.Equal(fact.SplitSide) || old.RestartCures() != fact.RestartCures() ||
		old.VotingShard() != fact.VotingShard() {
		e.statusChanged(n)
	} else if old.StartID != fact.StartID && n.LastBatch() != nil {
		e.ledger.TrackHealth(n)
		if !n.Steady() {
			e.view.StatusChanged()
		}
	}
	if (n.Acts() || n.Unsettled()) && agentURL(&old, n.LastAction()) != agentURL(fact, n.LastAction()) {
		e.orders.send(n)
	}
}

// sameCopy compares the fields that affect the count of a shard's copies. The role matters because a promoted learner becomes a copy.
func sameCopy(a, b record.Shard) bool {
	return a.ID == b.ID && a.Role == b.Role && a.MinHealthyCopies == b.MinHealthyCopies
}

// appeared handles a node that has a live etcd key.
func (e *Engine) appeared(fact *record.Node) {
	n := e.ledger.Node(fact.NodeID)
	if n == nil {
		e.view.StatusChanged()
		e.noteWriteShard(&record.Node{}, fact)
		e.joined(e.ledger.AddNode(fact))
		return
	}
	delete(e.forgotten, n)
	e.updateFact(n, fact)
	if n.Absent || n.GoneTS != nil {
		e.ledger.ClearGone(n, false)
		e.facts.cancel(nodeKey(ForRemoval, n))
		e.worklist.add(n)
		e.statusChanged(n)
	}
	if n.Removed() {
		e.returned(n)
		e.statusChanged(n)
	}
}

// joined gives a new node its first state. Once the run has begun, membership.added determines that state.
func (e *Engine) joined(n *ledger.Node) {
	switch {
	case !e.mayJoin(n):
		e.leaveOut(n, nil)
	case e.ledger.AwaitsRetry():
		e.ledger.SetNode(n, record.NodeSkipped, &record.Error{Code: record.CauseJoined, Data: record.Document{"policy": "retry"}})
	case !e.ledger.Begun() && e.where == nil: // treat the node as if it had been known from the start
		e.ledger.SetMember(n, false)
		e.ledger.SetNode(n, record.NodePending, nil)
	default:
		e.ledger.SetNode(n, record.NodeAdded, &record.Error{Code: record.CauseJoined})
		if e.ledger.Begun() {
			e.added(n)
		}
	}
}

func (e *Engine) added(n *ledger.Node) {
	e.ledger.AddEvent(record.Event{Type: record.EventNodeAdded, Node: n.ID()})
	rule := e.ledger.Spec.Membership.Added
	switch err := (&record.Error{Code: record.CodeNodeAdded, Data: record.Document{"node": n.ID(), "policy": string(rule)}}); rule {
	case playbook.AddedIgnore:
		e.ledger.SetNode(n, record.NodeSkipped, &record.Error{Code: record.CauseJoined, Data: record.Document{"policy": string(rule)}})
	case playbook.AddedPause:
		e.pauseSoon(err)
	case playbook.AddedFail:
		e.fail(err)
	}
}

// mayJoin reports whether a new node may belong to the run. The facts in its etcd key are enough to exclude the node, but not to
// admit it. admitNewcomers makes the final decision on fresh facts.
func (e *Engine) mayJoin(n *ledger.Node) bool {
	if listed := inNodeList(&e.ledger.Run, n.ID()); !listed || e.where == nil || e.where.NeedsAllNodes() {
		return listed
	}
	matches, err := e.where.Bool(e.view.Vars(n, nil))
	return err != nil || matches
}

var subsetKey = FactKey{Purpose: ForSubset}

// admitNewcomers begins a pass for the ADDED nodes that match `where`, and skips the others. It returns false while it waits for facts.
func (e *Engine) admitNewcomers(added []*ledger.Node) bool {
	var seen *choose.Facts
	if choose.ReadsFacts(e.where) {
		seen = e.facts.ask(subsetKey, factsEvery, e.where.NeedsAllNodes(), ledger.IDs(added)...)
		if seen == nil {
			return false
		}
	}
	e.facts.cancel(subsetKey)
	admitted := false
	for _, n := range added {
		if seen != nil && seen.Node(n.ID()) == nil {
			continue // the node appeared after the request was made
		}
		if matches, err := e.view.Matches(e.where, n, seen); err != nil || !matches {
			e.leaveOut(n, err)
		} else {
			e.ledger.SetNode(n, record.NodePending, nil)
			admitted = true
		}
	}
	if admitted {
		e.ledger.BeginPass(record.PassNewcomers, nil)
	}
	return true
}

// leaveOut skips a node that does not belong to the run. The argument err is the error from evaluating `where`, or nil.
func (e *Engine) leaveOut(n *ledger.Node, err error) {
	cause := OutsideSubset(&e.ledger.Run)
	if err != nil {
		choose.WithStatus(cause.Data, &n.Fact)["error"] = err.Error()
	}
	e.ledger.SetNode(n, record.NodeSkipped, cause)
}

// returned handles a removed node that is back. The node continues where it was. If it has missed a stage, it counts as a newcomer instead.
func (e *Engine) returned(n *ledger.Node) {
	e.ledger.AddEvent(record.Event{Type: record.EventNodeReturned, Node: n.ID()})
	e.ledger.SetMember(n, n.Newcomer)
	if n.State != record.NodeRemoved || e.ledger.AwaitsRetry() {
		return
	}
	if e.missedStage(n) {
		if e.ledger.Spec.Membership.Added != playbook.AddedIgnore {
			e.ledger.SetMember(n, true)
			e.joined(n)
		}
		return
	}
	if e.ledger.Pass.AfterOutcome() { // the regular stages are over, so only a retry can take the node
		return
	}
	if removedWhileAdded(n) { // only admitNewcomers lets a newcomer into a pass
		e.ledger.SetNode(n, record.NodeAdded, &record.Error{Code: record.CauseReturned})
		return
	}
	state := record.NodePending
	if len(n.PassedStages()) > 0 {
		state = record.NodeWaiting
	}
	e.ledger.SetNode(n, state, &record.Error{Code: record.CauseReturned})
	if entry := e.ledger.Entry(n); entry != nil && entry.State == record.NodeStageSkipped {
		e.ledger.SetEntry(n, entry, record.NodeStagePending, nil)
	}
	e.ledger.AddPending(e.ledger.PendingIn(n), n)
}

// removedWhileAdded reports whether a REMOVED node was still ADDED when it was removed.
func removedWhileAdded(n *ledger.Node) bool {
	before := len(n.History) - 2
	return before >= 0 && n.History[before].State == record.NodeAdded
}

// missedStage reports whether a stage of the node's pass has opened since the node was removed.
func (e *Engine) missedStage(n *ledger.Node) bool {
	removed := n.History[len(n.History)-1].TS
	return slices.ContainsFunc(e.ledger.Run.Stages, func(st record.RunStage) bool {
		ownPass := st.Pass == record.PassRetry || (st.Pass == record.PassNewcomers) == n.Newcomer
		return ownPass && st.StartTS != nil && !st.StartTS.Before(removed)
	})
}

// vanished starts the grace period of a node whose etcd key is gone. If the argument restart is true, a running grace period starts
// over, because the leader was not watching the keys.
func (e *Engine) vanished(n *ledger.Node, disabled, restart bool) {
	if disabled {
		e.disable(n)
	} else if !n.Absent && !n.Removed() && (n.GoneTS == nil || restart) {
		e.ledger.SetGone(n)
		e.facts.cancel(nodeKey(ForRemoval, n))
		e.statusChanged(n)
	}
}

// disable leaves out a node that an operator has disabled. A node in an open batch finishes the batch first.
func (e *Engine) disable(n *ledger.Node) {
	if fact := n.Fact; !fact.Disabled {
		fact.Disabled = true
		fact.SetStatus(record.StatusUnreachable, record.StatusUnreachable.Because(record.ReasonDisabled, "the node is disabled"))
		e.updateFact(n, &fact)
	}
	if n.BatchEntry() == nil && !n.State.Final() && !n.Reopened() {
		e.skipDisabled(n)
	}
}

func (e *core) skipDisabled(n *ledger.Node) {
	e.ledger.ClearGone(n, n.Absent)
	e.checkGone(n)
	e.skipNode(n, record.NodeSkipped, Disabled("", ""))
}

// endGrace decides what happens to a node whose grace period is over. It uses the facts that checkGone() has requested.
func (e *Engine) endGrace(n *ledger.Node, seen *choose.Facts) {
	fact, end, acts := seen.Node(n.ID()), choose.GraceEnd(e.view, n), choose.MayBeLost(e.Records(), n)
	answers := fact != nil && fact.Status != record.StatusUnreachable
	if answers && end != nil && acts {
		return // keep asking while its action is in flight
	}
	e.facts.cancel(nodeKey(ForRemoval, n))
	switch {
	case !e.ledger.Due(end):
	case answers: // the agent is asked again before a batch takes the node
		e.ledger.ClearGone(n, true)
		e.statusChanged(n)
	case acts:
		e.giveUp(n, record.CodeNodeLost, record.Document{"grace": end.Sub(*n.GoneTS).String()})
	default:
		e.remove(n)
	}
}

// remove takes a node out of the run, and applies the membership.removed setting.
func (e *Engine) remove(n *ledger.Node) {
	e.ledger.SetRemoved(n)
	e.statusChanged(n)
	if cause := (&record.Error{Code: record.CauseRemoved}); n.Reopened() {
		e.skipReopened(n, record.NodeStageSkipped, cause)
	} else if !n.State.Final() {
		e.skipNode(n, record.NodeRemoved, cause)
	}
	rule := e.ledger.Spec.Membership.Removed
	switch err := (&record.Error{Code: record.CodeNodeRemoved, Data: record.Document{"node": n.ID(), "policy": string(rule)}}); {
	case n.LeftOut() != "":
	case rule == playbook.RemovedPause:
		e.pauseSoon(err)
	case rule == playbook.RemovedFail:
		e.fail(err)
	}
}

func (e *Engine) onForgotten(in Forgotten) {
	n := e.ledger.Node(in.Node)
	if n != nil && n.Unsettled() {
		e.writeOff(n)
		e.afterSettled(n, &record.Error{Code: record.CauseNodeForgotten}, in.Actor)
		e.addLater(n, map[string]any{}, &record.Error{Code: record.CauseNodeForgotten, Data: record.Document{"actor": in.Actor}})
	}
	if n != nil && !e.ledger.Ended() { // disable the node, and clear its facts so that it no longer counts as a copy
		e.ledger.SetFact(n, &record.Node{})
		e.disable(n)
		e.forgotten[n] = true
	}
}
