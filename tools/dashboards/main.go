// Command dashboards writes the Grafana dashboards of deploy/grafana into a directory: `make generated`.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/table"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
	"github.com/grafana/grafana-foundation-sdk/go/units"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: dashboards DIRECTORY")
		os.Exit(2)
	}
	for name, builder := range map[string]*dashboard.DashboardBuilder{"control-plane": controlPlane(), "runs": runs()} {
		if err := write(filepath.Join(os.Args[1], name+".json"), builder); err != nil {
			fmt.Fprintln(os.Stderr, "dashboards:", err)
			os.Exit(1)
		}
	}
}

func write(path string, builder *dashboard.DashboardBuilder) error {
	built, err := builder.Build()
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(built, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

// query is a PromQL expression with the legend format for its series.
type query struct{ expr, legend string }

var source = common.DataSourceRef{Type: cog.ToPtr("prometheus"), Uid: cog.ToPtr("${source}")}

func newDashboard(title, uid, description string) *dashboard.DashboardBuilder {
	return dashboard.NewDashboardBuilder(title).Uid(uid).Description(description).Tags([]string{"replicante"}).
		Refresh("30s").Time("now-6h", "now").Timezone(common.TimeZoneBrowser).Tooltip(dashboard.DashboardCursorSyncCrosshair).
		WithVariable(dashboard.NewDatasourceVariableBuilder("source").Label("Prometheus").Type("prometheus"))
}

func targets[P interface {
	WithTarget(cog.Builder[variants.Dataquery]) P
}](panel P, queries []query) P {
	for i, q := range queries {
		panel = panel.WithTarget(prometheus.NewDataqueryBuilder().Expr(q.expr).LegendFormat(q.legend).RefId(string(rune('A' + i))).Datasource(source))
	}
	return panel
}

// lines returns a line chart that takes a third of the dashboard's width.
func lines(title, description, unit string, queries ...query) *timeseries.PanelBuilder {
	return targets(timeseries.NewPanelBuilder().Title(title).Description(description).Unit(unit).Min(0).Datasource(source).
		Span(8).Height(8).LineWidth(1).FillOpacity(5).ShowPoints(common.VisibilityModeNever), queries)
}

// areas returns a stacked area chart.
func areas(title, description, unit string, queries ...query) *timeseries.PanelBuilder {
	return lines(title, description, unit, queries...).FillOpacity(40).
		Stacking(common.NewStackingConfigBuilder().Mode(common.StackingModeNormal))
}

// number returns a small panel that shows the latest value. The value turns red when it reaches bad, unless bad is 0.
func number(title, description, unit string, bad float64, q query) *stat.PanelBuilder {
	steps := []dashboard.Threshold{{Color: "text"}}
	if bad > 0 {
		steps = append(steps, dashboard.Threshold{Value: &bad, Color: "red"})
	}
	return targets(stat.NewPanelBuilder().Title(title).Description(description).Unit(unit).Datasource(source).Span(4).Height(4).
		GraphMode(common.BigValueGraphModeNone).ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"lastNotNull"})).
		Thresholds(dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).Steps(steps)), []query{q})
}

// problems selects the errors and warnings that no other finding explains. Close it with "}", after any further matchers.
const problems = `replicante_cluster_unexplained_findings{cluster=~"$cluster",severity!="note"`

// ranks lists the ranks of harm, the worst first.
var ranks = []struct{ name, title, meaning string }{
	{"writes", "Writes", "Writes are down or split."},
	{"redundancy", "Redundancy", "A copy or the failover is lost."},
	{"restart", "Next restart", "The next restart would wait, be refused, or do harm."},
	{"visibility", "Visibility", "The control plane cannot see something."},
}

// withFindings adds the number of findings of each rank, and a table of them. Without a leader the numbers are unknown, not 0.
func withFindings(board *dashboard.DashboardBuilder) *dashboard.DashboardBuilder {
	board.WithRow(dashboard.NewRowBuilder("Findings of $cluster"))
	var rows []string
	for i, rank := range ranks {
		selector := fmt.Sprintf(`%s,rank=%q}`, problems, rank.name)
		count := prometheus.NewDataqueryBuilder().Expr(`sum(` + selector + `) or 0 * max(replicante_leading == 1)`).Instant().RefId("A").Datasource(source)
		board.WithPanel(number(rank.title, rank.meaning, units.NoUnit, 1, query{}).Targets([]cog.Builder[variants.Dataquery]{count}).NoValue("unknown").Span(6))
		rows = append(rows, fmt.Sprintf(`%d * group by (cluster, code, rank, severity) (%s)`, i+1, selector)) // the value only orders the rows
	}
	return board.WithPanel(table.NewPanelBuilder().Title("What is wrong now").Datasource(source).Span(24).Height(8).NoValue("No findings are reported").
		Description("The worst rank comes first. replictl doctor -c CLUSTER shows the nodes, the cause and the next step.").
		WithTarget(prometheus.NewDataqueryBuilder().Expr("sort(" + strings.Join(rows, " or ") + ")").Instant().Format(prometheus.PromQueryFormatTable).RefId("A").Datasource(source)).
		WithTransformation(dashboard.DataTransformerConfig{Id: "organize", Options: map[string]any{"excludeByName": map[string]bool{"Time": true, "Value": true}}}))
}

func controlPlane() *dashboard.DashboardBuilder {
	return newDashboard("Replicante: control plane", "replicante-control-plane", "The replicore processes, who leads, and what they work with.").
		WithRow(dashboard.NewRowBuilder("Leadership")).
		WithPanel(number("Leader", "The replicore process that leads. None: no run continues.", units.NoUnit, 0,
			query{`replicante_leading == 1`, "{{instance}}"}).TextMode(common.BigValueTextModeName).NoValue("none")).
		WithPanel(number("Term", "It grows with every change of leadership.", units.NoUnit, 0, query{`max(replicante_term)`, ""})).
		WithPanel(number("Changes of leadership", "In the last hour.", units.NoUnit, 3, query{`round(sum(increase(replicante_takeovers_total[1h])))`, ""}).Decimals(0)).
		WithPanel(number("Store does not answer", "Replicore processes that the primary store does not answer.", units.NoUnit, 1, query{`sum(replicante_store_unavailable)`, ""})).
		WithPanel(number("Next certificate expires", "Of all that replicore processes use or trust.", units.Seconds, 0, query{`min(replicante_cert_expiry_seconds)`, ""})).
		WithPanel(number("Delayed inputs", "Inputs and calls that wait. They have to get fewer again.", units.Short, 5000,
			query{`sum(replicante_mailbox_inputs) + sum(replicante_dispatcher_queue)`, ""})).
		WithRow(dashboard.NewRowBuilder("Work of the leader")).
		WithPanel(lines("Commits", "Decisions that were stored, or were not.", units.OpsPerSecond, query{`sum by (result) (rate(replicante_commits_total[$__rate_interval]))`, "{{result}}"})).
		WithPanel(lines("Time of a commit", "The store's: each decision waits for it.", units.Seconds,
			query{`histogram_quantile(0.5, sum by (le) (rate(replicante_commit_seconds_bucket[$__rate_interval])))`, "median"},
			query{`histogram_quantile(0.99, sum by (le) (rate(replicante_commit_seconds_bucket[$__rate_interval])))`, "99 %"})).
		WithPanel(lines("Actions sent to agents", "", units.OpsPerSecond, query{`sum by (result) (rate(replicante_dispatches_total[$__rate_interval]))`, "{{result}}"})).
		WithPanel(lines("In flight", "Actions that are followed, and open requests for facts.", units.Short, query{`sum by (kind) (replicante_effects_in_flight)`, "{{kind}}"})).
		WithPanel(lines("Queues", "They are short unless the leader is overloaded.", units.Short,
			query{`sum(replicante_mailbox_inputs)`, "inputs of runs"}, query{`sum(replicante_dispatcher_queue)`, "calls to agents"})).
		WithPanel(lines("Time of a takeover", "From the election until all open runs continued.", units.Seconds,
			query{`histogram_quantile(0.99, sum by (le) (rate(replicante_takeover_seconds_bucket[$__range])))`, "99 %"})).
		WithRow(dashboard.NewRowBuilder("Replicore processes and what they need")).
		WithPanel(lines("Failed calls of the store", "", units.OpsPerSecond, query{`sum by (instance, kind) (rate(replicante_store_errors_total[$__rate_interval]))`, "{{instance}} {{kind}}"})).
		WithPanel(lines("Failed calls of etcd", "", units.OpsPerSecond, query{`sum by (instance, code) (rate(replicante_etcd_errors_total[$__rate_interval]))`, "{{instance}} {{code}}"})).
		WithPanel(lines("Memory", "Resident.", units.BytesIEC, query{`process_resident_memory_bytes and on (instance) replicante_leading`, "{{instance}}"})).
		WithPanel(lines("Processor", "Cores in use.", units.Short, query{`rate(process_cpu_seconds_total[$__rate_interval]) and on (instance) replicante_leading`, "{{instance}}"})).
		WithPanel(lines("Certificates", "How long they are still valid. A line that only falls is not renewed.", units.Seconds,
			query{`min by (instance, certificate) (replicante_cert_expiry_seconds)`, "{{instance}} {{certificate}}"})).
		WithPanel(lines("Lost leaderships", "In the last hour, by reason.", units.Short, query{`round(sum by (reason) (increase(replicante_leaderships_lost_total[1h])))`, "{{reason}}"}))
}

func runs() *dashboard.DashboardBuilder {
	return withFindings(newDashboard("Replicante: runs", "replicante-runs", "The findings and nodes of the clusters, and the runs of playbooks.")).
		WithVariable(dashboard.NewQueryVariableBuilder("cluster").Label("Cluster").Datasource(source).Refresh(dashboard.VariableRefreshOnTimeRangeChanged).
			Query(dashboard.StringOrMap{String: cog.ToPtr("label_values(replicante_nodes, cluster)")}).IncludeAll(true).Multi(true).AllValue(".*").
			Current(dashboard.VariableOption{Selected: cog.ToPtr(true), Text: dashboard.StringOrArrayOfString{String: cog.ToPtr("All")},
				Value: dashboard.StringOrArrayOfString{String: cog.ToPtr("$__all")}})).
		WithRow(dashboard.NewRowBuilder("Runs of all clusters")).
		WithPanel(number("Running", "", units.NoUnit, 0, query{`sum(replicante_runs{state="RUNNING"})`, ""})).
		WithPanel(number("Paused", "An operator has to resume or cancel them.", units.NoUnit, 1, query{`sum(replicante_runs{state="PAUSED"})`, ""})).
		WithPanel(number("Wait for an approval", "Of the whole run. Stages that wait for one: below.", units.NoUnit, 1, query{`sum(replicante_runs{state="PENDING_APPROVE"})`, ""})).
		WithPanel(number("Failed today", "In 24 hours.", units.NoUnit, 1, query{`round(sum(increase(replicante_runs_ended_total{state="FAILED"}[24h])))`, ""}).Decimals(0)).
		WithPanel(number("Failed rollbacks today", "In 24 hours.", units.NoUnit, 1, query{`round(sum(increase(replicante_rollbacks_total{state="FAILED"}[24h])))`, ""}).Decimals(0)).
		WithPanel(number("Unsettled actions", "They may still be running although their ends are not known.", units.NoUnit, 1, query{`sum(replicante_unsettled_actions)`, ""})).
		WithPanel(areas("Open runs", "By state.", units.Short, query{`sum by (state) (replicante_runs)`, "{{state}}"})).
		WithPanel(lines("Longest wait", "By what runs wait for.", units.Seconds, query{`max by (for) (replicante_oldest_wait_seconds)`, "{{for}}"})).
		WithPanel(areas("Ended runs", "In each hour.", units.Short, query{`round(sum by (state) (increase(replicante_runs_ended_total[1h])))`, "{{state}}"})).
		WithPanel(areas("Schedules", "What became of due times, in each hour.", units.Short,
			query{`round(sum by (state, reason) (increase(replicante_schedule_results_total[1h])))`, "{{state}} {{reason}}"})).
		WithRow(dashboard.NewRowBuilder("Nodes of $cluster")).
		WithPanel(areas("Status", "As their agents report.", units.Short, query{`sum by (status) (replicante_nodes{cluster=~"$cluster"})`, "{{status}}"})).
		WithPanel(lines("Out of service", "Locked by a run, or not healthy.", units.Short, query{`sum by (cluster) (replicante_nodes_out_of_service{cluster=~"$cluster"})`, "{{cluster}}"})).
		WithPanel(lines("Not registered", "Known nodes whose agents are not there.", units.Short,
			query{`sum by (cluster) (replicante_nodes{cluster=~"$cluster"}) - sum by (cluster) (replicante_nodes_present{cluster=~"$cluster"})`, "{{cluster}}"}))
}
