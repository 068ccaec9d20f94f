package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// A printed plan shows at most this many batches per stage, nodes per list, and roles per batch.
const (
	maxPlanRows  = 50
	maxPlanNodes = 20
	maxPlanRoles = 3
)

// Plan shows a plan in at most width columns: the verdict and its reasons, the changes, the order, what clients notice, and who is left
// out. A wide plan also shows what is folded, and the mechanism: expressions, arguments and limits.
func Plan(plan *record.Plan, width int, wide bool) []string {
	s := plan.Summary
	sections := [][]string{{s.Headline}, messages("", s.Reasons), messages("warning: ", s.Warnings), foldedLines(s.Folded, wide),
		changesSinceRequest(plan.Changes), append(plannedChanges(plan), s.NotChecked...), requestLines(plan, wide), planMaintenanceLines(plan.Maintenance, wide)}
	for i := range plan.Stages {
		sections = append(sections, planStageLines(plan, &plan.Stages[i], width, wide))
	}
	for _, stage := range cmp.Or(plan.Campaign, &record.PlanCampaign{}).Stages {
		sections = append(sections, campaignStageLines(&stage, width, wide))
	}
	var lines []string
	for _, line := range paragraphs(append(sections, append(clientLines(plan), s.LeftOut...))...) {
		lines = append(lines, layout.Wrap(line, width, layout.Unbounded)...)
	}
	return lines
}

// foldedLines returns what the reasons and warnings explain. Only a wide plan shows it.
func foldedLines(folded []record.Explanation, wide bool) []string {
	if !wide || len(folded) == 0 {
		return nil
	}
	lines := []string{"Explained by the above:"}
	for _, line := range messages("", folded) {
		lines = append(lines, "  "+line)
	}
	return lines
}

// clientLines says what clients will notice. It returns nothing if no step of a user's playbook is known to affect them.
func clientLines(plan *record.Plan) (lines []string) {
	affects := func(st record.PlanStage) bool {
		return slices.ContainsFunc(st.Steps, func(s record.PlanStep) bool { return s.Effect.TakesOut() || s.Action == record.ActionHandOver })
	}
	if !record.IsBuiltin(plan.Playbook.Name) && !slices.ContainsFunc(plan.Stages, affects) {
		return nil
	}
	label := "Clients: "
	for _, sentence := range plan.Clients {
		lines, label = append(lines, label+sentence), strings.Repeat(" ", len(label))
	}
	return lines
}

// requestLines returns the lines that apply to all stages.
func requestLines(plan *record.Plan, wide bool) (lines []string) {
	add := func(label, value string) {
		if value != "" {
			lines = append(lines, label+": "+value)
		}
	}
	// Whoever plans a built-in playbook has just typed its params. An approver has not.
	if wide || plan.RunID != "" || !record.IsBuiltin(plan.Playbook.Name) {
		add("playbook", playbookLine(plan.Playbook))
		add("params", paramWords(plan.Params))
		add("where", plan.Where)
		add("only", text.List(plan.Only))
	}
	if plan.Windows != nil {
		add("windows", windowLine(plan.Windows))
	}
	if !wide {
		if r := plan.Rules; r != nil && r.Windows != nil && !r.Overridden {
			add("windows of the cluster", windowLine(r.Windows))
		}
		return lines
	}
	for _, stages := range plan.Together {
		add("together", "the run does not stop between the stages "+strings.Join(stages, ", "))
	}
	add("as of", layout.When(&plan.ObservedTS)+", assuming that nothing fails or changes")
	return append(lines, ruleLines(plan.Rules)...)
}

func playbookLine(p record.PlanPlaybook) string {
	line := fmt.Sprintf("%s revision %d", p.Name, p.Revision)
	if p.Revision == 0 {
		line = p.Name + " as a draft"
	}
	if p.Version != "" {
		line += " (" + p.Version + ")"
	}
	return line
}

// paramWords returns params as one would type them: name=value.
func paramWords(params record.Document) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(params)) {
		value, isText := params[name].(string)
		if !isText {
			value = layout.JSON(params[name])
		}
		words = append(words, name+"="+escape.Shell(value))
	}
	return strings.Join(words, " ")
}

// changesSinceRequest lists what has changed in the cluster since an existing run was requested. The argument may be nil.
func changesSinceRequest(changes *record.Changes) (lines []string) {
	if changes == nil {
		return nil
	}
	if changes.Total == 0 && changes.NodesCompared {
		return []string{"changed since the request: nothing"}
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

func planMaintenanceLines(m *record.PlanMaintenance, wide bool) []string {
	if m == nil {
		return nil
	}
	lines := []string{"maintenance: on while the run works, off whenever it stops working"}
	add := func(name, nodes string, s *record.PlanSwitch) {
		if s.Pick > 0 {
			nodes = text.Plural(s.Pick, "node")
		}
		for i := range s.Steps {
			lines = append(lines, fmt.Sprintf("  %s on %s: step %s", name, nodes, planStepLine(&record.PlanStage{}, &s.Steps[i], wide)))
		}
	}
	add("enter", "each node", &m.Enter)
	add("exit", "each node that entered", &m.Exit)
	return lines
}

func approvalLine(a *record.PlanApproval) string {
	line := "approval: before the stage starts"
	if a.Confirmation {
		line = "confirmation: before the stage starts"
	}
	if a.Timeout != "" {
		line += ", within " + a.Timeout + " (else " + a.OnTimeout + ")"
	}
	return line + optional(": ", a.Message)
}
