package ledger

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// SetHold replaces the hold that the run is.
func (l *runWriter) SetHold(h record.Hold) { l.change().Hold = &h }

// SetHolds replaces the holds of the cluster that have locked their nodes. It drops the run's own.
func (l *runWriter) SetHolds(holds []*record.Hold) {
	l.Holds = slices.DeleteFunc(slices.Clone(holds), func(h *record.Hold) bool { return h.RunID == l.Run.ID })
}

// HoldOn returns the other run's hold that has a node, or nil.
func (r *Records) HoldOn(n *Node) *record.Hold {
	for _, h := range r.Holds {
		if h.Node == n.ID() {
			return h
		}
	}
	return nil
}
