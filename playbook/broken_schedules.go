package playbook

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Misfits returns the problems that keep a stored schedule from starting this playbook.
func (s *Spec) Misfits(schedule *record.ScheduleSpec) record.Problems {
	_, problems := s.BindParams(schedule.Params)
	if schedule.Where != "" {
		_, wrong := s.Where(schedule.Where)
		problems = append(problems, wrong...)
	}
	return problems
}

// BrokenSchedules warns about stored schedules that use the latest revision and are not compatible with p. Schedules with the same
// problem share a warning. The callback before() returns the latest stored revision and its number. It returns nil if there is no
// stored revision, or if that revision equals p.
func (p *Playbook) BrokenSchedules(schedules []record.Schedule, before func() (*Spec, int64)) record.Problems {
	type cause struct {
		problem string
		fitted  bool // true if the schedule fits the previous revision
	}
	broken := map[cause][]string{}
	var fitted *Spec
	var revision int64
	for i := range schedules {
		spec := &schedules[i].Spec
		problems := p.Spec.Misfits(spec)
		if len(problems) == 0 {
			continue
		}
		if len(broken) == 0 {
			fitted, revision = before()
		}
		texts := make([]string, len(problems))
		for i := range problems {
			texts[i] = problems[i].Message
		}
		why := cause{strings.Join(texts, "; "), fitted != nil && len(fitted.Misfits(spec)) == 0}
		broken[why] = append(broken[why], schedules[i].Name)
	}
	var warnings record.Problems
	for why, names := range broken {
		subject, remedy, them := "schedule "+names[0]+" starts", "; correct the schedule and apply it", "it"
		if len(names) > 1 {
			subject, remedy, them = fmt.Sprintf("%d schedules (%s) start", len(names), strings.Join(names, ", ")), "; correct the schedules and apply them", "them"
		}
		if why.fitted {
			remedy += fmt.Sprintf(", or write revision: %d into %s to go on with the revision before", revision, them)
		}
		warnings = append(warnings, record.Problem{Code: codeBrokenSchedules, Message: subject + " nothing with this revision of playbook " + p.Name + ": " + why.problem + remedy})
	}
	slices.SortFunc(warnings, func(a, b record.Problem) int { return strings.Compare(a.Message, b.Message) })
	return warnings
}
