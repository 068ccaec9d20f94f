package record

// Errors and causes of campaigns.
//
// In the run of a campaign, `node` is a cluster.
const (
	CodeChildFailed    = "child_failed"     // The cluster's run did not end `DONE`. Data: run, state, error.
	CodeChildRefused   = "child_refused"    // The cluster's run could not be started or retried. Data: playbook, error.
	CodeClusterWorse   = "cluster_worse"    // The cluster passed a stage, and a node did not stay `HEALTHY`. Data: stage, timeout, node, nodes (how many), status, status_reason.
	CodeNoClusters     = "no_clusters"      // A stage of a campaign is for no cluster. Data: stage, targets.
	CodeClustersFailed = "clusters_failed"  // Clusters have failed. Data: failed, named, stage and max_failures (if a stage allows fewer).
	CodeClustersLeft   = "clusters_left"    // The campaign reached its end with clusters that are not done. Data: clusters.
	CodeNoRight        = "no_right"         // Whoever started the campaign may not start this run. Data: caller, cluster, playbook.
	CodeNotForCampaign = "not_for_campaign" // The request does not fit a campaign, or fits only one. Data: what, campaign (whether it is one).

	// A warning: another open campaign will come to a cluster of the run. Data: campaign, run, stage (for the first cluster), named, clusters (how many).
	CodeOpenCampaign = "open_campaign"

	CauseUnselected   = "unselected"    // No stage of the campaign is for the cluster.
	CauseRelabelled   = "relabelled"    // A stage was for the cluster, but its labels changed before its turn. Data: stage.
	CauseNoneLeft     = "none_left"     // Its `where` no longer selects a node.
	CauseWithoutNodes = "without_nodes" // The cluster has no nodes, or only disabled ones.
	CauseTooLate      = "too_late"      // The cluster could not begin within the `start_within` of the schedule. Data: for.
	CauseChildWaits   = "child_waits"   // The campaign ended while the cluster's run waited for a person. Data: run, needs.
)
