package ledger

import (
	"maps"
	"slices"
)

// NoteHealth updates the time since which a node in a batch has been healthy, and reports whether the time changed. It causes no commit.
func (l *nodeWriter) NoteHealth(n *Node, healthy bool) bool {
	entry := n.LastEntry()
	if healthy == (entry.HealthyTS != nil) {
		return false
	}
	if healthy {
		entry.HealthyTS, entry.StartID = new(l.Now), n.Fact.StartID
	} else {
		n.Relapses, n.LongestWell, entry.HealthyTS = n.Relapses+1, max(n.LongestWell, l.Now.Sub(*entry.HealthyTS)), nil
	}
	return true
}

// StoreHealth updates the time since which a node has been healthy, and puts any change into the next commit.
func (l *nodeWriter) StoreHealth(n *Node, healthy bool) {
	changed := l.NoteHealth(n, healthy)
	if changed {
		l.mark(n)
	}
}

// NoteStart replaces the start ID that the health check expects to change. The ID is stored with the node's next action.
func (l *nodeWriter) NoteStart(n *Node, start string) { n.LastEntry().Start = start }

// Lost returns the nodes that passed their last stage as HEALTHY, but are now unhealthy or still settling after a restart, sorted by ID.
func (r *Records) Lost() []*Node {
	return slices.DeleteFunc(r.Watched(), func(n *Node) bool { return !r.IsLost(n) })
}

// Watched returns the Lost nodes, plus the failed nodes that are still settling after a restart, sorted by ID.
func (r *Records) Watched() []*Node {
	if len(r.lost) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(r.lost), CompareNodes), func(n *Node) bool { return n.checked() == nil })
}

// IsLost reports whether a node that must stay healthy is unhealthy, or is still settling after a restart.
func (r *Records) IsLost(n *Node) bool {
	return r.lost[n] && r.MustStayHealthy(n)
}

// noteStart restarts the settle time if the datastore has restarted since the node became healthy.
func (l *nodeWriter) noteStart(n *Node) {
	entry := n.LastBatch()
	if entry == nil || entry.StartID == "" || n.Fact.StartID == "" || entry.StartID == n.Fact.StartID {
		return
	}
	if entry.State.InBatch() {
		l.NoteHealth(n, false)
	} else if n.checked() != nil {
		entry.StartID, entry.HealthyTS, entry.Restarted = n.Fact.StartID, nil, true
		l.mark(n)
	}
}

// Resettle updates a watched node after a status check. A restarted node has recovered once it has been HEALTHY for its settle time.
func (l *nodeWriter) Resettle(n *Node) {
	entry := n.checked()
	if !entry.Restarted || !n.Healthy() {
		return
	}
	if entry.HealthyTS == nil {
		entry.HealthyTS = new(l.Now)
		l.mark(n)
	}
	if l.Now.Sub(*entry.HealthyTS) >= l.SpecOf(entry.Name).Health.SettleAt(entry.Rung) {
		entry.Restarted = false
		l.mark(n)
		l.TrackHealth(n)
	}
}

// TrackHealth updates the set of Lost nodes after a node's status, start ID or last batch has changed.
func (l *nodeWriter) TrackHealth(n *Node) {
	l.noteStart(n)
	if watched := n.Restarted() || n.PassedHealthy() != nil && !n.Healthy(); watched && !n.Fact.Disabled && !n.Removed() {
		l.lost[n] = true
	} else {
		delete(l.lost, n)
	}
	if entry := n.checked(); n.Restarted() && !n.Healthy() && entry.HealthyTS != nil {
		entry.HealthyTS = nil
		l.mark(n)
	}
	if !l.IsLost(n) {
		l.EndRecovery(n)
	}
}

// EndRecovery clears a node's recovery timeout. If the node is still lost, the next BeginRecovery starts a full timeout.
func (l *nodeWriter) EndRecovery(n *Node) {
	if n.LostTS != nil {
		n.LostTS = nil
		l.mark(n)
	}
}

// BeginRecovery starts the recovery timeout of a lost node, unless the timeout is already running.
func (l *nodeWriter) BeginRecovery(n *Node) {
	if n.LostTS == nil {
		n.LostTS = new(l.Now)
		l.mark(n)
	}
}
