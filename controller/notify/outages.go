package notify

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// getsOutageEvents is false for a chat that also asks for findings. It hears of an outage as a finding, which can share a message with others.
func (h *hook) getsOutageEvents() bool {
	return slices.Contains(h.On, record.EventClusterWritesDown) && (h.Format != FormatSlack || !slices.Contains(h.On, record.EventClusterFinding))
}

func (h *hook) isForCluster(cluster string) bool {
	return cluster == record.AllClusters || record.MatchesCluster(h.Clusters, cluster)
}

// outageMessage builds the request for an outage's event in the hook's format.
func (h *hook) outageMessage(to *receiver, cluster string, e record.Event, installation, server string) (message, error) {
	e = text.ForOutageEvent(e)
	about := aboutCluster(server, cluster, e.Explanation)
	shard, _ := e.Data["shard"].(string)
	key := incidentKey("replicante/cluster/", cluster+"/writes/"+shard, cluster, shard)
	switch {
	case h.Format == FormatSlack:
		return about.forSlack(to)
	case h.Format != FormatPagerDuty:
		return signedEvent(to, installation, "cluster-"+digestOf(cluster, shard, e.Data["since"], e.Type), "clusters/"+cluster, cloudData{Event: e, Cluster: cluster})
	case e.Type == record.EventClusterWritesUp:
		return resolveIncident(to, key)
	}
	return about.forPagerDuty(to, key, pagerDutyPayload{Source: cluster, Severity: "critical", Timestamp: e.TS, Component: shard, Group: cluster, Class: string(e.Type)})
}
