package checkup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// rejectionMaxAge is how long a rejected start is reported as a finding. There is no way to tell whether the cause has been fixed
// until the schedule is next due.
const rejectionMaxAge = 7 * 24 * time.Hour

// revision identifies the playbook revision that a schedule starts.
type revision struct {
	playbook string
	number   int64
}

// loaded holds the spec of a revision, or the reason why the revision cannot be started.
type loaded struct {
	spec    *playbook.Spec
	problem string
}

func (x *exam) judgeSchedules(ctx context.Context) error {
	schedules, _, err := store.Schedules(ctx, x.with.Store, store.Page{})
	if err != nil || len(schedules) == 0 {
		return err
	}
	clusters, err := x.with.Clusters.ForDocuments(ctx)
	if err != nil {
		return err
	}
	sees, revisions := x.with.Rights.Sees(ctx), map[revision]loaded{}
	for i := range schedules {
		s := &schedules[i]
		if !sees(s.Spec.Cluster, s.Spec.Playbook) || x.only != "" && !record.MatchesCluster([]string{s.Spec.Cluster}, x.only) {
			continue
		}
		x.Fleet.Schedules++
		starts := revision{s.Spec.Playbook, s.Spec.Revision}
		if _, known := revisions[starts]; !known {
			if revisions[starts], err = x.load(ctx, starts); err != nil {
				return err
			}
		}
		if code, detail := x.judgeSchedule(s, revisions[starts], clusters); code != "" {
			x.Findings.Add(code, record.Case{Name: s.Name, Detail: detail})
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (x *exam) load(ctx context.Context, r revision) (loaded, error) {
	stored, err := x.with.Store.Playbook(ctx, r.playbook, record.RevisionToStart(r.playbook, r.number))
	switch {
	case errors.Is(err, store.ErrNotFound) && r.number > 0:
		return loaded{problem: fmt.Sprintf("there is no revision %d of playbook %s", r.number, r.playbook)}, nil
	case errors.Is(err, store.ErrNotFound):
		return loaded{problem: "there is no playbook " + r.playbook}, nil
	case err != nil:
		return loaded{}, fmt.Errorf("read playbook %s: %w", r.playbook, err)
	}
	spec, err := playbook.Load(stored.Spec)
	if err != nil {
		return loaded{problem: "this version cannot read playbook " + r.playbook + ": " + err.Error()}, nil
	}
	return loaded{spec: spec}, nil
}

// judgeSchedule returns the finding about a schedule, or "".
func (x *exam) judgeSchedule(s *record.Schedule, starts loaded, clusters playbook.Clusters) (record.FindingCode, string) {
	switch pending := s.Spec.At == nil || s.SinceTS.Before(*s.Spec.At); {
	case !pending:
	case s.Spec.Suspended:
		return record.FindingScheduleSuspended, ""
	default:
		if why := x.obstacle(s, starts, clusters); why != "" {
			return record.FindingScheduleBroken, why
		}
	}
	if len(s.Results) == 0 {
		return "", ""
	}
	last := text.ForSchedule(*s).Results[0]
	if last.State != record.FiringRejected || last.Reason == nil || last.Reason.Code == record.CodeFrozen || last.TS.Before(s.UpdateTS) ||
		x.TS.Sub(last.TS) > rejectionMaxAge {
		return "", ""
	}
	return record.FindingScheduleRejected, "at " + text.Time(last.DueTS) + ": " + last.Reason.Message
}

// obstacle explains why the next start of a schedule will fail or be skipped. It returns "" if the stored documents show no problem.
func (x *exam) obstacle(s *record.Schedule, starts loaded, clusters playbook.Clusters) string {
	if _, err := playbook.TimesOf(&s.Spec); err != nil {
		return "this version cannot read its times: " + err.Error()
	}
	if s.SinceTS.Sub(x.TS) > time.Hour {
		return "a clock was ahead, so it skips all due times until " + text.Time(s.SinceTS) + "; suspend and resume it"
	}
	if starts.spec == nil {
		return starts.problem
	}
	problems := append(starts.spec.Misfits(&s.Spec), (&playbook.Schedule{Name: s.Name, Spec: s.Spec}).UnknownCluster(clusters)...)
	if len(problems) > 0 {
		return problems[0].Message
	}
	return ""
}
