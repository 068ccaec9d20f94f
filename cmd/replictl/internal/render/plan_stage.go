package render

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// planStageLines shows the batches of a stage. The steps of a built-in playbook count as mechanism, because the user has not written them.
func planStageLines(plan *record.Plan, st *record.PlanStage, width int, wide bool) []string {
	lines := []string{stageHeading(st)}
	if st.Approval != nil {
		lines = append(lines, "  "+approvalLine(st.Approval))
	}
	switch {
	case wide:
		lines = append(lines, stageMechanism(st)...)
	case !record.IsBuiltin(plan.Playbook.Name):
		lines = append(lines, stageOutline(st)...)
	case st.Health == nil: // the stage only prepares or confirms, and all nodes stay in service
		return nil
	case len(st.Batches) > 0:
		lines = nil
	}
	return append(lines, planBatchLines(plan, st, width)...)
}

// stageOutline names the steps of a stage, and says what the table of batches cannot show.
func stageOutline(st *record.PlanStage) (lines []string) {
	for i := range st.Steps {
		lines = append(lines, "  step "+planStepLine(st, &st.Steps[i], false))
	}
	if h := st.Health; h != nil && h.Error != nil && len(h.Checks) > 0 {
		lines = append(lines, Message("  health check, not true now: ", h.Error.Explained())...)
	}
	if slices.Contains(st.AtRunTime, "order_by") || slices.Contains(st.AtRunTime, "groups") {
		lines = append(lines, "  the order is known only at run time")
	}
	if st.AtOnce > 1 && len(st.Groups) > 1 {
		lines = append(lines, fmt.Sprintf("  %d groups at a time", st.AtOnce))
	}
	if st.Pick != nil {
		lines = append(lines, "  pick: "+pickLine(st))
	}
	return lines
}

func stageHeading(st *record.PlanStage) string {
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
	return fmt.Sprintf("stage %s: %s", st.Name, size)
}

// stageMechanism lists the steps of a stage with all its conditions and limits.
func stageMechanism(st *record.PlanStage) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf("  "+format, args...)) }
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
		add("step %s", planStepLine(st, &st.Steps[i], true))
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
		add("rollback step %s", planStepLine(&record.PlanStage{}, &st.Rollback[i], true))
	}
	return lines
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
func planBatchLines(plan *record.Plan, st *record.PlanStage, width int) []string {
	if len(st.Batches) == 0 {
		return nil
	}
	if slices.ContainsFunc(st.Batches, func(b record.PlanBatch) bool { return len(b.Nodes) > 0 && len(b.Nodes[0].AlsoStops) > 0 }) {
		return append(machineBatchLines(plan, st, width), moreBatches(st)...)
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
		nodes = append(nodes, batchNames(plan, st, b))
	}
	left := width - runewidth.StringWidth(strings.Split(layout.Rows(table), "\n")[0]) + len("NODES")
	for i, names := range nodes {
		table[i+1][len(table[i+1])-1] = fitting(names, left)
	}
	return append(strings.Split(strings.TrimSuffix(layout.Rows(table), "\n"), "\n"), moreBatches(st)...)
}

func moreBatches(st *record.PlanStage) []string {
	switch more := len(st.Batches) - maxPlanRows; {
	case more == 1:
		return []string{"  … and 1 more batch (use -o json to see all)"}
	case more > 1:
		return []string{fmt.Sprintf("  … and %d more batches (use -o json to see all)", more)}
	}
	return nil
}

// machineBatchLines returns the table of a stage that also stops the neighbours of its nodes.
func machineBatchLines(plan *record.Plan, st *record.PlanStage, width int) (lines []string) {
	table, moves := [][]string{{"  BATCH", "MACHINE", "NODE", "ALSO STOPS"}}, false
	for i := range st.Batches[:min(len(st.Batches), maxPlanRows)] {
		b := &st.Batches[i]
		var also []string
		for _, other := range b.Nodes[0].AlsoStops {
			also, moves = append(also, text.PlanNeighbour(other)), moves || other.HandsOver()
		}
		table = append(table, []string{fmt.Sprintf("  %d", i+1), cmp.Or(b.Nodes[0].Machine, "-"), fitting(batchNames(plan, st, b), width/3), cmp.Or(fitting(also, width/2), "-")})
	}
	lines = strings.Split(strings.TrimSuffix(layout.Rows(table), "\n"), "\n")
	if moves && len(st.Batches) > 1 {
		lines = append(lines, "  "+text.NeighboursMayMoveAgain)
	}
	return lines
}

// batchNames names the nodes of a batch, and says what happens to a primary's role.
func batchNames(plan *record.Plan, st *record.PlanStage, b *record.PlanBatch) []string {
	stops := slices.ContainsFunc(st.Steps, func(step record.PlanStep) bool { return step.Effect.TakesOut() })
	names := make([]string, len(b.Nodes))
	for i := range b.Nodes {
		n := &b.Nodes[i]
		names[i] = n.Node
		switch {
		case st.HandsOver(n) && stops:
			names[i] += " (hands over first)"
		case st.HandsOver(n):
			names[i] += " (hands over)"
		case st.Revives(n) && plan.WouldWait.Cause() == record.CauseFailover:
			names[i] += " (is down)"
		case st.Revives(n):
			names[i] += " (is down; the run starts it)"
		case st.StopsPrimary(n):
			names[i] += " (stops without a hand-over)"
		}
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

// planStepLine describes a step in one line.
func planStepLine(st *record.PlanStage, step *record.PlanStep, wide bool) string {
	line := step.Name
	switch action := path.Base(step.Action); {
	case wide:
		line = stepMechanism(st, step)
	case step.Action == "":
		line += cmp.Or(optional(": sleeps for ", step.Sleep), ": waits")
	case action != step.Name:
		line += ": " + action
	}
	if step.Always {
		line += "; always runs, even after a failure"
	}
	skipped := 0
	for _, batch := range st.Batches {
		for _, n := range batch.Nodes {
			if slices.ContainsFunc(n.Steps, func(s record.PlanNodeStep) bool { return s.Step == step.Name && s.Skipped }) {
				skipped++
			}
		}
	}
	if skipped > 0 {
		line += "; now skipped on " + text.Plural(skipped, "node")
	} else if !wide && slices.Contains(step.AtRunTime, "when") {
		line += "; may be skipped"
	}
	return line
}

// stepMechanism describes a step with its conditions. It shows the arguments for the first node that runs the step.
func stepMechanism(st *record.PlanStage, step *record.PlanStep) string {
	line := step.Name + ": " + cmp.Or(step.Action, optional("sleeps for ", step.Sleep), "waits for "+step.WaitFor)
	var args record.Document
	first, of, differ := "", "", false
	for i := range st.Batches {
		for j := range st.Batches[i].Nodes {
			n := &st.Batches[i].Nodes[j]
			for _, s := range n.Steps {
				switch {
				case s.Step != step.Name, s.Skipped:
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
	line += optional("; its agent may be silent for ", step.LostAfter)
	if len(step.AtRunTime) > 0 {
		line += "; known at run time: " + strings.Join(step.AtRunTime, ", ")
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
