package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxSpan limits how far back the scheduler searches for missed due times.
const maxSpan = 20 * 365 * 24 * time.Hour

// dueTimes returns the due times in the interval (since, now], oldest first. If there are too many, it returns the latest ones.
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

// decide starts the run for a due time, or returns a result that says why not. The run starts once even if the leader changes.
//
// If the next due time has also passed, the argument later contains it. Only the latest missed due time starts a run. The result is
// nil if the due time has to wait. Then blockingRun is the blocking run, or "" after an error.
func (s *Scheduler) decide(ctx context.Context, schedule *record.Schedule, at time.Time, later *time.Time) (result *record.ScheduleResult, blockingRun string, err error) {
	caller := record.Caller{Name: "schedule/" + schedule.Name, Kind: record.CallerSchedule}
	request := record.Request{Actor: caller.Actor(), AlsoBy: schedule.RequestedBy(), Caller: caller, Operation: "start-run",
		Key: scheduleKey(schedule.Name, at), Digest: "schedule"}
	backoff := store.Backoff()
	for {
		result, err := s.tryDecide(ctx, schedule, request, at, later)
		var rejected *record.RejectedError
		switch {
		case errors.As(err, &rejected): // the cluster is busy
			blockingRun, _ := rejected.Data["run"].(string)
			return nil, blockingRun, nil
		case err == nil:
			result.DueTS, result.TS = at, s.Wall()
			return &result, "", nil
		case ctx.Err() != nil || errors.Is(err, store.ErrStaleTerm):
			return nil, "", err
		case !errors.Is(err, store.ErrUnavailable):
			s.Log.Warn("cannot process a schedule's due time; trying again", "schedule", schedule.Name, "due", at, "error", err)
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

// tryDecide makes one try to start or skip the run for a due time. It returns a *record.RejectedError while another run is in the
// way.
func (s *Scheduler) tryDecide(ctx context.Context, schedule *record.Schedule, request record.Request, at time.Time, later *time.Time) (record.ScheduleResult, error) {
	started, err := s.Store.IdempotencyRecord(ctx, request.Key, request.Digest)
	switch {
	case err == nil: // the previous leader has started the run
		return record.ScheduleResult{State: record.FiringStarted, RunID: started.RunID}, nil
	case errors.Is(err, store.ErrKeyReused):
		return rejectedBy(err), nil
	case !errors.Is(err, store.ErrNotFound):
		return record.ScheduleResult{}, err
	case later != nil:
		return late(schedule, at, "later", later.Format(time.RFC3339)), nil
	case s.Wall().Sub(at) > schedule.Spec.Within():
		return late(schedule, at, "start_within", schedule.Spec.StartWithin), nil
	}
	if schedule.Spec.IfRunning == record.IfRunningSkip {
		if running, err := s.isRunning(ctx, schedule.LastRunID); running || err != nil {
			return skipped(record.CodeScheduleRunning, record.Document{"run": schedule.LastRunID}), err
		}
	}
	req := start.Request{Origin: request, RightsOf: schedule.AppliedAs, Selector: schedule.Spec.Selector, RunRequest: record.RunRequest{
		Playbook: schedule.Spec.Playbook, Revision: schedule.Spec.Revision,
		Cluster: schedule.Spec.Cluster, Params: schedule.Spec.Params, Where: schedule.Spec.Where, Reason: schedule.Spec.Reason}}
	if schedule.Spec.IfRunning == record.IfRunningSkip {
		req.IfBusy, req.StartBy = "fail", new(at.Add(schedule.Spec.Within()))
		if schedule.InTheWay(at) != "" {
			if err := s.stillBusy(ctx, req.RunRequest); err != nil {
				return record.ScheduleResult{}, err
			}
		}
	}
	run, err := s.Start(ctx, req)
	var rejected *record.RejectedError
	switch {
	case err == nil:
		return record.ScheduleResult{State: record.FiringStarted, RunID: run.ID}, nil
	case errors.As(err, &rejected) && rejected.Code == record.CodeClusterBusy:
		return record.ScheduleResult{}, rejected
	case errors.As(err, &rejected):
		return record.ScheduleResult{State: record.FiringRejected, Reason: &record.Error{Code: rejected.Code, Data: start.RejectionData(rejected)}}, nil
	case errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrStaleTerm), ctx.Err() != nil:
		return record.ScheduleResult{}, err
	}
	return rejectedBy(err), nil
}

// stillBusy returns a *record.RejectedError if the cluster is still busy. It is cheaper than another start, which may query
// agents.
func (s *Scheduler) stillBusy(ctx context.Context, req record.RunRequest) error {
	applied, err := s.Store.Playbook(ctx, req.Playbook, record.RevisionToStart(req.Playbook, req.Revision))
	if errors.Is(err, store.ErrNotFound) { // the start will report the missing playbook
		return nil
	}
	if err != nil {
		return fmt.Errorf("read playbook %s: %w", req.Playbook, err)
	}
	concurrency, _ := applied.Spec["concurrency"].(string)
	if by := s.Capacity.InTheWay(&record.Run{Cluster: req.Cluster, Concurrency: record.Concurrency(concurrency)}); by != "" {
		return &record.RejectedError{Code: record.CodeClusterBusy, Data: record.Document{"cluster": req.Cluster, "run": by}}
	}
	return nil
}

// isRunning reports whether a schedule's previous run is still going. It returns false for a run in several clusters, because one
// busy cluster must not hold up the others.
func (s *Scheduler) isRunning(ctx context.Context, runID string) (bool, error) {
	if runID == "" {
		return false, nil
	}
	run, err := s.Store.Run(ctx, runID)
	if errors.Is(err, store.ErrNotFound) { // the run has expired
		return false, nil
	}
	return err == nil && !run.State.Final() && (run.Campaign == nil || !run.Campaign.Implicit), err
}

// late returns the result for a due time that is skipped because it is too late. The arguments key and value give the reason. The
// result also names the run that was in the way, if any.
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
