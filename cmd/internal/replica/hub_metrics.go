package replica

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/internal/agent/tunnel"
)

// hubCollector exports metrics about agent connections. Its hub() function returns nil until the replica has started.
type hubCollector struct{ hub func() *tunnel.Hub }

var (
	connectionsDesc = prometheus.NewDesc("replicante_agent_connections", "Open connections from agents to this replicore process.", nil, nil)
	roomDesc        = prometheus.NewDesc("replicante_agent_connections_max",
		"Maximum number of agent connections to this replicore process, derived from its open file limit.", nil, nil)
	cutOffDesc = prometheus.NewDesc("replicante_cut_off",
		"1 while the leader cannot reach this replicore process. Agents without a port are then sent to other replicore processes.", nil, nil)
)

func (c hubCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- connectionsDesc
	descs <- roomDesc
	descs <- cutOffDesc
}

func (c hubCollector) Collect(out chan<- prometheus.Metric) {
	hub := c.hub()
	if hub == nil {
		return
	}
	open, most := hub.Agents()
	cutOff := 0.0
	if hub.CutOff() {
		cutOff = 1
	}
	out <- prometheus.MustNewConstMetric(connectionsDesc, prometheus.GaugeValue, float64(open))
	out <- prometheus.MustNewConstMetric(roomDesc, prometheus.GaugeValue, float64(most))
	out <- prometheus.MustNewConstMetric(cutOffDesc, prometheus.GaugeValue, cutOff)
}
