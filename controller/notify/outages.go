package notify

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// OutageHooks returns the hooks that get the events of a cluster's outages. With record.AllClusters, it returns those of any cluster.
func (n *Notifier) OutageHooks(cluster string) (hooks []string) {
	for _, q := range n.queues {
		if h := q.hook; h.getsOutageEvents() && h.isForCluster(cluster) {
			hooks = append(hooks, h.Name)
		}
	}
	return hooks
}

// getsOutageEvents is false for a chat that also asks for findings. It hears of an outage as a finding, which can share a message with others.
func (h *hook) getsOutageEvents() bool {
	return slices.Contains(h.On, record.EventClusterWritesDown) && (h.Format != FormatSlack || !slices.Contains(h.On, record.EventClusterFinding))
}

func (h *hook) isForCluster(cluster string) bool {
	return cluster == record.AllClusters || record.MatchesCluster(h.Clusters, cluster)
}

// TellOutage makes one attempt to send the beginning or the end of an outage to a hook. It returns true if no retry is needed. If later
// events wait for this one, it also gives up after a rejection that might pass.
func (n *Notifier) TellOutage(ctx context.Context, name, cluster string, e record.Event, holdsUp bool) bool {
	return n.sendStandalone(ctx, name, standalone{"cluster", cluster, e.TS, holdsUp}, func(h *hook, to *receiver) (message, error) {
		return h.outageMessage(to, cluster, text.ForOutageEvent(e), n.term.Installation, n.config.URL)
	}).Done
}

// outageMessage builds the request for an outage's event in the hook's format.
func (h *hook) outageMessage(to *receiver, cluster string, e record.Event, installation, server string) (message, error) {
	about := aboutCluster(server, cluster, e.Explanation)
	shard, _ := e.Data["shard"].(string)
	key := incidentKey("replicante/cluster/", cluster+"/writes/"+shard, cluster, shard)
	switch {
	case h.Format == FormatSlack:
		return about.forSlack(to)
	case h.Format != FormatPagerDuty:
		return cloudClusterEvent(to, installation, "cluster-"+digestOf(cluster, shard, e.Data["since"], e.Type), cloudClusterData{Event: e, Cluster: cluster})
	case e.Type == record.EventClusterWritesUp:
		return post(to, "application/json", pagerDutyBody{RoutingKey: to.routingKey, Action: "resolve", DedupKey: key})
	}
	return about.forPagerDuty(to, key, pagerDutyPayload{Source: cluster, Severity: "critical", Timestamp: e.TS, Component: shard, Group: cluster, Class: string(e.Type)})
}
