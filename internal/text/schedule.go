package text

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// ForSchedule returns the schedule with the texts of its results and of its wait.
func ForSchedule(schedule record.Schedule) record.Schedule {
	schedule.Results = slices.Clone(schedule.Results)
	for i := range schedule.Results {
		if reason := schedule.Results[i].Reason; reason != nil {
			schedule.Results[i].Reason = explainNotStarted(AudienceOf(schedule.Spec.Playbook).address(reason)).describe(reason)
		}
	}
	schedule.Waiting = waitingNow(&schedule)
	return schedule
}

// waitingNow returns a schedule's current wait with its message filled in. It returns nil if the due time has already been handled.
func waitingNow(schedule *record.Schedule) *record.ScheduleWait {
	// A stored record may have a stale wait.
	if schedule.Waiting == nil || schedule.Spec.Suspended || !schedule.Waiting.DueTS.After(schedule.SinceTS) {
		return nil
	}
	wait := *schedule.Waiting
	until := wait.DueTS.Add(schedule.Spec.Within())
	wait.UntilTS = &until
	wait.Message = "run " + wait.RunID + " is in the way of the start that was due at " + Time(wait.DueTS) + "; waiting until " + Time(until) + " (start_within)"
	return &wait
}
