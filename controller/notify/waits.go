package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// needsPerson reports whether only an operator can end a wait. The argument ends is true if the wait has a deadline. The argument
// about holds the wait's data.
func needsPerson(reason record.WaitReason, ends bool, about map[string]any) bool {
	switch reason {
	case record.WaitApproval, record.WaitLeader:
		return true
	case record.WaitPause, record.WaitUnsettled, record.WaitHold:
		return !ends
	case record.WaitChild:
		return about["needs"] != nil
	case record.WaitMaintenance: // a deadline means that a node went down and needs repair
		return ends
	case record.WaitNode:
		if about["code"] == record.CauseOtherWork {
			return about["overdue"] == true
		}
		if about["code"] == record.CauseSplit {
			return about["unsettled"] != true
		}
		if about["handed_over"] == true && about["overdue"] != true { // nodes need a moment to follow a new primary
			return false
		}
		// A deadline with one of these codes means that nodes need repair first.
		return ends && slices.Contains([]any{record.CauseMaxUnavailable, record.CauseCopies, record.CodeDataLoss, record.CodeSharedMachine, record.CodeLostSlot, record.CodeUnsupported}, about["code"])
	}
	return false
}

// waitsForPerson reports whether a run.waiting event describes a wait for an operator.
func waitsForPerson(e *record.Event) bool {
	reason, _ := e.Data["for"].(string)
	about, _ := e.Data["about"].(map[string]any)
	return needsPerson(record.WaitReason(reason), e.Data["until"] != nil, about)
}

// standsStill reports whether a run is waiting for an operator.
func standsStill(run *record.Run) bool {
	return run.Waiting != nil && needsPerson(run.Waiting.For, run.Waiting.Until != nil, run.Waiting.Data)
}

// endsWithWritesDown reports whether an event is the end of a run that leaves a shard without writes, unannounced.
func endsWithWritesDown(e *record.Event) bool {
	return e.Type == record.EventRunFinished && e.Data["writes_down"] != nil && e.Data["announced"] == nil
}
