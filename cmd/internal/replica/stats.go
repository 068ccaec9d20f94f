package replica

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/record"
)

// stats returns the controller's statistics, or false if this replica is not the leader.
func (r *Replica) stats() (controller.Stats, bool) {
	if c, leads := r.controller(); leads {
		return c.Stats()
	}
	return controller.Stats{}, false
}

// statsCollector reads the controller's statistics at each scrape. Only the leader exports these metrics.
type statsCollector struct {
	stats func() (controller.Stats, bool)
}

var (
	runsDesc       = prometheus.NewDesc("replicante_runs", "Runs that have not ended. Leader only.", []string{"state"}, nil)
	campaignsDesc  = prometheus.NewDesc("replicante_campaigns", "Campaigns that have not ended. The run metrics count only their child runs. Leader only.", []string{"state"}, nil)
	childrenDesc   = prometheus.NewDesc("replicante_campaign_children_waiting", "Child runs that are paused or waiting for approval, in unfinished campaigns. Leader only.", nil, nil)
	oldestWaitDesc = prometheus.NewDesc("replicante_oldest_wait_seconds",
		"The longest current wait of a run, by reason for waiting. Leader only.", []string{"for"}, nil)
	writesDownDesc = prometheus.NewDesc("replicante_writes_down_seconds",
		"How long a shard of the cluster has taken no writes, while a run has an alarm for that shard; otherwise 0. Leader only.", []string{"cluster"}, nil)
	clusterWritesDownDesc = prometheus.NewDesc("replicante_cluster_writes_down_seconds",
		"How long a shard of the cluster has taken no writes, once that is a finding, with or without a run; otherwise 0. Leader only.", []string{"cluster"}, nil)
	findingsDesc = prometheus.NewDesc("replicante_cluster_findings", "All current findings of the cluster, as replictl doctor -o wide shows them. Leader only.",
		[]string{"cluster", "code", "severity"}, nil)
	unexplainedDesc = prometheus.NewDesc("replicante_cluster_unexplained_findings",
		"The findings that no other finding explains, as replictl doctor shows them. Each has the worst rank of those that it explains. Leader only.",
		[]string{"cluster", "code", "rank", "severity"}, nil)
	unsettledDesc = prometheus.NewDesc("replicante_unsettled_actions",
		"Actions whose result is unknown and that may still be running, including those of ended runs. Leader only.", nil, nil)
	nodesDesc = prometheus.NewDesc("replicante_nodes", "Known nodes; OTHER stands for every status that is not a standard one. Leader only.",
		[]string{"cluster", "status"}, nil)
	presentDesc = prometheus.NewDesc("replicante_nodes_present", "Known nodes that are registered in etcd. Leader only.",
		[]string{"cluster"}, nil)
	outOfServiceDesc = prometheus.NewDesc("replicante_nodes_out_of_service",
		"Known nodes that a run has locked, or that are not HEALTHY. Leader only.", []string{"cluster"}, nil)
	mailboxDesc = prometheus.NewDesc("replicante_mailbox_inputs", "Agent responses, node changes and commands that runs have yet to process. Leader only.",
		nil, nil)
	dispatcherDesc = prometheus.NewDesc("replicante_dispatcher_queue",
		"Calls to agents that are queued because too many are in flight. Leader only.",
		nil, nil)
	effectsDesc = prometheus.NewDesc("replicante_effects_in_flight", "In-flight actions and requests for node facts, by kind: action, facts. Leader only.",
		[]string{"kind"}, nil)
	notifyLagDesc = prometheus.NewDesc("replicante_notify_lag_seconds",
		"The longest time that a pending event has waited for delivery to the hook; 0 if none is pending. Leader only.", []string{"hook"}, nil)
	undeliveredDesc = prometheus.NewDesc("replicante_notify_undelivered", "Runs with events whose delivery has failed and is no longer retried. Leader only.", []string{"hook"}, nil)
)

var openStates = []record.RunState{record.RunPendingApprove, record.RunPending, record.RunRunning, record.RunPausing,
	record.RunPaused, record.RunCancelling, record.RunRollingBack}

var statuses = []record.Status{record.StatusHealthy, record.StatusUnhealthy, record.StatusUnavailable, record.StatusJoining,
	record.StatusLeaving, record.StatusNotInCluster, record.StatusUnknown, record.StatusUnreachable}

func (c statsCollector) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{runsDesc, oldestWaitDesc, unsettledDesc, nodesDesc, presentDesc, outOfServiceDesc, mailboxDesc, dispatcherDesc, effectsDesc,
		notifyLagDesc, undeliveredDesc, campaignsDesc, childrenDesc, writesDownDesc, clusterWritesDownDesc, findingsDesc, unexplainedDesc} {
		descs <- desc
	}
}

func (c statsCollector) Collect(out chan<- prometheus.Metric) {
	stats, leads := c.stats()
	if !leads {
		return
	}
	gauge := func(desc *prometheus.Desc, value int, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...)
	}
	for _, state := range openStates {
		gauge(runsDesc, stats.Runs[state], string(state))
		gauge(campaignsDesc, stats.Campaigns[state], string(state))
	}
	gauge(childrenDesc, stats.WaitingChildren)
	for reason, since := range stats.Waiting {
		out <- prometheus.MustNewConstMetric(oldestWaitDesc, prometheus.GaugeValue, max(0, time.Since(since).Seconds()), string(reason))
	}
	gauge(unsettledDesc, stats.Unsettled)
	for cluster, counted := range stats.Clusters {
		counts := counted.Status
		other := 0 // agents may report any status, so unknown ones share a label
		for _, n := range counts {
			other += n
		}
		for _, status := range statuses {
			gauge(nodesDesc, counts[status], cluster, string(status))
			other -= counts[status]
		}
		gauge(nodesDesc, other, cluster, "OTHER")
		down := 0
		if since, alarmed := stats.WritesDown[cluster]; alarmed {
			down = max(1, int(time.Since(since).Seconds()))
		}
		gauge(writesDownDesc, down, cluster)
		gauge(presentDesc, counted.Present, cluster)
		gauge(outOfServiceDesc, counted.OutOfService, cluster)
	}
	for _, condition := range stats.Conditions {
		collectCondition(condition, gauge)
	}
	gauge(mailboxDesc, stats.Runners.MailboxInputs)
	gauge(dispatcherDesc, stats.DispatcherQueue)
	gauge(effectsDesc, stats.Runners.Actions, "action")
	gauge(effectsDesc, stats.Runners.FactRequests, "facts")
	for hook, of := range stats.Hooks {
		out <- prometheus.MustNewConstMetric(notifyLagDesc, prometheus.GaugeValue, of.Lag.Seconds(), hook)
		gauge(undeliveredDesc, of.Undelivered, hook)
	}
}

// collectCondition counts findings by code, so that the number of series does not grow with the nodes or shards of a cluster.
func collectCondition(c *record.Condition, gauge func(*prometheus.Desc, int, ...string)) {
	counts, down := map[[2]string]int{}, 0
	for _, f := range c.Findings {
		counts[[2]string{string(f.Code), string(f.Severity)}]++
		if f.Code == record.FindingWritesDown {
			down = max(down, 1, int(time.Since(f.Since).Seconds()))
		}
	}
	for labels, count := range counts {
		gauge(findingsDesc, count, c.Cluster, labels[0], labels[1])
	}
	unexplained := map[[3]string]int{}
	for _, f := range record.Fold(c.Findings) {
		unexplained[[3]string{string(f.Code), string(f.Rank), string(f.Severity)}]++
	}
	for labels, count := range unexplained {
		gauge(unexplainedDesc, count, c.Cluster, labels[0], labels[1], labels[2])
	}
	gauge(clusterWritesDownDesc, down, c.Cluster)
}
