package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxSpan bounds the search for the last due times.
const maxSpan = 20 * 365 * 24 * time.Hour

// dueTimes are the due times after since that have come, at most the last most of them, oldest first.
func dueTimes(times calendar.Times, since, now time.Time, most int) []time.Time {
	for span := time.Hour; ; span *= 2 {
		from := now.Add(-span)
		all := span > maxSpan || !from.After(since)
		if all {
			from = since
		}
		var due []time.Time
		for next, found := times.Next(from); found && !next.After(now); next, found = times.Next(next) {
			due = append(due, next)
		}
		if all || len(due) >= most {
			return due[max(0, len(due)-most):]
		}
	}
}

// decide starts the run of a due time, once whoever leads, or says why not. later is the due time that came after it, nil for the last
// one that has come: only that is made up. There is no result while the due time has to wait, for the run inTheWay or, if that is "", because of
// an error.
func (s *scheduler) decide(ctx context.Context, schedule *record.Schedule, at time.Time, later *time.Time) (result *record.ScheduleResult, inTheWay string, err error) {
	caller := record.Caller{Name: "schedule/" + schedule.Name, Kind: record.CallerSchedule}
	request := record.Request{Actor: caller.Actor(), AlsoBy: schedule.RequestedBy(), Caller: caller, Operation: "start-run",
		Key: scheduleKey(schedule.Name, at), Digest: "schedule"}
	backoff := store.Backoff()
	for {
		result, err := s.tryDecide(ctx, schedule, request, at, later)
		var rejected *record.RejectedError
		switch {
		case errors.As(err, &rejected): // the cluster is busy
			inTheWay, _ := rejected.Data["run"].(string)
			return nil, inTheWay, nil
		case err == nil:
			result.DueTS, result.TS = at, s.term.wall()
			return &result, "", nil
		case ctx.Err() != nil || errors.Is(err, store.ErrStaleTerm):
			return nil, "", err
		case !errors.Is(err, store.ErrUnavailable):
			s.term.log.Warn("cannot decide about a due time of a schedule; trying again", "schedule", schedule.Name, "due", at, "error", err)
			return nil, "", nil
		}
		if !backoff.Wait(ctx) {
			return nil, "", ctx.Err()
		}
	}
}

// scheduleKey is the idempotency key of the run that a schedule starts at a due time.
func scheduleKey(name string, at time.Time) string {
	return record.ScheduleKeys + name + "/" + at.UTC().Format(time.RFC3339)
}

// tryDecide is decide if the store answers. While another run is in the way, the error is a *record.RejectedError.
func (s *scheduler) tryDecide(ctx context.Context, schedule *record.Schedule, request record.Request, at time.Time, later *time.Time) (record.ScheduleResult, error) {
	started, err := s.term.shared.Store.IdempotencyRecord(ctx, request.Key, request.Digest)
	switch {
	case err == nil: // by the leader before
		return record.ScheduleResult{State: record.FiringStarted, RunID: started.RunID}, nil
	case errors.Is(err, store.ErrKeyReused):
		return rejectedBy(err), nil
	case !errors.Is(err, store.ErrNotFound):
		return record.ScheduleResult{}, err
	case later != nil:
		return late(schedule, at, "later", later.Format(time.RFC3339)), nil
	case s.term.wall().Sub(at) > schedule.Spec.Within():
		return late(schedule, at, "start_within", schedule.Spec.StartWithin), nil
	}
	if schedule.Spec.IfRunning == record.IfRunningSkip {
		if running, err := s.isRunning(ctx, schedule.LastRunID); running || err != nil {
			return skipped(record.CodeScheduleRunning, record.Document{"run": schedule.LastRunID}), err
		}
	}
	start := launch{selector: schedule.Spec.Selector, RunRequest: record.RunRequest{Playbook: schedule.Spec.Playbook, Revision: schedule.Spec.Revision,
		Cluster: schedule.Spec.Cluster, Params: schedule.Spec.Params, Where: schedule.Spec.Where, Reason: schedule.Spec.Reason}}
	if schedule.Spec.IfRunning == record.IfRunningSkip {
		start.IfBusy, start.startBy = "fail", new(at.Add(schedule.Spec.Within()))
		if schedule.InTheWay(at) != "" {
			if err := s.stillBusy(ctx, start.RunRequest); err != nil {
				return record.ScheduleResult{}, err
			}
		}
	}
	run, err := s.term.once(ctx, request, func(ctx context.Context, written *record.RequestRecord) (record.Run, error) {
		return s.term.start(ctx, request, start, written)
	})
	var rejected *record.RejectedError
	switch {
	case err == nil:
		return record.ScheduleResult{State: record.FiringStarted, RunID: run.ID}, nil
	case errors.As(err, &rejected) && rejected.Code == record.CodeClusterBusy:
		return record.ScheduleResult{}, rejected
	case errors.As(err, &rejected):
		return record.ScheduleResult{State: record.FiringRejected, Reason: &record.Error{Code: rejected.Code, Data: withProblems(rejected)}}, nil
	case errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
		return record.ScheduleResult{}, err
	}
	return rejectedBy(err), nil
}

// stillBusy is a *record.RejectedError while a run is in the way of one that was refused before for that reason. It asks no agent, as a start may do.
func (s *scheduler) stillBusy(ctx context.Context, start record.RunRequest) error {
	applied, err := s.term.shared.Store.Playbook(ctx, start.Playbook, start.Revision)
	if errors.Is(err, store.ErrNotFound) { // the start is rejected for that
		return nil
	}
	if err != nil {
		return fmt.Errorf("read playbook %s: %w", start.Playbook, err)
	}
	concurrency, _ := applied.Spec["concurrency"].(string)
	if by := s.term.shared.Capacity.InTheWay(&record.Run{Cluster: start.Cluster, Concurrency: record.Concurrency(concurrency)}); by != "" {
		return &record.RejectedError{Code: record.CodeClusterBusy, Data: record.Document{"cluster": start.Cluster, "run": by}}
	}
	return nil
}

// isRunning reports whether a run has not ended. If a schedule is for several clusters, one that is still busy must not keep the others.
func (s *scheduler) isRunning(ctx context.Context, runID string) (bool, error) {
	if runID == "" {
		return false, nil
	}
	run, err := s.term.shared.Store.Run(ctx, runID)
	if errors.Is(err, store.ErrNotFound) { // it has expired
		return false, nil
	}
	return err == nil && !run.State.Final() && (run.Campaign == nil || !run.Campaign.Implicit), err
}

// late is the result of a due time that came too late for the reason that is the value of key, and names the run for which it has waited.
func late(schedule *record.Schedule, at time.Time, key, value string) record.ScheduleResult {
	data := record.Document{key: value}
	if by := schedule.InTheWay(at); by != "" {
		data["run"] = by
	}
	return skipped(record.CodeScheduleLate, data)
}

func skipped(code string, data record.Document) record.ScheduleResult {
	return record.ScheduleResult{State: record.FiringSkipped, Reason: &record.Error{Code: code, Data: data}}
}

func rejectedBy(err error) record.ScheduleResult {
	return record.ScheduleResult{State: record.FiringRejected, Reason: &record.Error{Code: record.CodeScheduleError,
		Data: record.Document{"error": record.CleanText(err.Error(), record.MaxReason)}}}
}

// withProblems is the data of a rejection, with the text of its problems.
func withProblems(rejected *record.RejectedError) record.Document {
	data := record.Document{}
	for key, value := range rejected.Data {
		data[key] = value
	}
	if len(rejected.Problems) > 0 {
		data["problems"] = record.CleanText(record.Problems(rejected.Problems).Error(), record.MaxReason)
	}
	return data
}
