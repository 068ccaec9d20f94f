package replica

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/record"
)

func TestCampaignsHaveGaugesOfTheirOwn(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(statsCollector{func() (controller.Stats, bool) {
		return controller.Stats{Campaigns: map[record.RunState]int{record.RunRunning: 2}, WaitingChildren: 3}, true
	}})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	sums := map[string]float64{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			sums[family.GetName()] += metric.GetGauge().GetValue()
		}
	}
	if got := fmt.Sprint(sums["replicante_runs"], sums["replicante_campaigns"], sums["replicante_campaign_children_waiting"]); got != "0 2 3" {
		t.Errorf("runs, campaigns and waiting children: %s", got)
	}
}
