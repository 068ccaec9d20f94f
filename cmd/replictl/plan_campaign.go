package main

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// campaignPlanLines are the stages of a campaign with their clusters, and the clusters that it leaves out.
func campaignPlanLines(plan *record.PlanCampaign, width int) (lines []string) {
	for i := range plan.Stages {
		lines = append(append(lines, ""), campaignStageLines(&plan.Stages[i], width)...)
	}
	for _, out := range []struct {
		why   string
		names []string
	}{{"no stage is for", plan.Unselected}, {"without nodes, so skipped", plan.WithoutNodes}} {
		if len(out.names) > 0 {
			lines = append(lines, "", fmt.Sprintf("%s: %s: %s", out.why, number(len(out.names), "cluster", "s"), strings.Join(out.names, ", ")))
		}
	}
	return lines
}

func campaignStageLines(st *record.PlanCampaignStage, width int) []string {
	lines := []string{fmt.Sprintf("stage %s: %s", st.Name, number(len(st.Clusters), "cluster", "s"))}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf("  "+format, args...)) }
	if st.Approval != nil {
		add("approval: before the stage starts%s", approvalLine(st.Approval))
	}
	add("run: %s revision %d", st.Playbook, st.Revision)
	add("at once: %s", strings.ReplaceAll(strings.Trim(fmt.Sprint(st.AtOnce), "[]"), " ", ", then "))
	add("failures: at most %d, then %s", st.MaxFailures, st.OnFailure)
	if st.WaitAfter != "" {
		add("wait after it: %s", st.WaitAfter)
	}
	if len(st.Clusters) == 0 {
		return lines
	}
	var cells [][]string
	for i, cluster := range st.Clusters {
		params, now := "-", "can begin"
		switch {
		case cluster.Error != nil:
			now = errorLine(cluster.Error)
		case cluster.Waiting != nil:
			now = cluster.Waiting.Message
		case i >= maxPlanRows: // beyond the first, only those that are held
			continue
		}
		if len(cluster.Params) > 0 {
			params = asJSON(cluster.Params)
		}
		cells = append(cells, []string{"  " + cluster.Cluster, params, now})
	}
	more := len(st.Clusters) - len(cells)
	shown := table{columns: "  CLUSTER\tPARAMS\tNOW", text: "NOW"}.fitted(cells, width)
	if lines = append(lines, strings.Split(strings.TrimSuffix(shown, "\n"), "\n")...); more > 0 {
		add("… and %s that can begin; -o json has all", number(more, "more cluster", "s"))
	}
	return lines
}

// ruleLines are the rules of the cluster in the plan of a playbook. Rules may be nil.
func ruleLines(rules *record.PlanRules) []string {
	if rules == nil {
		return nil
	}
	lines := []string{"rules of the cluster, which hold too in stages with a health check:"}
	if rules.Overridden {
		lines[0] = "rules of the cluster, which are overridden:"
	}
	if rules.Windows != nil {
		lines = append(lines, "  windows: "+windowLine(rules.Windows))
	}
	if rules.MaxUnavailable > 0 {
		lines = append(lines, "  unavailable: at most "+number(rules.MaxUnavailable, "node", "s"))
	}
	if rules.Guard != nil {
		lines = append(lines, "  guard before each batch: "+guardLine(rules.Guard))
	}
	return lines
}
