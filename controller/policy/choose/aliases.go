package choose

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A release exported the names in this file, so they have to keep compiling. Do not use them in new code.

// Aliases of constants.
const (
	AnswerPatience   = FirstAnswerTimeout
	FactsPatience    = FactsTimeout
	FailoverPatience = FailoverTimeout
	ReturnPatience   = ReturnTimeout
	LookedAgain      = StatusChecked
	NotLooked        = NotChecked
	StillWell        = StillHealthy
)

// NeedsLook is an alias of NeedsStatusCheck.
func NeedsLook(v *View) bool { return NeedsStatusCheck(v) }

// Patience is an alias of WaitTimeout.
func Patience(r *ledger.Records) (time.Duration, playbook.OnTimeout) { return WaitTimeout(r) }

// Patient is an alias of WaitsWithoutTimeout.
func Patient(r *ledger.Records) bool { return WaitsWithoutTimeout(r) }

// Hold is an alias of BlockedBy.
func (s *Stops) Hold(n *ledger.Node, since *record.Wait) *record.Wait { return s.BlockedBy(n, since) }

// NodeEnd decides the final state of an unfinished node. New code calls View.NodeEnd.
func NodeEnd(r *ledger.Records, n *ledger.Node, outcome record.RunState) Ending {
	return NewView(r).NodeEnd(n, outcome)
}

// Untaken returns the final state of a node that has no stage left. New code calls View.Untaken.
func Untaken(r *ledger.Records, n *ledger.Node) (record.NodeState, *record.Error) {
	return NewView(r).Untaken(n, nil)
}
