package replica

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/agent/tunnel"
)

// hubCollector reports the connections of agents. hub returns nil before the replica has started.
type hubCollector struct{ hub func() *tunnel.Hub }

var (
	connectionsDesc = prometheus.NewDesc("replicante_agent_connections", "Connections of agents to this replica.", nil, nil)
	roomDesc        = prometheus.NewDesc("replicante_agent_connections_max",
		"How many connections of agents this replica takes, by its limit of open files.", nil, nil)
	cutOffDesc = prometheus.NewDesc("replicante_cut_off",
		"1 while the leader does not reach this replica, which then sends agents without a port elsewhere.", nil, nil)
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
