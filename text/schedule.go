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
			schedule.Results[i].Reason = &record.Error{Code: reason.Code, Message: scheduleReasonText(reason), Data: reason.Data,
				Explanation: explainNotStarted(reason).done()}
		}
	}
	schedule.Waiting = waitingNow(&schedule)
	return schedule
}

// scheduleReasonText says why a schedule did not start a run when it was due.
func scheduleReasonText(reason *record.Error) string {
	v := values(reason.Data)
	switch reason.Code {
	case record.CodeScheduleLate:
		why, within := "nobody could start it in time", "nobody could start it within "
		if by := v.text("run"); by != "" {
			why, within = "run "+by+" was in the way", "run "+by+" was in the way for longer than "
		}
		if later := v.text("later"); later != "" {
			return why + ", and the due time of " + later + " came meanwhile: only the latest due time starts a run"
		}
		return within + v.text("start_within") + " (start_within)"
	case record.CodeScheduleRunning:
		return "run " + v.text("run") + " was in the way (if_running: skip)"
	case record.CodeScheduleError:
		return "the run could not be created: " + v.text("error")
	}
	if problems := v.text("problems"); problems != "" {
		return problems
	}
	return Rejection(&record.RejectedError{Code: reason.Code, Data: reason.Data})
}

// waitingNow returns a schedule's current wait with its message filled in. It returns nil if the due time has already been handled.
func waitingNow(schedule *record.Schedule) *record.ScheduleWait {
	// An older version may have left a stale wait in the record.
	if schedule.Waiting == nil || schedule.Spec.Suspended || !schedule.Waiting.DueTS.After(schedule.SinceTS) {
		return nil
	}
	wait := *schedule.Waiting
	until := wait.DueTS.Add(schedule.Spec.Within())
	wait.UntilTS = &until
	wait.Message = "run " + wait.RunID + " is in the way of the start that was due at " + Time(wait.DueTS) + "; waiting until " + Time(until) + " (start_within)"
	return &wait
}
