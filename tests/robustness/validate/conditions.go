package validate

import (
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

func wanted(approval any) bool { return approval != nil && approval != "none" }

// approvals checks that a run or stage that needs an approval does not start before it is approved.
func (h *history) approvals() {
	for i := range h.Runs {
		r := &h.Runs[i]
		approved := map[string]bool{} // keyed by stage name; the empty name stands for the whole run
		for _, e := range h.eventsOf[r.ID] {
			switch e.Type {
			case "run.approved":
				approved[""] = true
			case "stage.approved":
				approved[e.Stage] = true
			case "run.started":
				if wanted(r.Playbook.Spec.Approval) && !approved[""] {
					h.report(Violation{Run: r.ID}, "it started at %s and was not approved before", clock(e.TS))
				}
			case "batch.started":
				if st := r.stage(e.Stage); st != nil && wanted(st.Approval) && !approved[e.Stage] && e.Data.Pass != "rollback" {
					h.report(Violation{Run: r.ID}, "stage %s started at %s and was not approved before", e.Stage, clock(e.TS))
				}
			}
		}
	}
}

// together checks that an operator's pause does not stop a run in the middle of stages that must run together.
func (h *history) together() {
	for i := range h.Runs {
		r := &h.Runs[i]
		lists, _ := r.Playbook.Spec.Together.(bson.A)
		for _, list := range lists {
			names := texts(list)
			if len(names) == 0 {
				continue
			}
			inside, paused := false, false
			for _, e := range h.eventsOf[r.ID] {
				switch {
				case e.Type == "batch.started" && slices.Contains(names, e.Stage):
					inside = true
				case e.Type == "stage.finished" && e.Stage == names[len(names)-1], e.Type == "run.finished":
					inside = false
				case e.Type == "run.pausing", e.Type == "run.resumed":
					paused = e.Type == "run.pausing" && e.Actor != ""
				case e.Type == "run.paused" && inside && paused:
					h.report(Violation{Run: r.ID}, "it was paused at %s, while stages %s, which run together, were not all done", clock(e.TS), strings.Join(names, ", "))
				}
			}
		}
	}
}

// schedules checks that each due time has one result. A STARTED result must have a run, and a skipped due time must have none. A run
// may exist for a due time that the schedule has not reached yet, because a leader's clock may have been ahead.
func (h *history) schedules() {
	for i := range h.Schedules {
		s := &h.Schedules[i]
		results := map[string]ScheduleResult{}
		var newest, oldest time.Time
		for j, result := range s.Results {
			if j == 0 {
				newest = result.DueTS
			}
			key := "schedule/" + s.Name + "/" + result.DueTS.UTC().Format(time.RFC3339)
			if _, twice := results[key]; twice {
				h.report(Violation{Run: result.RunID}, "%s has two results", key)
			}
			results[key], oldest = result, result.DueTS
			if run := h.runs[result.RunID]; result.State == "STARTED" && (run == nil || run.IdempotencyKey != key) {
				h.report(Violation{Run: result.RunID}, "%s is recorded as started, and the run does not exist or has another key", key)
			}
		}
		for j := range h.Runs {
			r := &h.Runs[j]
			due, ok := strings.CutPrefix(r.IdempotencyKey, "schedule/"+s.Name+"/")
			at, err := time.Parse(time.RFC3339, due)
			if !ok || err != nil || at.Before(oldest) || at.After(newest) { // older results are not kept
				continue
			}
			if result := results[r.IdempotencyKey]; result.RunID != r.ID {
				h.report(Violation{Run: r.ID}, "it is of %s, whose result is %q with run %q", r.IdempotencyKey, result.State, result.RunID)
			}
		}
	}
}
