package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// needsPerson reports whether only an operator can end a wait. The argument ends is true if the wait has a deadline. The argument
// about holds the wait's data.
func needsPerson(reason record.WaitReason, ends bool, about record.Document) bool {
	if record.KeyNeedsPerson.In(about) {
		return true
	}
	switch reason {
	case record.WaitApproval, record.WaitLeader:
		return true
	case record.WaitPause, record.WaitUnsettled, record.WaitHold:
		return !ends
	case record.WaitChild:
		return record.KeyNeeds.In(about)
	case record.WaitMaintenance: // a deadline means that a node went down and needs repair
		return ends
	case record.WaitNode:
		cause := record.KeyCause.Get(about)
		if cause == record.CauseOtherWork {
			return record.KeyOverdue.Get(about)
		}
		if cause == record.CauseSplit {
			return !record.KeyUnsettled.Get(about)
		}
		if record.KeyHandedOver.Get(about) && !record.KeyOverdue.Get(about) { // nodes need a moment to follow a new primary
			return false
		}
		// A deadline with one of these codes means that nodes need repair first.
		return ends && slices.Contains([]record.WaitCause{record.CauseMaxUnavailable, record.CauseCopies, record.CodeDataLoss, record.CodeSharedMachine, record.CodeLostSlot, record.CodeUnsupported}, cause) ||
			ends && cause == record.CauseNeighbour && !(&record.Wait{For: reason, Data: about}).PreparesNeighbour()
	}
	return false
}

// waitsForPerson reports whether a run.waiting event describes a wait for an operator.
func waitsForPerson(e *record.Event) bool {
	reason, _ := e.Data["for"].(string)
	about, _ := e.Data["about"].(map[string]any)
	return needsPerson(record.WaitReason(reason), e.Data["until"] != nil, about)
}

// runWaitsForPerson reports whether a run is waiting for an operator.
func runWaitsForPerson(run *record.Run) bool {
	return run.Waiting != nil && needsPerson(run.Waiting.For, run.Waiting.Until != nil, run.Waiting.Data)
}

// endsWithWritesDown reports whether an event is the end of a run that leaves a shard without writes, unannounced.
func endsWithWritesDown(e *record.Event) bool {
	return e.Type == record.EventRunFinished && e.Data["writes_down"] != nil && e.Data["announced"] == nil
}
