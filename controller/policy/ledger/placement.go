package ledger

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// maxMoveWarnings is how many moves of nodes a run shows.
const maxMoveWarnings = 20

// SetPlacement records where a node stands now. The warning may be nil.
func (l *Ledger) SetPlacement(n *Node, now *record.Placement, warning *record.Error) {
	n.Placement = now
	l.mark(n)
	moves := slices.DeleteFunc(slices.Clone(l.Run.Warnings), func(w record.Error) bool { return w.Code != record.CodeNodeMoved })
	if warning != nil && len(moves) < maxMoveWarnings {
		l.change().Warnings = append(slices.Clip(l.Run.Warnings), *warning)
	}
}

// noteRoleGivenUp marks a primary whose action hands its role over.
func (n *Node) noteRoleGivenUp(action *record.Action) {
	if n.Placement != nil && action.GivesUpRole(&n.Fact) {
		n.Placement = new(*n.Placement)
		n.Placement.GaveUpRole = true
	}
}
