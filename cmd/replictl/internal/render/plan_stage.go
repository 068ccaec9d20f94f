package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

func planStageLines(st *record.PlanStage, width int) []string {
	size := text.Plural(st.Total, "node")
	if slices.Contains(st.AtRunTime, "targets") {
		size = "its nodes are known at run time"
	}
	if st.Pass == record.PassCleanup {
		size += " (always runs, even after a failure)"
	}
	if st.PassNumber > 0 && st.Pass != record.PassMain && st.Pass != record.PassCleanup {
		size += fmt.Sprintf("; %s %d", st.Pass, st.PassNumber)
	}
	lines := []string{fmt.Sprintf("stage %s: %s", st.Name, size)}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf("  "+format, args...)) }
	if st.Approval != nil {
		add("%s", approvalLine(st.Approval, "the stage starts"))
	}
	for _, what := range st.AtRunTime {
		if what == "targets" {
			continue
		}
		add("%s: known at run time", what)
	}
	if len(st.Groups) > 0 {
		names := slices.Clone(st.Groups)
		if i := slices.Index(names, ""); i >= 0 {
			names[i] = "-" // the group of nodes that have no value for groups.by
		}
		add("groups: %s, %d at a time", text.List(names), st.AtOnce)
	}
	if st.Pick != nil {
		add("pick: %s", pickLine(st))
	}
	if st.Guard != nil {
		lines = append(lines, guardLines(st.Guard)...)
	}
	if st.MaxUnavailable > 0 {
		add("unavailable: a batch opens only if it leaves at most %s of the cluster unavailable", text.Plural(st.MaxUnavailable, "node"))
	}
	if st.DefaultLimit > 0 {
		of := ""
		if len(st.Groups) > 0 {
			of = " of its group"
		}
		add("down: a batch opens only if it leaves at most %s%s down", text.Plural(st.DefaultLimit, "node"), of)
	}
	if st.KeepsCopies {
		add("copies: a batch opens only if each shard keeps enough healthy copies")
	}
	for i := range st.Steps {
		add("step %s", planStepLine(st, &st.Steps[i]))
	}
	if st.Health != nil {
		lines = append(lines, gateLines(st.Health)...)
	}
	if st.BatchPause != "" {
		add("pause between batches: %s", st.BatchPause)
	}
	if st.Total > 0 {
		add("failures: at most %d, then %s", st.MaxFailures, st.OnFailure)
	}
	for i := range st.Rollback {
		add("rollback step %s", planStepLine(&record.PlanStage{}, &st.Rollback[i]))
	}
	if st.Stops {
		add("%s cannot be evaluated now; if that persists, the run stops here (%s)", text.Plural(st.Undecided, "node"), st.OnFailure)
	}
	if st.Error != nil {
		lines = append(lines, Message("  error: ", st.Error.Explained())...)
	}
	return append(lines, planBatchLines(st, width)...)
}

func pickLine(st *record.PlanStage) string {
	pick := st.Pick
	line := text.Plural(pick.Count, "node") + ", the first in order"
	if pick.AtLeast < pick.Count {
		line += fmt.Sprintf(", and at least %d", pick.AtLeast)
	}
	if st.MaxFailures > 0 || st.OnFailure == "continue" {
		line += "; if a node fails, the next takes its place"
	}
	if st.AtOnce > 1 {
		line += "; the last nodes come from whichever group is faster"
	}
	return line
}

// planBatchLines returns a table of the batches of a stage.
func planBatchLines(st *record.PlanStage, width int) []string {
	if len(st.Batches) == 0 {
		return nil
	}
	table := [][]string{{"  BATCH", "SIZE", "ROLE", "NODES"}}
	if len(st.Groups) > 0 {
		table = [][]string{{"  BATCH", "GROUP", "SIZE", "ROLE", "NODES"}}
	}
	var nodes [][]string
	for i := range st.Batches[:min(len(st.Batches), maxPlanRows)] {
		b := &st.Batches[i]
		row := []string{fmt.Sprintf("  %d", i+1)}
		if len(st.Groups) > 0 {
			row = append(row, b.Group)
		}
		table = append(table, append(row, fmt.Sprint(len(b.Nodes)), rolesOf(b), ""))
		nodes = append(nodes, batchNames(b))
	}
	left := width - runewidth.StringWidth(strings.Split(layout.Rows(table), "\n")[0]) + len("NODES")
	for i, names := range nodes {
		table[i+1][len(table[i+1])-1] = fitting(names, left)
	}
	lines := strings.Split(strings.TrimSuffix(layout.Rows(table), "\n"), "\n")
	if more := len(st.Batches) - maxPlanRows; more > 0 {
		batches := fmt.Sprintf("%d more batches", more)
		if more == 1 {
			batches = "1 more batch"
		}
		lines = append(lines, fmt.Sprintf("  … and %s (use -o json to see all)", batches))
	}
	return lines
}

func batchNames(b *record.PlanBatch) []string {
	names := make([]string, len(b.Nodes))
	for i := range b.Nodes {
		names[i] = b.Nodes[i].Node
	}
	return names
}

// rolesOf lists the current roles of the nodes in a batch.
func rolesOf(b *record.PlanBatch) string {
	var roles []string
	for i := range b.Nodes {
		if role := b.Nodes[i].Role; role != "" && !slices.Contains(roles, role) {
			roles = append(roles, role)
		}
	}
	if len(roles) == 0 {
		return "-"
	}
	slices.Sort(roles)
	if len(roles) > maxPlanRoles {
		return strings.Join(roles[:maxPlanRoles], ", ") + ", …"
	}
	return strings.Join(roles, ", ")
}

// fitting joins as many names as fit in the given width. It always includes at least one name.
func fitting(names []string, width int) string {
	text := ""
	for i, name := range names {
		next := name
		if i > 0 {
			next = text + ", " + name
		}
		more := ""
		if i < len(names)-1 {
			more = fmt.Sprintf(" and %d more", len(names)-i-1)
		}
		if i > 0 && runewidth.StringWidth(next+more) > width {
			return text + fmt.Sprintf(" and %d more", len(names)-i)
		}
		text = next
	}
	return text
}

// planStepLine describes a step. It shows the arguments for the first node that runs the step.
func planStepLine(st *record.PlanStage, step *record.PlanStep) string {
	line := step.Name + ": " + cmp.Or(step.Action, optional("sleeps for ", step.Sleep), "waits for "+step.WaitFor)
	var args record.Document
	first, of, skipped, differ := "", "", 0, false
	for i := range st.Batches {
		for j := range st.Batches[i].Nodes {
			n := &st.Batches[i].Nodes[j]
			for _, s := range n.Steps {
				switch {
				case s.Step != step.Name:
				case s.Skipped:
					skipped++
				case of == "":
					args, first, of = s.Args, layout.JSON(s.Args), n.Node
				default:
					differ = differ || layout.JSON(s.Args) != first
				}
			}
		}
	}
	if len(args) > 0 {
		line += " " + first
		if differ {
			line += " for " + of + " (arguments differ by node)"
		}
	}
	line += optional(", when ", step.When)
	if step.WaitFor != "" && step.Action != "" {
		line += ", then waits for " + step.WaitFor
	}
	if step.Guessed {
		line += "; effect: " + string(step.Effect) + ", guessed from its name (set `effect` in the agent's config file)"
	} else if step.Effect != "" && string(step.Effect) != step.WaitFor {
		line += "; effect: " + string(step.Effect)
	}
	if step.Always {
		line += "; always runs, even after a failure"
	}
	line += optional("; its agent may be silent for ", step.LostAfter)
	if len(step.AtRunTime) > 0 {
		line += "; known at run time: " + strings.Join(step.AtRunTime, ", ")
	}
	if skipped > 0 {
		line += fmt.Sprintf("; now skipped on %s", text.Plural(skipped, "node"))
	}
	return line
}

// guardLines describes a guard, and says whether it is true now.
func guardLines(g *record.PlanGuard) []string {
	line := "  guard before each batch: " + checksLine(g.Checks) + " within " + g.Timeout + " (else " + g.OnTimeout + ")"
	switch {
	case g.Holds == nil:
		return []string{line + "; known at run time"}
	case *g.Holds:
		return []string{line + "; it is true now"}
	}
	return append([]string{line}, Message("    not true now, so the run would wait: ", g.Error.Explained())...)
}

func checksLine(list []record.PlanCheck) string {
	checks := make([]string, len(list))
	for i, c := range list {
		checks[i] = c.Check
		if c.Name != "" {
			checks[i] = c.Name + ": " + c.Check
		}
	}
	return strings.Join(checks, "; ")
}

func gateLines(health *record.PlanHealth) []string {
	line := "the nodes are HEALTHY"
	if len(health.Checks) > 0 {
		line = checksLine(health.Checks)
	}
	line = "  gate after each batch: " + line + " within " + health.Timeout
	if health.Settle != "" || len(health.LaterSettles) > 0 {
		line += ", and stable for " + strings.Join(append([]string{cmp.Or(health.Settle, "0s")}, health.LaterSettles...), ", then ")
	}
	switch {
	case health.Holds == nil:
		return []string{line}
	case *health.Holds:
		return []string{line + "; it is true now"}
	}
	return append([]string{line}, Message("    not true now: ", health.Error.Explained())...)
}
