package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) schedule() *cobra.Command {
	return group("schedule", "Show, suspend and delete schedules", t.scheduleList(), t.scheduleGet(), t.scheduleSuspend(true), t.scheduleSuspend(false),
		t.scheduleDelete())
}

func (t *tool) scheduleList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the schedules, with their next due times and last results", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.WarnedSchedules(cmd.Context())
			if err != nil {
				return err
			}
			if t.format == "table" {
				t.warn(warningsOf(items))
			}
			return t.list(items, table{columns: "SCHEDULE\tPLAYBOOK\tCLUSTER\tCRON\tTIME ZONE\tNEXT\tLAST\tRESULT", text: "RESULT", spare: []string{"LAST", "TIME ZONE"}}, len(items), func(i int) []string {
				s := items[i]
				return []string{s.Name, s.Spec.Playbook, selectedText(s.Spec.Cluster, s.Spec.Selector), cronText(&s.Spec), s.Spec.TimeZone, nextText(&s.Schedule), when(lastDue(&s.Schedule)), lastResult(&s.Schedule)}
			})
		}}
}

// warningsOf is what the revisions lack that schedules start, once for each.
func warningsOf(items []client.WarnedSchedule) []record.Error {
	var all []record.Error
	for i := range items {
		all = append(all, items[i].Warnings...)
	}
	slices.SortStableFunc(all, func(a, b record.Error) int { return strings.Compare(a.Message, b.Message) })
	return slices.CompactFunc(all, func(a, b record.Error) bool { return a.Message == b.Message })
}

// cronText is when a schedule starts something: its cron expression, or that it does so once.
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
	return when(s.NextTS)
}

// lastDue is the last due time that has come, decided or not.
func lastDue(s *record.Schedule) *time.Time {
	if s.Waiting != nil {
		return &s.Waiting.DueTS
	}
	return s.LastDueTS
}

func lastResult(s *record.Schedule) string {
	if s.Waiting != nil {
		return "WAITING: " + oneLine(s.Waiting.Message)
	}
	if len(s.Results) == 0 {
		return "-"
	}
	text := resultText(s.Results[0])
	if s.Results[0].RunID == "" && s.LastRunState != "" {
		text += "; the run before is " + string(s.LastRunState)
	}
	return text
}

// resultText is what became of a due time: the run, or why there is none.
func resultText(r record.ScheduleResult) string {
	text := string(r.State)
	if r.RunID != "" {
		text += " run " + r.RunID
	}
	if r.RunState != "" {
		text += ", which is " + string(r.RunState)
	}
	if r.Reason != nil {
		text += ": " + oneLine(r.Reason.Message)
	}
	return text
}

func (t *tool) scheduleGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get SCHEDULE", Short: "Show a schedule, its next due time and its last results", Args: needs("SCHEDULE"),
		Long: "Show a schedule, its next due time and its last results. The output of -o yaml can be applied again.",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			s, err := c.WarnedSchedule(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if t.format == "yaml" {
				return writeManifest(t.out, s.Manifest())
			}
			if t.format == "table" {
				t.warn(s.Warnings)
			}
			return t.one(s, func(w io.Writer) { _, _ = io.WriteString(w, rows(scheduleLines(&s.Schedule))) })
		}}
	return t.completing(cmd, scheduleNames)
}

func scheduleLines(s *record.Schedule) [][]string {
	playbook := s.Spec.Playbook
	if s.Spec.Revision != 0 {
		playbook += " revision " + strconv.FormatInt(s.Spec.Revision, 10)
	}
	params := "-"
	if len(s.Spec.Params) > 0 {
		params = jsonText(s.Spec.Params)
	}
	times := []string{"Cron:", s.Spec.Cron + " (" + s.Spec.TimeZone + ")"}
	if at := s.Spec.At; at != nil {
		times = []string{"Once, at:", when(at)}
		if now := time.Now(); at.After(now) {
			times[1] += " (" + atText(*at, now) + ")"
		}
	}
	lines := [][]string{{"Schedule:", s.Name + " revision " + strconv.FormatInt(s.Revision, 10)}, {"Playbook:", playbook}, {"Cluster:", selectedText(s.Spec.Cluster, s.Spec.Selector)},
		{"Params:", params}, {"Where:", dash(s.Spec.Where)}, times, {"Start within:", s.Spec.StartWithin},
		{"If running:", string(s.Spec.IfRunning)}, {"Next:", nextText(s)}}
	if s.Spec.Reason != "" {
		lines = append(lines, []string{"Reason:", oneLine(s.Spec.Reason)})
	}
	if s.AppliedBy != "" {
		applied := s.AppliedBy + " at " + when(&s.UpdateTS)
		if s.ResumedBy != "" {
			applied += ", resumed by " + s.ResumedBy
		}
		lines = append(lines, []string{"Applied by:", applied})
	}
	if s.Waiting != nil {
		lines = append(lines, []string{"Due " + when(&s.Waiting.DueTS) + ":", lastResult(s)})
	}
	for _, r := range s.Results {
		lines = append(lines, []string{"Due " + when(&r.DueTS) + ":", resultText(r)})
	}
	return lines
}

func (t *tool) scheduleSuspend(suspended bool) *cobra.Command {
	verb, short := "resume", "Resume a suspended schedule; missed runs are skipped"
	if suspended {
		verb, short = "suspend", "Suspend a schedule: it starts no run until it is resumed"
	}
	cmd := &cobra.Command{Use: verb + " SCHEDULE", Short: short, Args: needs("SCHEDULE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			s, err := c.Suspend(cmd.Context(), args[0], suspended)
			if err != nil {
				return err
			}
			state := "starts runs again, the next at " + when(s.NextTS)
			if s.Spec.Suspended {
				state = "is suspended"
			}
			return t.one(s, func(w io.Writer) { _, _ = fmt.Fprintf(w, "schedule %s %s\n", s.Name, state) })
		}}
	return t.completing(cmd, scheduleNames)
}

func (t *tool) scheduleDelete() *cobra.Command {
	return t.deleteCommand("schedule", "Delete a schedule; runs that it has started continue", scheduleNames, (*client.Client).DeleteSchedule)
}

// deleteCommand deletes a document by its name.
func (t *tool) deleteCommand(kind, short string, source names, remove func(*client.Client, context.Context, string) error) *cobra.Command {
	upper := strings.ToUpper(kind)
	cmd := &cobra.Command{Use: "delete " + upper, Short: short, Args: needs(upper),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			if err := remove(c, cmd.Context(), args[0]); err != nil {
				return err
			}
			return t.one(map[string]any{"kind": kind, "name": args[0], "deleted": true}, func(w io.Writer) {
				if kind == "cluster" {
					_, _ = fmt.Fprint(w, "the document of ")
				}
				_, _ = fmt.Fprintf(w, "%s %s is deleted\n", kind, args[0])
			})
		}}
	return t.completing(cmd, source)
}
