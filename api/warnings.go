package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// warnedPlaybook is a revision with what whoever starts it should know; warnedSchedule is a schedule with what the revision lacks that it starts.
type warnedPlaybook struct {
	Playbook
	Warnings []record.Error `json:"warnings,omitempty"`
}

type warnedSchedule struct {
	record.Schedule
	Warnings []record.Error `json:"warnings,omitempty"`
}

// advice is what is known of a revision, which never changes.
type advice struct {
	lacks    []record.Error
	warnings record.Problems
}

// maxAdvice bounds how many revisions an adviser remembers.
const maxAdvice = 1000

// adviser finds out what is to be said about revisions. It remembers that: to compile a playbook takes milliseconds.
type adviser struct {
	mu    sync.Mutex
	known map[string]advice
}

func (a *adviser) about(p *record.Playbook) advice {
	key := fmt.Sprint(p.Name, "/", p.Revision)
	a.mu.Lock()
	defer a.mu.Unlock()
	if known, ok := a.known[key]; ok {
		return known
	}
	var found advice
	if spec, err := playbook.Load(p.Spec); err == nil { // else it is of a later version
		found.warnings = spec.Warnings()
		if _, chosen := p.Spec["defaults"]; !chosen && !spec.IsCampaign() {
			found.lacks = spec.Lacks()
		}
	}
	if a.known == nil || len(a.known) >= maxAdvice {
		a.known = map[string]advice{}
	}
	a.known[key] = found
	return found
}

// warningsOf are those about a revision that is to be started.
func (s *server) warningsOf(p *record.Playbook) []record.Error {
	about := s.advice.about(p)
	warnings := oldDefaults(p, about.lacks, false)
	for _, w := range about.warnings {
		warnings = append(warnings, record.Error{Code: w.Code, Message: withPath(w.Path, w.Message), Data: record.Document{"path": w.Path}})
	}
	return warnings
}

// oldDefaults is the warning of what a revision lacks, which a schedule names if it is pinned; none where it lacks nothing.
func oldDefaults(p *record.Playbook, lacks []record.Error, pinned bool) []record.Error {
	if len(lacks) == 0 {
		return nil
	}
	list := make([]any, len(lacks))
	for i, l := range lacks {
		list[i] = map[string]any{"code": l.Code, "message": l.Message, "stages": l.Data["stages"]}
	}
	data := record.Document{"playbook": p.Name, "revision": p.Revision, "lacks": list}
	if pinned {
		data["pinned"] = true
	}
	return []record.Error{*text.ForError(&record.Error{Code: record.CodeOldDefaults, Data: data})}
}

// warnedSchedules are schedules with what the revisions that they start lack.
func (s *server) warnedSchedules(ctx context.Context, schedules []record.Schedule) ([]warnedSchedule, error) {
	type start struct {
		playbook string
		revision int64
	}
	found := map[start][]record.Error{}
	warned := make([]warnedSchedule, len(schedules))
	for i := range schedules {
		spec := &schedules[i].Spec
		key := start{spec.Playbook, spec.Revision}
		warnings, known := found[key]
		if !known {
			p, err := s.Store.Playbook(ctx, key.playbook, key.revision)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, fmt.Errorf("read playbook %s of schedule %s: %w", key.playbook, schedules[i].Name, err)
			}
			if err == nil {
				warnings = oldDefaults(&p, s.advice.about(&p).lacks, key.revision > 0)
			}
			found[key] = warnings
		}
		warned[i] = warnedSchedule{schedules[i], slices.Concat(warnings, eitherDay(spec))}
	}
	return warned, nil
}

// eitherDay is the warning about a schedule that comes on other days than it looks.
func eitherDay(spec *record.ScheduleSpec) []record.Error {
	if cron, err := playbook.CronOf(spec.Cron, spec.TimeZone); err == nil && cron.EitherDay() != "" {
		return []record.Error{{Code: "either_day", Message: fmt.Sprintf("%q %s", spec.Cron, cron.EitherDay())}}
	}
	return nil
}

// addWarnings adds warnings to those that a plan has.
func addWarnings(plan *record.Plan, warnings []record.Error) {
	for _, w := range warnings {
		if !slices.ContainsFunc(plan.Warnings, func(had record.Error) bool { return had.Code == w.Code && text.Error(&had) == w.Message }) {
			plan.Warnings = append(plan.Warnings, w)
		}
	}
}
