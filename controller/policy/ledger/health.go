package ledger

import (
	"maps"
	"slices"
)

// NoteHealth keeps since when a member of a batch has been healthy, and reports whether that changed. It causes no commit.
func (l *Ledger) NoteHealth(n *Node, healthy bool) bool {
	entry := n.LastEntry()
	if healthy == (entry.HealthyTS != nil) {
		return false
	}
	if entry.HealthyTS = nil; healthy {
		entry.HealthyTS = new(l.Now)
	} else {
		n.Relapses++
	}
	return true
}

// StoreHealth is NoteHealth with a commit.
func (l *Ledger) StoreHealth(n *Node, healthy bool) {
	if l.NoteHealth(n, healthy) {
		l.mark(n)
	}
}

// NoteStart replaces the start that the health check waits to see end. It is stored with the node's next action.
func (l *Ledger) NoteStart(n *Node, start string) { n.LastEntry().Start = start }

// Lost returns the nodes that passed their last stage HEALTHY and are no longer so, by ID.
func (r *Records) Lost() []*Node {
	if len(r.lost) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(r.lost), compareNodes), func(n *Node) bool { return !r.IsLost(n) })
}

// IsLost reports whether Lost has the node.
func (r *Records) IsLost(n *Node) bool { return r.lost[n] && n.PassedWell() != nil }

// TrackHealth updates Lost after a node's status or its last batch has changed.
func (l *Ledger) TrackHealth(n *Node) {
	if n.PassedWell() != nil && !n.Healthy() && !n.Fact.Disabled && !n.Removed() {
		l.lost[n] = true
		return
	}
	delete(l.lost, n)
	if n.LostTS != nil {
		n.LostTS = nil
		l.mark(n)
	}
}

// BeginRecovery begins the time that a lost node has to recover, unless it has begun.
func (l *Ledger) BeginRecovery(n *Node) {
	if n.LostTS == nil {
		n.LostTS = new(l.Now)
		l.mark(n)
	}
}
