package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func campaignStageLines(st *record.PlanCampaignStage, width int, wide bool) []string {
	lines := []string{fmt.Sprintf("stage %s: %s", st.Name, text.Plural(len(st.Clusters), "cluster"))}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf("  "+format, args...)) }
	if st.Approval != nil {
		add("%s", approvalLine(st.Approval))
	}
	add("run: %s revision %d", st.Playbook, st.Revision)
	add("at once: %s", strings.ReplaceAll(strings.Trim(fmt.Sprint(st.AtOnce), "[]"), " ", ", then "))
	if wide {
		add("failures: at most %d, then %s", st.MaxFailures, st.OnFailure)
	}
	if st.WaitAfter != "" {
		add("wait after the stage: %s", st.WaitAfter)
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
		case i >= maxPlanRows: // after the first rows, show only the clusters that cannot begin
			continue
		}
		if cluster.Selected > 0 {
			now += "; for " + strings.Join(cluster.Nodes, ", ")
		}
		if more := cluster.Selected - len(cluster.Nodes); more > 0 {
			now += fmt.Sprintf(" and %d more", more)
		}
		if len(cluster.Params) > 0 {
			params = layout.JSON(cluster.Params)
		}
		cells = append(cells, []string{"  " + cluster.Cluster, params, now})
	}
	more := len(st.Clusters) - len(cells)
	shown := layout.Table{Columns: "  CLUSTER\tPARAMS\tNOW", Text: "NOW"}.Fitted(cells, width)
	lines = append(lines, strings.Split(strings.TrimSuffix(shown, "\n"), "\n")...)
	if more > 0 {
		add("… and %s that can begin (use -o json to see all)", text.Plural(more, "more cluster"))
	}
	return lines
}
