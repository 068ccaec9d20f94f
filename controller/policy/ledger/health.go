package ledger

import (
	"maps"
	"slices"
)

// NoteHealth keeps since when a member of a batch has been healthy, and reports whether that changed. It causes no commit.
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

// StoreHealth is NoteHealth with a commit.
func (l *nodeWriter) StoreHealth(n *Node, healthy bool) {
	changed := l.NoteHealth(n, healthy)
	if changed {
		l.mark(n)
	}
}

// NoteStart replaces the start that the health check waits to see end. It is stored with the node's next action.
func (l *nodeWriter) NoteStart(n *Node, start string) { n.LastEntry().Start = start }

// Lost returns the nodes that passed their last stage HEALTHY and are no longer so, or have not settled after another start, by ID.
func (r *Records) Lost() []*Node {
	return slices.DeleteFunc(r.Watched(), func(n *Node) bool { return !r.IsLost(n) })
}

// Watched returns the lost nodes, and the failed ones that have started again and have not settled, by ID.
func (r *Records) Watched() []*Node {
	if len(r.lost) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(r.lost), CompareNodes), func(n *Node) bool { return n.checked() == nil })
}

// IsLost reports whether Lost has the node.
// A node that somebody holds is that hold's concern.
func (r *Records) IsLost(n *Node) bool {
	return r.lost[n] && n.PassedWell() != nil && r.HoldOn(n) == nil
}

// noteStart begins settle again if the datastore has started since the health check began to hold.
func (l *nodeWriter) noteStart(n *Node) {
	entry := n.LastBatch()
	if entry == nil || entry.StartID == "" || n.Fact.StartID == "" || entry.StartID == n.Fact.StartID {
		return
	}
	if entry.State.InBatch() {
		l.NoteHealth(n, false)
	} else if n.checked() != nil && l.SafeDefaults() {
		entry.StartID, entry.HealthyTS, entry.Restarted = n.Fact.StartID, nil, true
		l.mark(n)
	}
}

// Resettle takes in a look at a watched node. One that has started again has recovered once it has been HEALTHY for its settle time.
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

// TrackHealth updates Lost after a node's status, its start or its last batch has changed.
func (l *nodeWriter) TrackHealth(n *Node) {
	l.noteStart(n)
	if watched := n.Restarted() || n.PassedWell() != nil && !n.Healthy(); watched && !n.Fact.Disabled && !n.Removed() {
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

// EndRecovery ends the time that a node has to recover. If it is still lost, BeginRecovery gives it the whole time again.
func (l *nodeWriter) EndRecovery(n *Node) {
	if n.LostTS != nil {
		n.LostTS = nil
		l.mark(n)
	}
}

// BeginRecovery begins the time that a lost node has to recover, unless it has begun.
func (l *nodeWriter) BeginRecovery(n *Node) {
	if n.LostTS == nil {
		n.LostTS = new(l.Now)
		l.mark(n)
	}
}
