package render

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Playbooks lists revisions of playbooks and campaigns.
func Playbooks(items []record.Playbook) layout.Listing {
	as := layout.Table{Columns: "PLAYBOOK\tREVISION\tVERSION\tAPPLIED\tSOURCE", Text: "SOURCE"}
	kinds := slices.ContainsFunc(items, func(p record.Playbook) bool { return record.IsCampaign(p.Spec) })
	if kinds {
		// KIND is the last column, because scripts select the other columns by position.
		as.Columns += "\tKIND"
	}
	return layout.List(as, items, func(p *record.Playbook) []string {
		row := []string{p.Name, strconv.FormatInt(p.Revision, 10), layout.Dash(p.Version), layout.When(&p.CreatedTS), layout.Dash(sourceText(p.Source))}
		if record.IsBuiltin(p.Name) {
			row[3], row[4] = "-", "built in"
		}
		if kinds {
			row = append(row, p.Manifest().Kind)
		}
		return row
	})
}

func sourceText(s *record.Source) string {
	if s == nil {
		return ""
	}
	return strings.TrimSpace(s.Repository + optional(" ", s.Path) + optional(" @", s.Commit))
}

// Schedules lists schedules, with their next due times and last results.
func Schedules(items []record.Schedule) layout.Listing {
	as := layout.Table{Columns: "SCHEDULE\tPLAYBOOK\tCLUSTER\tCRON\tTIME ZONE\tNEXT\tLAST\tRESULT", Text: "RESULT", Spare: []string{"LAST", "TIME ZONE"}}
	return layout.List(as, items, func(s *record.Schedule) []string {
		return []string{s.Name, s.Spec.Playbook, selectedText(s.Spec.Cluster, s.Spec.Selector), cronText(&s.Spec), s.Spec.TimeZone, nextText(s), layout.When(lastDue(s)), lastResult(s)}
	})
}

// Schedule shows a schedule, its next due time and its last results.
func Schedule(s *record.Schedule) string {
	playbook := s.Spec.Playbook
	if s.Spec.Revision != 0 {
		playbook += " revision " + strconv.FormatInt(s.Spec.Revision, 10)
	}
	params := "-"
	if len(s.Spec.Params) > 0 {
		params = layout.JSON(s.Spec.Params)
	}
	times := []string{"Cron:", s.Spec.Cron + " (" + s.Spec.TimeZone + ")"}
	if at := s.Spec.At; at != nil {
		times = []string{"Once, at:", layout.When(at)}
		if now := time.Now(); at.After(now) {
			times[1] += " (" + Ahead(*at, now) + ")"
		}
	}
	lines := [][]string{{"Schedule:", s.Name + " revision " + strconv.FormatInt(s.Revision, 10)}, {"Playbook:", playbook}, {"Cluster:", selectedText(s.Spec.Cluster, s.Spec.Selector)},
		{"Params:", params}, {"Where:", layout.Dash(s.Spec.Where)}, times, {"Start within:", s.Spec.StartWithin},
		{"If running:", string(s.Spec.IfRunning)}, {"Next:", nextText(s)}}
	if s.Spec.Reason != "" {
		lines = append(lines, []string{"Reason:", layout.OneLine(s.Spec.Reason)})
	}
	if s.AppliedBy != "" {
		applied := s.AppliedBy + " at " + layout.When(&s.UpdateTS) + optional(", resumed by ", s.ResumedBy)
		lines = append(lines, []string{"Applied by:", applied})
	}
	if s.Waiting != nil {
		lines = append(lines, []string{"Due " + layout.When(&s.Waiting.DueTS) + ":", lastResult(s)})
	}
	for _, r := range s.Results {
		lines = append(lines, []string{"Due " + layout.When(&r.DueTS) + ":", resultText(r)})
	}
	return layout.Rows(lines)
}

// cronText returns the cron expression of a schedule, or "once".
func cronText(spec *record.ScheduleSpec) string {
	if spec.At != nil {
		return "once"
	}
	return spec.Cron
}

func nextText(s *record.Schedule) string {
	if s.Spec.Suspended {
		return "suspended"
	}
	if s.Spec.At != nil && s.NextTS == nil && s.Waiting == nil {
		return "over"
	}
	return layout.When(s.NextTS)
}

// lastDue returns a schedule's most recent due time, even if the schedule is still waiting to start that run.
func lastDue(s *record.Schedule) *time.Time {
	if s.Waiting != nil {
		return &s.Waiting.DueTS
	}
	return s.LastDueTS
}

func lastResult(s *record.Schedule) string {
	if s.Waiting != nil {
		return "WAITING: " + layout.OneLine(s.Waiting.Message)
	}
	if len(s.Results) == 0 {
		return "-"
	}
	text := resultText(s.Results[0])
	if s.Results[0].RunID == "" && s.LastRunState != "" {
		text += "; the previous run is " + string(s.LastRunState)
	}
	return text
}

// resultText names the run that a schedule started at one due time, or says why no run started.
func resultText(r record.ScheduleResult) string {
	text := string(r.State) + optional(" run ", r.RunID) + optional(", which is ", string(r.RunState))
	if r.RunUndone {
		text += ", but has skipped a node that needed the work"
	}
	if r.Reason != nil {
		text += ": " + layout.OneLine(r.Reason.Explained().Summary())
	}
	return text
}

// Freezes lists freezes.
func Freezes(items []record.Freeze) layout.Listing {
	as := layout.Table{Columns: "FREEZE\tNOW\tCLUSTERS\tWHEN\tREASON", Text: "REASON"}
	return layout.List(as, items, func(f *record.Freeze) []string {
		return []string{f.Name, nowText(f.Now), selectedText(text.List(f.Spec.Clusters), f.Spec.Selector), periodText(&f.Spec), layout.Dash(layout.OneLine(f.Spec.Reason))}
	})
}

// Freeze shows a freeze.
func Freeze(f *record.Freeze) string {
	return layout.Rows([][]string{{"Freeze:", f.Name + " revision " + strconv.FormatInt(f.Revision, 10)}, {"Clusters:", selectedText(strings.Join(f.Spec.Clusters, ", "), f.Spec.Selector)},
		{"Now:", nowText(f.Now)}, {"When:", periodText(&f.Spec)}, {"Reason:", layout.Dash(layout.OneLine(f.Spec.Reason))}})
}

// nowText says whether a freeze is in effect now, and when that changes.
func nowText(now *record.FreezeNow) string {
	switch {
	case now.Holds && now.UntilTS != nil:
		return "frozen until " + layout.When(now.UntilTS)
	case now.Holds:
		return "frozen"
	case now.NextTS != nil:
		return "free until " + layout.When(now.NextTS)
	}
	return "over"
}

// periodText says when a freeze is in effect.
func periodText(spec *record.FreezeSpec) string {
	var parts []string
	for _, w := range spec.Windows {
		parts = append(parts, w.Cron+" ("+w.TimeZone+") for "+w.For)
	}
	if spec.From != nil {
		parts = append(parts, "from "+text.Time(*spec.From))
	}
	if spec.To != nil {
		parts = append(parts, "until "+text.Time(*spec.To))
	} else if len(spec.Windows) == 0 {
		parts = append(parts, "until it is deleted")
	}
	if len(spec.Windows) > 0 {
		return strings.Join(parts, ", ")
	}
	return strings.Join(parts, " ")
}
