package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// A printed plan shows at most this many batches per stage, nodes per list, and roles per batch.
const (
	maxPlanRows  = 50
	maxPlanNodes = 20
	maxPlanRoles = 3
)

// Plan shows a plan in at most width columns.
func Plan(plan *record.Plan, width int) string {
	var lines []string
	for _, line := range planLines(plan, width) {
		lines = append(lines, layout.Wrap(line, width, layout.Unbounded)...)
	}
	return layout.Lines(lines...)
}

// WithoutBuiltinConditions hides the expressions in the plan of a built-in playbook, which the user has not written.
// Conditional steps then run "when needed", and the checks of a guard appear by name.
func WithoutBuiltinConditions(plan record.Plan) *record.Plan {
	if !record.IsBuiltin(plan.Playbook.Name) {
		return &plan
	}
	plan.Stages = slices.Clone(plan.Stages)
	for i := range plan.Stages {
		steps := slices.Clone(plan.Stages[i].Steps)
		for j := range steps {
			if steps[j].When != "" {
				steps[j].When = "needed"
			}
		}
		plan.Stages[i].Steps = steps
		if guard := plan.Stages[i].Guard; guard != nil {
			byName := *guard
			byName.Checks = nil
			for _, check := range guard.Checks {
				byName.Checks = append(byName.Checks, record.PlanCheck{Check: cmp.Or(check.Name, check.Check)})
			}
			plan.Stages[i].Guard = &byName
		}
	}
	return &plan
}

// planLines returns the lines of a plan. It fits tables to width, and leaves other lines unwrapped.
func planLines(plan *record.Plan, width int) []string {
	version := ""
	if plan.Playbook.Version != "" {
		version = " (" + plan.Playbook.Version + ")"
	}
	revision := fmt.Sprintf("revision %d", plan.Playbook.Revision)
	if plan.Playbook.Revision == 0 {
		revision = "as a draft"
	}
	lines := []string{fmt.Sprintf("%s %s%s on %s", plan.Playbook.Name, revision, version, Place(plan.Cluster))}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	same := "nodes"
	if plan.Campaign != nil {
		same = "clusters"
	}
	add("as of %s, assuming that nothing fails and the %s stay as they are", layout.When(&plan.ObservedTS), same)
	lines = append(lines, runPlanLines(plan)...)
	if len(plan.Params) > 0 {
		add("params: %s", layout.JSON(plan.Params))
	}
	if plan.Where != "" {
		add("where: %s", plan.Where)
	}
	if len(plan.Only) > 0 {
		add("only: %s", text.List(plan.Only))
	}
	lines = append(lines, Problems(plan.Condition)...)
	if plan.Behind != "" {
		add("queue: the run would wait behind run %s", plan.Behind)
	}
	if plan.WouldWait != nil {
		lines = append(lines, Message("would wait now: ", plan.WouldWait.Explained())...)
	}
	lines = append(lines, OtherWork(plan.OtherWork, plan.WouldWait)...)
	for i := range plan.Objections {
		lines = append(lines, Message("objection: ", plan.Objections[i].Explained())...)
	}
	for _, h := range plan.Holds {
		lines = append(lines, Message("hold: ", text.ForOpenHold(h).Explanation)...)
	}
	if plan.Freeze != nil {
		lines = append(lines, Message("freeze: ", explainFreeze(plan))...)
	}
	if plan.Windows != nil {
		add("windows: %s", windowLine(plan.Windows))
	}
	lines = append(lines, ruleLines(plan.Rules)...)
	if plan.Approval != nil {
		add("%s", approvalLine(plan.Approval, "the run begins"))
	}
	for _, stages := range plan.Together {
		add("together: the run does not stop between the stages %s", strings.Join(stages, ", "))
	}
	for _, warning := range plan.Warnings {
		if shown := warning.Code == record.CauseSplit && plan.WouldWait.IsSplit() && plan.WouldWait.Data["shard"] == warning.Data["shard"]; !shown {
			lines = append(lines, Message("warning: ", warning.Explained())...)
		}
	}
	lines = append(lines, planMaintenanceLines(plan.Maintenance)...)
	for i := range plan.Stages {
		lines = append(append(lines, ""), planStageLines(&plan.Stages[i], width)...)
	}
	if plan.Campaign != nil {
		lines = append(lines, campaignPlanLines(plan.Campaign, width)...)
	}
	lines = append(lines, planNodeLines(plan)...)
	if len(plan.Clients) > 0 && record.IsBuiltin(plan.Playbook.Name) { // little is known about other playbooks' steps
		lines = append(lines, "", "Clients will notice this:")
		for _, sentence := range plan.Clients {
			add("  %s", layout.OneLine(sentence))
		}
	}
	if forecast := PlanForecast(plan); len(forecast) > 0 {
		lines = append(append(lines, ""), forecast...)
	}
	if plan.Error != nil && !plan.Refused() {
		add("")
		lines = append(lines, Message("error: ", plan.Error.Explained())...)
	}
	return lines
}

// explainFreeze says how plan.Freeze affects the planned run.
func explainFreeze(plan *record.Plan) *record.Explanation {
	freeze := plan.Freeze
	e := &record.Explanation{Headline: freeze.Name + " blocks new runs"}
	if plan.RunID != "" {
		e.Headline = freeze.Name + " blocks new batches"
	}
	if freeze.Until != nil {
		e.Headline += " until " + layout.When(freeze.Until)
	}
	if freeze.Reason != "" {
		e.Cause = []string{"Reason: " + freeze.Reason}
	}
	return e
}

// runPlanLines returns the extra lines that a plan shows for an existing run.
func runPlanLines(plan *record.Plan) []string {
	if plan.RunID == "" {
		return nil
	}
	if len(plan.Stages) == 0 && (plan.Campaign == nil || len(plan.Campaign.Stages) == 0) {
		return []string{"run " + plan.RunID + " has no further stage"}
	}
	lines, changes := []string{"what run " + plan.RunID + " will still do"}, plan.Changes
	if changes == nil {
		return lines
	}
	if changes.Total == 0 && changes.NodesCompared {
		return append(lines, "changed since the request: nothing")
	}
	shown := changes.Items[:min(len(changes.Items), maxPlanNodes)]
	for i := range shown {
		lines = append(lines, "changed since the request: "+shown[i].Message)
	}
	if more := changes.Total - len(shown); more > 0 {
		lines = append(lines, fmt.Sprintf("  … and %d more", more))
	}
	return lines
}

// planNodeLines lists the nodes that are in no batch of the plan.
func planNodeLines(plan *record.Plan) []string {
	var lines []string
	add := func(heading string, count int, line func(i int) string) {
		if count > 0 {
			lines = append(lines, "", fmt.Sprintf(heading, text.Plural(count, "node")))
		}
		for i := range min(count, maxPlanNodes) {
			lines = append(lines, "  "+line(i))
		}
		if count > maxPlanNodes {
			lines = append(lines, fmt.Sprintf("  … and %d more (use -o json to see all)", count-maxPlanNodes))
		}
	}
	add("%s cannot be evaluated now (the run waits for such a node, and fails it if the problem persists):", len(plan.Undecided), func(i int) string {
		u := &plan.Undecided[i]
		return fmt.Sprintf("%s (stage %s): %s", u.Node, u.Stage, errorLine(u.Error))
	})
	add("disabled, so left out: %s", len(plan.Disabled), func(i int) string {
		node := &plan.Disabled[i]
		return node.NodeID + optional(" by ", node.DisabledBy) + optional(": ", node.Reason)
	})
	if len(plan.NoProbe) > 0 {
		lines = append(lines, "", fmt.Sprintf("no probe checks the health of %s: %s", text.Plural(len(plan.NoProbe), "node"), text.List(plan.NoProbe)))
	}
	if c := plan.Conclusion; c != nil && slices.ContainsFunc(c.LeftOut, byTargets) {
		return slices.Concat(lines, []string{""}, Message("", &record.Explanation{Headline: c.Message, Cause: c.Notes}))
	}
	if len(plan.LeftOut) > 0 {
		lines = append(lines, "", fmt.Sprintf("left out: %s (%s)", text.Plural(len(plan.LeftOut), "node"), text.List(plan.LeftOut)))
	}
	if len(plan.Untouched) > 0 {
		why := "not selected by any stage"
		if slices.ContainsFunc(plan.Stages, func(st record.PlanStage) bool { return st.Pick != nil }) {
			why = "not selected or picked by any stage"
		}
		lines = append(lines, "", fmt.Sprintf("%s: %s (%s)", why, text.Plural(len(plan.Untouched), "node"), text.List(plan.Untouched)))
	}
	return lines
}

// byTargets reports whether the playbook leaves the nodes out, rather than an operator.
func byTargets(o record.Omission) bool {
	return o.Code != record.CauseDisabled && o.Code != record.CauseSubset
}

// windowLine describes the time windows in which batches may start, and says whether a window is open now.
func windowLine(w *record.PlanWindows) string {
	windows := make([]string, len(w.Windows))
	for i, one := range w.Windows {
		windows[i] = fmt.Sprintf("%s for %s (%s)", one.Cron, one.For, one.TimeZone)
	}
	line := "batches open only at " + strings.Join(windows, ", ")
	switch {
	case w.ClosesTS != nil:
		line += "; a window is open now, until " + layout.When(w.ClosesTS)
	case w.OpensTS != nil:
		line += "; the next window opens at " + layout.When(w.OpensTS)
	}
	return line
}

// ruleLines lists the cluster's rules for a playbook plan. The argument may be nil.
func ruleLines(rules *record.PlanRules) []string {
	if rules == nil {
		return nil
	}
	lines := []string{"rules of the cluster, which also apply in stages with a health check:"}
	if rules.Overridden {
		lines[0] = "rules of the cluster, which are overridden:"
	}
	if rules.Windows != nil {
		lines = append(lines, "  windows: "+windowLine(rules.Windows))
	}
	if rules.MaxUnavailable > 0 {
		lines = append(lines, "  unavailable: at most "+text.Plural(rules.MaxUnavailable, "node"))
	}
	if rules.Guard != nil {
		lines = append(lines, guardLines(rules.Guard)...)
	}
	return lines
}

func planMaintenanceLines(m *record.PlanMaintenance) []string {
	if m == nil {
		return nil
	}
	lines := []string{"", "maintenance: on while the run works, off whenever it stops working"}
	add := func(name, nodes string, s *record.PlanSwitch) {
		if s.Pick > 0 {
			nodes = text.Plural(s.Pick, "node")
		}
		for i := range s.Steps {
			lines = append(lines, fmt.Sprintf("  %s on %s: step %s", name, nodes, planStepLine(&record.PlanStage{}, &s.Steps[i])))
		}
	}
	add("enter", "each node", &m.Enter)
	add("exit", "each node that entered", &m.Exit)
	return lines
}

func approvalLine(a *record.PlanApproval, before string) string {
	line := "approval: before " + before
	if a.Confirmation {
		line = "confirmation: before " + before
	}
	if a.Timeout != "" {
		line += ", within " + a.Timeout + " (else " + a.OnTimeout + ")"
	}
	return line + optional(": ", a.Message)
}
