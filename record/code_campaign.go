package record

// Errors and causes of campaigns.
//
// In a campaign's run, the field `node` contains the name of a cluster.
const (
	CodeChildFailed  = "child_failed"  // The cluster's run did not end `DONE`. Data: run, state, error.
	CodeChildRefused = "child_refused" // The cluster's run could not be started or retried. Data: playbook, error.
	// After the cluster passed a stage, one of its nodes stopped being `HEALTHY`. Data: stage, timeout, node, nodes (the number of
	// nodes), status, status_reason.
	CodeClusterWorse = "cluster_worse"
	// A stage of the campaign selects no cluster, or an expression reads a label that no cluster has. Data: stage, targets, label, meant (a
	// similar label).
	CodeNoClusters = "no_clusters"
	// Clusters have failed. Data: failed (the number of failed clusters), named (a sample of them), stage and max_failures (if a stage's
	// limit was exceeded).
	CodeClustersFailed = "clusters_failed"
	CodeClustersLeft   = "clusters_left" // The campaign reached its end with clusters that are not done. Data: clusters.
	CodeNoRight        = "no_right"      // The caller who started the campaign lacks the permission to start this run, or a caller lacks it in the clusters of a [shared machine](shared-machines.md#rights). Data: caller, cluster, playbook, and for the latter clusters, beside, permission and scheduled.
	// An option does not fit the kind of run. Some options are only for campaigns, and others are only for playbooks. Data: what (the
	// option), campaign (true for a campaign).
	CodeNotForCampaign = "not_for_campaign"

	// Another unfinished campaign will reach one of this run's clusters later. This is only a warning.
	// Data: campaign, run, stage (for the first cluster), named, clusters (the number of clusters).
	CodeOpenCampaign = "open_campaign"

	CauseUnselected   = "unselected"    // No stage of the campaign selects the cluster.
	CauseRelabelled   = "relabelled"    // A stage selected the cluster, but the cluster's labels changed before its turn. Data: stage.
	CauseNoneLeft     = "none_left"     // The `where` expression no longer matches any node of the cluster.
	CauseWithoutNodes = "without_nodes" // The cluster has no nodes, or only disabled ones.
	// The cluster's run could not begin before the schedule's `start_within` expired. Data: for (what the run was waiting for).
	CauseTooLate    = "too_late"
	CauseChildWaits = "child_waits" // The campaign ended while the cluster's run waited for a person. Data: run, needs (`pause` or `approval`).
)
