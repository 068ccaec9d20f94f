package ledger

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// SetHold replaces the run's own hold record.
func (l *runWriter) SetHold(h record.Hold) { l.change().Hold = &h }

// SetHolds replaces the list of holds that have locked a node in the cluster. It omits the run's own hold.
func (l *runWriter) SetHolds(holds []*record.Hold) {
	l.Holds = slices.DeleteFunc(slices.Clone(holds), func(h *record.Hold) bool { return h.RunID == l.Run.ID })
}

// HoldOn returns another run's hold on a node, or nil.
func (r *Records) HoldOn(n *Node) *record.Hold {
	for _, h := range r.Holds {
		if h.Node == n.ID() {
			return h
		}
	}
	return nil
}

// MustStayHealthy reports whether the run watches the health of a node that has passed its stage.
// The run does not watch a held node, because the hold is responsible for that node.
func (r *Records) MustStayHealthy(n *Node) bool {
	return n.PassedHealthy() != nil && r.HoldOn(n) == nil
}

// grantedBy reports whether the run is a hold that had been granted at the given time.
func (r *Records) grantedBy(t time.Time) bool {
	h := r.Run.Hold
	return h != nil && h.GrantedTS != nil && !h.GrantedTS.After(t)
}

// SetTurn replaces the record of a run's work with the neighbours of a node.
func (l *nodeWriter) SetTurn(n *Node, t record.MachineTurn) {
	n.Machine = &t
	l.mark(n)
}
