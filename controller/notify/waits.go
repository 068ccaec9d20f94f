package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// needsPerson reports whether a run that waits for reason, until a time or without one, moves only if somebody does something. About says more.
func needsPerson(reason record.WaitReason, ends bool, about map[string]any) bool {
	switch reason {
	case record.WaitApproval, record.WaitLeader:
		return true
	case record.WaitPause, record.WaitUnsettled, record.WaitHold:
		return !ends
	case record.WaitChild:
		return about["needs"] != nil
	case record.WaitMaintenance: // with an end, a node went down and has to be repaired
		return ends
	case record.WaitNode: // with an end, nodes are down that have to be repaired before
		return ends && slices.Contains([]any{record.CauseMaxUnavailable, record.CauseCopies, record.CodeDataLoss, record.CodeSharedMachine, record.CodeUnsupported}, about["code"])
	}
	return false
}

// waitsForPerson is needsPerson for an event of the type run.waiting.
func waitsForPerson(e *record.Event) bool {
	reason, _ := e.Data["for"].(string)
	about, _ := e.Data["about"].(map[string]any)
	return needsPerson(record.WaitReason(reason), e.Data["until"] != nil, about)
}

// standsStill reports whether a run moves only if somebody does something.
func standsStill(run *record.Run) bool {
	return run.Waiting != nil && needsPerson(run.Waiting.For, run.Waiting.Until != nil, run.Waiting.Data)
}
