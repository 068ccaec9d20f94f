package playbook

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Misfits are what is wrong with a stored schedule where it starts the playbook.
func (s *Spec) Misfits(schedule *record.ScheduleSpec) record.Problems {
	_, problems := s.BindParams(schedule.Params)
	if schedule.Where != "" {
		_, wrong := s.Where(schedule.Where)
		problems = append(problems, wrong...)
	}
	return problems
}

// BrokenSchedules are the warnings that stored schedules, which start the latest revision, do not fit this one of the playbook: one for all that
// have the same problem. Before is the latest revision that is stored, and its number; nil where there is none that differs.
func (p *Playbook) BrokenSchedules(schedules []record.Schedule, before func() (*Spec, int64)) record.Problems {
	type cause struct {
		problem string
		fitted  bool // the revision before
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
		subject, cure, them := "schedule "+names[0]+" starts", "; correct the schedule and apply it", "it"
		if len(names) > 1 {
			subject, cure, them = fmt.Sprintf("%d schedules (%s) start", len(names), strings.Join(names, ", ")), "; correct the schedules and apply them", "them"
		}
		if why.fitted {
			cure += fmt.Sprintf(", or write revision: %d into %s to go on with the revision before", revision, them)
		}
		warnings = append(warnings, record.Problem{Code: codeBrokenSchedules, Message: subject + " nothing with this revision of playbook " + p.Name + ": " + why.problem + cure})
	}
	slices.SortFunc(warnings, func(a, b record.Problem) int { return strings.Compare(a.Message, b.Message) })
	return warnings
}
