package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// maxPlanRows, maxPlanNodes and maxPlanRoles are how many batches of a stage, how many nodes that cannot be decided about, and how many roles
// of a batch a table shows.
const (
	maxPlanRows  = 50
	maxPlanNodes = 20
	maxPlanRoles = 3
)

func (t *tool) plan() *cobra.Command {
	var flags startFlags
	cmd := &cobra.Command{Use: "plan PLAYBOOK [--cluster C]", Short: "Show what a run would do, without starting it", Args: needs("PLAYBOOK"),
		Long: `Show what a run of a playbook on a cluster would do: its stages, its batches of nodes in order, the arguments, and the
waits between them. The plan assumes that nothing fails and that the nodes stay as they are. Nothing is started or stored.

PLAYBOOK may be a campaign. It is for all clusters, unless --cluster gives a pattern or --node names some. The cluster of
a context or of RCTL_CLUSTER does not narrow it.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.showPlan(cmd.Context(), args[0], flags) }}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `cluster` to plan for")
	f.StringArrayVarP(&flags.params, "param", "p", nil, "a param as `name=value`, lists and maps as YAML or JSON; repeatable")
	f.StringVar(&flags.where, "where", "", "plan only for the nodes for which this `expression` is true, such as 'node.attributes.zone == \"a\"'")
	f.StringArrayVar(&flags.nodes, "node", nil, "plan only for this `node`; repeatable")
	f.Int64Var(&flags.revision, "revision", 0, "the revision of the playbook; 0 is the latest")
	f.StringVarP(&flags.file, "file", "f", "", "plan the playbook as this `file` has it, without applying it; - for the standard input")
	return t.completing(cmd, playbookNames)
}

func (t *tool) showPlan(ctx context.Context, name string, flags startFlags) error {
	var draft client.File
	var cluster string
	var err error
	if flags.file != "" {
		draft, cluster, err = t.readDraft(ctx, name, flags)
	} else {
		cluster, err = t.clusterFor(ctx, name)
	}
	if err != nil {
		return err
	}
	if flags.revision < 0 {
		return usagef("--revision cannot be negative")
	}
	params, err := readParams(flags.params)
	if err != nil {
		return err
	}
	c, err := t.client()
	if err != nil {
		return err
	}
	start := record.RunRequest{Playbook: name, Revision: flags.revision, Cluster: cluster, Params: params, Where: flags.where, Nodes: flags.nodes}
	var plan record.Plan
	if flags.file != "" {
		plan, err = c.PlanDraft(ctx, draft, start)
	} else {
		plan, err = c.Plan(ctx, start)
	}
	if err != nil {
		return err
	}
	return t.writePlan(plan)
}

func (t *tool) writePlan(plan record.Plan) error {
	return t.one(plan, func(w io.Writer) {
		width := plainWidth
		if t.draws {
			if columns, _ := t.size(); columns > 0 {
				width = columns
			}
		}
		for _, line := range planLines(&plan, width) {
			for _, part := range wrap(line, width, 0) {
				_, _ = fmt.Fprintln(w, part)
			}
		}
	})
}

// planLines are a plan as lines, of which those of tables take at most width columns.
func planLines(plan *record.Plan, width int) []string {
	version := ""
	if plan.Playbook.Version != "" {
		version = " (" + plan.Playbook.Version + ")"
	}
	revision := fmt.Sprintf("revision %d", plan.Playbook.Revision)
	if plan.Playbook.Revision == 0 {
		revision = "as a draft"
	}
	lines := []string{fmt.Sprintf("%s %s%s on %s", plan.Playbook.Name, revision, version, placeText(plan.Cluster))}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	same := "nodes"
	if plan.Campaign != nil {
		same = "clusters"
	}
	add("as of %s, where nothing fails and the %s stay as they are", when(&plan.ObservedTS), same)
	lines = append(lines, runPlanLines(plan)...)
	if len(plan.Params) > 0 {
		add("params: %s", asJSON(plan.Params))
	}
	if plan.Where != "" {
		add("where: %s", plan.Where)
	}
	if len(plan.Only) > 0 {
		add("only: %s", list(plan.Only))
	}
	if plan.Behind != "" {
		add("queue: it would wait for run %s, which is in the way now", plan.Behind)
	}
	if plan.WouldWait != nil {
		add("would wait now: %s", plan.WouldWait.Message)
	}
	if f := plan.Freeze; f != nil {
		line := "freeze: the start would be refused now: " + f.Name
		if plan.RunID != "" {
			line = "freeze: no batch opens now: " + f.Name
		}
		if f.Until != nil {
			line += " holds until " + when(f.Until)
		}
		if f.Reason != "" {
			line += ": " + f.Reason
		}
		add("%s", line)
	}
	if plan.Windows != nil {
		add("windows: %s", windowLine(plan.Windows))
	}
	lines = append(lines, ruleLines(plan.Rules)...)
	if plan.Approval != nil {
		add("approval: before the run begins%s", approvalLine(plan.Approval))
	}
	for _, stages := range plan.Together {
		add("together: nothing stops between the stages %s", strings.Join(stages, ", "))
	}
	for i := range plan.Warnings {
		add("warning: %s", errorLine(&plan.Warnings[i]))
	}
	lines = append(lines, planMaintenanceLines(plan.Maintenance)...)
	for i := range plan.Stages {
		lines = append(append(lines, ""), planStageLines(&plan.Stages[i], width)...)
	}
	if plan.Campaign != nil {
		lines = append(lines, campaignPlanLines(plan.Campaign, width)...)
	}
	lines = append(lines, planNodeLines(plan)...)
	if plan.Error != nil {
		add("")
		add("error: %s", errorLine(plan.Error))
	}
	return lines
}

// planNodeLines are the nodes of a plan that no batch has.
func planNodeLines(plan *record.Plan) []string {
	var lines []string
	if len(plan.Undecided) > 0 {
		lines = append(lines, "", fmt.Sprintf("cannot be decided about now: %s; the run would wait for them before they fail", number(len(plan.Undecided), "node", "s")))
		for i, u := range plan.Undecided {
			if i == maxPlanNodes {
				lines = append(lines, fmt.Sprintf("  … and %d more; -o json has all", len(plan.Undecided)-i))
				break
			}
			lines = append(lines, fmt.Sprintf("  %s (stage %s): %s", u.Node, u.Stage, errorLine(u.Error)))
		}
	}
	if len(plan.Disabled) > 0 {
		lines = append(lines, "", fmt.Sprintf("disabled, so left out: %s", number(len(plan.Disabled), "node", "s")))
		for i := range plan.Disabled {
			if i == maxPlanNodes {
				lines = append(lines, fmt.Sprintf("  … and %d more; -o json has all", len(plan.Disabled)-i))
				break
			}
			lines = append(lines, disabledLine(&plan.Disabled[i]))
		}
	}
	if len(plan.NoProbe) > 0 {
		lines = append(lines, "", fmt.Sprintf("without a probe, so nothing says whether they are healthy: %s: %s", number(len(plan.NoProbe), "node", "s"), list(plan.NoProbe)))
	}
	if len(plan.LeftOut) > 0 {
		lines = append(lines, "", fmt.Sprintf("left out: %s: %s", number(len(plan.LeftOut), "node", "s"), list(plan.LeftOut)))
	}
	if len(plan.Untouched) > 0 {
		why := "no stage is for"
		if slices.ContainsFunc(plan.Stages, func(st record.PlanStage) bool { return st.Pick != nil }) {
			why = "no stage is for them, or it picks others"
		}
		lines = append(lines, "", fmt.Sprintf("%s: %s: %s", why, number(len(plan.Untouched), "node", "s"), list(plan.Untouched)))
	}
	return lines
}

func planStageLines(st *record.PlanStage, width int) []string {
	size := number(st.Total, "node", "s")
	if slices.Contains(st.AtRunTime, "targets") {
		size = "its nodes are known at run time"
	}
	if st.Pass == record.PassCleanup {
		size += "; always, after whatever happened before"
	}
	if st.PassNumber > 0 && st.Pass != record.PassMain && st.Pass != record.PassCleanup {
		size += fmt.Sprintf("; %s %d", st.Pass, st.PassNumber)
	}
	lines := []string{fmt.Sprintf("stage %s: %s", st.Name, size)}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf("  "+format, args...)) }
	if st.Approval != nil {
		add("approval: before the stage starts%s", approvalLine(st.Approval))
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
			names[i] = "-" // nodes that have no such value
		}
		add("groups: %s, %d at a time", list(names), st.AtOnce)
	}
	if st.Pick != nil {
		add("pick: %s", pickLine(st))
	}
	if st.Guard != nil {
		add("guard before each batch: %s", guardLine(st.Guard))
	}
	if st.MaxUnavailable > 0 {
		add("unavailable: a batch opens only where it leaves at most %s of the cluster out", number(st.MaxUnavailable, "node", "s"))
	}
	if st.DefaultLimit > 0 {
		of := ""
		if len(st.Groups) > 0 {
			of = " of its group"
		}
		add("down: a batch opens only where it leaves at most %s%s down", number(st.DefaultLimit, "node", "s"), of)
	}
	if st.KeepsCopies {
		add("copies: a batch leaves each shard the healthy copies that it needs")
	}
	for i := range st.Steps {
		add("step %s", planStepLine(st, &st.Steps[i]))
	}
	if st.Health != nil {
		add("gate after each batch: %s", gateLine(st.Health))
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
		add("%s cannot be decided about now: if that stays so, the run stops here (%s)", number(st.Undecided, "node", "s"), st.OnFailure)
	}
	if st.Error != nil {
		add("error: %s", errorLine(st.Error))
	}
	return append(lines, planBatchLines(st, width)...)
}

func pickLine(st *record.PlanStage) string {
	pick := st.Pick
	line := number(pick.Count, "node", "s") + ", the first in order"
	if pick.AtLeast < pick.Count {
		line += fmt.Sprintf(", and at least %d", pick.AtLeast)
	}
	if st.MaxFailures > 0 || st.OnFailure == "continue" {
		line += "; where one fails, the next takes its place"
	}
	if st.AtOnce > 1 {
		line += "; which group gives the last ones depends on which is faster"
	}
	return line
}

// windowLine is when batches may open, and whether they may now.
func windowLine(w *record.PlanWindows) string {
	windows := make([]string, len(w.Windows))
	for i, one := range w.Windows {
		windows[i] = fmt.Sprintf("%s for %s (%s)", one.Cron, one.For, one.TimeZone)
	}
	line := "batches open only at " + strings.Join(windows, ", ")
	switch {
	case w.ClosesTS != nil:
		line += "; one is open now, until " + when(w.ClosesTS)
	case w.OpensTS != nil:
		line += "; the next opens at " + when(w.OpensTS)
	}
	return line
}

// planBatchLines are a table of the batches of a stage.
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
		names := make([]string, len(b.Nodes))
		for j := range b.Nodes {
			names[j] = b.Nodes[j].Node
		}
		row := []string{fmt.Sprintf("  %d", i+1)}
		if len(st.Groups) > 0 {
			row = append(row, b.Group)
		}
		table = append(table, append(row, fmt.Sprint(len(b.Nodes)), rolesOf(b), ""))
		nodes = append(nodes, names)
	}
	left := width - runewidth.StringWidth(strings.Split(rows(table), "\n")[0]) + len("NODES")
	for i, names := range nodes {
		table[i+1][len(table[i+1])-1] = fitting(names, left)
	}
	lines := strings.Split(strings.TrimSuffix(rows(table), "\n"), "\n")
	if more := len(st.Batches) - maxPlanRows; more > 0 {
		lines = append(lines, fmt.Sprintf("  … and %s; -o json has all", number(more, "more batch", "es")))
	}
	return lines
}

// rolesOf are the roles that the nodes of a batch have now.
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

// fitting is names as text, as many of them as width columns hold; one at least.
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

// number is a number of things.
func number(n int, thing, plural string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %s%s", n, thing, plural)
}

// planStepLine is a step with its arguments: those of the first node that gets it.
func planStepLine(st *record.PlanStage, step *record.PlanStep) string {
	line := step.Name + ": " + cmp.Or(step.Action, "waits for "+step.WaitFor)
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
					args, first, of = s.Args, asJSON(s.Args), n.Node
				default:
					differ = differ || asJSON(s.Args) != first
				}
			}
		}
	}
	if len(args) > 0 {
		line += " " + first
		if differ {
			line += " for " + of + ", others for other nodes"
		}
	}
	if step.When != "" {
		line += ", when " + step.When
	}
	if step.WaitFor != "" && step.Action != "" {
		line += ", then waits for " + step.WaitFor
	}
	if step.Guessed {
		line += "; effect: " + string(step.Effect) + ", guessed from its name (declare effect in the agent's file)"
	} else if step.Effect != "" && string(step.Effect) != step.WaitFor {
		line += "; effect: " + string(step.Effect)
	}
	if step.Always {
		line += "; always, also after a failure"
	}
	if step.LostAfter != "" {
		line += "; its agent may be silent for " + step.LostAfter
	}
	if len(step.AtRunTime) > 0 {
		line += "; known at run time: " + strings.Join(step.AtRunTime, ", ")
	}
	if skipped > 0 {
		line += fmt.Sprintf("; now skipped on %s", number(skipped, "node", "s"))
	}
	return line
}

// guardLine is a guard, and whether it holds now.
func guardLine(g *record.PlanGuard) string {
	line := checksLine(g.Checks) + " within " + g.Timeout + " (else " + g.OnTimeout + ")"
	switch {
	case g.Holds == nil:
		return line + "; known at run time"
	case *g.Holds:
		return line + "; it holds now"
	}
	return line + "; it does not hold now, so the run would wait: " + errorLine(g.Error)
}

func checksLine(list []record.PlanCheck) string {
	checks := make([]string, len(list))
	for i, c := range list {
		if checks[i] = c.Check; c.Name != "" {
			checks[i] = c.Name + ": " + c.Check
		}
	}
	return strings.Join(checks, "; ")
}

func gateLine(health *record.PlanHealth) string {
	line := "the nodes are HEALTHY"
	if len(health.Checks) > 0 {
		line = checksLine(health.Checks)
	}
	line += " within " + health.Timeout
	if health.Settle != "" || len(health.LaterSettles) > 0 {
		line += ", and stay so for " + strings.Join(append([]string{cmp.Or(health.Settle, "0s")}, health.LaterSettles...), ", then ")
	}
	switch {
	case health.Holds == nil:
		return line
	case *health.Holds:
		return line + "; it holds now"
	}
	return line + "; it does not hold now: " + errorLine(health.Error)
}

// disabledLine is a disabled node, by whom and why.
func disabledLine(node *record.DisabledNode) string {
	line := "  " + node.NodeID
	if node.DisabledBy != "" {
		line += " by " + node.DisabledBy
	}
	if node.Reason != "" {
		line += ": " + node.Reason
	}
	return line
}

func approvalLine(a *record.PlanApproval) string {
	line := ""
	if a.Timeout != "" {
		line += ", within " + a.Timeout + " (else " + a.OnTimeout + ")"
	}
	if a.Message != "" {
		line += ": " + a.Message
	}
	return line
}

// asJSON is a value on one line.
func asJSON(value any) string {
	text, _ := json.Marshal(value) // of an answer, which was JSON
	return string(text)
}

func errorLine(e *record.Error) string {
	if e.Message != "" {
		return e.Message
	}
	return e.Code
}
