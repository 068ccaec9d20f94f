package playbook

import (
	"time"

	"github.com/replicante-io/playbooks/internal/keys"
)

var clusterKeys = func() *keys.Mapping {
	m := document(kindCluster, "The labels of a cluster, and rules for every run in it.", "", "max_unavailable: 1", clusterMetadataKeys, clusterSpecKeys)
	m.Keys[2].About, m.Keys[3].About = "The id of the cluster, and its labels.", "Rules for every run in the cluster."
	return m
}()

var clusterMetadataKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "name", Type: keys.Text{Most: maxClusterID, Pattern: clusterID}, Required: "it is the id of the cluster, such as name: orders",
		About:   "The id of the cluster, as its agents report it.",
		Example: "metadata: {name: orders}"},
	{Name: "labels", Type: labelsValue,
		About:   "Labels of your choice. Campaigns, schedules, freezes and lists can select clusters by label. Role bindings cannot.",
		Example: `metadata: {name: orders, labels: {engine: redis, env: production, tier: "1"}}`},
}}

var clusterSpecKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "description", Type: textValue,
		About:   "A free-form description of the cluster.",
		Example: "description: orders of the web shop"},
	{Name: "windows", Type: windowsValue, Unset: "always open",
		About:   "The time windows in which batches may start. If the playbook has windows too, a batch starts only while a window of the cluster and a window of the playbook are both open.",
		Example: `windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]`},
	{Name: "max_unavailable", Type: sizeValue, Unset: "the limit of each stage",
		About: "How many nodes may be out of service at a time. If a stage has its own limit, the lower limit applies. For example, with `1` " +
			"here, a stage with `batch: 3` takes one node at a time.",
		Example: "max_unavailable: 1"},
	{Name: "guard", Type: keys.OneOf{exprValue, guardKeys},
		About:   "A condition that must be true before each batch, in addition to the stage's own guard.",
		Example: `guard: 'nodes.exists_one(n, n.role == "PRIMARY")'`},
	{Name: "nodes_may_hold", Type: keys.Bool{}, Default: false,
		About:   "Whether a node may request a hold on itself with `repliagent hold`.",
		Example: "nodes_may_hold: true"},
}}

var campaignKeys = document(kindCampaign, "Runs a playbook in many clusters.", "it says which playbook runs in which clusters",
	"stages: [{name: all, run: {playbook: upgrade}}]", metadataKeys, campaignSpecKeys)

var campaignSpecKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "description", Type: textValue,
		About:   "A free-form description of the campaign.",
		Example: "description: Upgrade Redis everywhere, staging first."},
	specKeys.Key("params"),
	{Name: "windows", Type: windowsValue, Unset: "always open",
		About: "The time windows in which the campaign may start a run in a cluster. Once started, that run follows only the windows of its " +
			"playbook and its cluster.",
		Example: `windows: [{cron: "0 9 * * 1-4", for: 6h, time_zone: Europe/Rome}]`},
	{Name: "approval", Type: approvalValue, Default: approvalNone,
		About: "Whether an approver must approve the campaign before it begins. The approval also covers each child run, if the approver has " +
			"the right to approve that run.",
		Example: "approval: required"},
	confirmationKey,
	{Name: "stages", Type: keys.List{Of: campaignStageKeys, Items: "stages", Most: maxStages}, Required: "a campaign needs at least one stage",
		About:   "The stages. A stage begins when the previous stage has ended in all its clusters.",
		Example: "stages: [{name: all, run: {playbook: upgrade}}]"},
}}

var campaignStageKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "name", Type: nameValue, Required: "a stage needs a name",
		About:   "The name: lower-case letters, digits and `_`.",
		Example: "name: staging"},
	{Name: "targets", Type: exprValue, Unset: "all clusters",
		About: "Selects the clusters of the stage. The expression is evaluated when the stage begins, and again before each cluster's run starts.\n\n" +
			"Once the campaign has started a run in a cluster, changing the cluster's labels can remove it from later stages, but cannot add it to any. " +
			"If two stages start the same playbook with the same params, a cluster goes through only one of these stages.",
		Example: `targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "staging"'`},
	{Name: "order_by", Type: exprValue, Unset: "by id",
		About: "Sorts the clusters, smallest value first. If a cluster's run cannot begin yet, the campaign takes other clusters meanwhile. " +
			"If a cluster's run could begin but would be blocked at its first batch, that cluster goes last. Labels sort as text, so `\"10\"` comes before `\"2\"`.",
		Example: "order_by: cluster.labels.tier"},
	{Name: "allow_empty", Type: keys.Bool{}, Default: false,
		About:   "Whether the campaign continues if the stage selects no cluster, or only clusters without nodes. By default the campaign fails.",
		Example: "allow_empty: true"},
	{Name: "at_once", Type: keys.OneOf{sizeValue, keys.List{Of: sizeValue, Items: "sizes", Most: maxBatch}}, Default: 1,
		About: "How many clusters the stage works on at a time: a count, a percentage of the stage's clusters, or a list of such values.\n\n" +
			"A list defines waves. With `[1, 5, 10]`, one cluster goes first. When it has ended, five clusters follow. " +
			"When all five have ended, the stage keeps ten clusters running, and starts another whenever one ends. " +
			"A cluster counts towards the early waves only if its run executed an action with an effect, such as a restart.",
		Example: `at_once: [1, 5, "10%"]`},
	{Name: "max_failures", Type: limitValue, Default: 0,
		About: "How many clusters may fail before `on_failure` applies.\n\n" +
			"A child run that is paused or waits for an approval also counts towards this limit, until an operator decides. Such a run can " +
			"prevent new child runs from starting, but does not trigger `on_failure`. " +
			"A finished cluster counts as failed if one of its nodes becomes unhealthy and does not recover, even after the stage has ended.",
		Example: "max_failures: 3"},
	{Name: "on_failure", Type: keys.Choice{string(FailureAbort), string(FailureContinue), string(FailurePause)}, Default: string(FailureAbort),
		About:   "What happens when more clusters have failed than `max_failures` allows. Child runs that are in progress finish first.",
		Example: "on_failure: pause"},
	{Name: "approval", Type: approvalValue, Default: approvalNone,
		About: "Whether an approver must approve the stage before it begins. The approval also covers each child run, if the approver has the " +
			"right to approve that run.",
		Example: `approval: {message: "Staging has run for a day. Go on?"}`},
	confirmationKey,
	{Name: "run", Type: childRunKeys, Required: "write run: {playbook: <name>}",
		About:   "The run to start in each cluster.",
		Example: "run: {playbook: upgrade}"},
	{Name: "wait_after", Type: pauseValue, Default: time.Duration(0),
		About: "How long the campaign waits after this stage, before the next stage begins or asks for approval. Meanwhile, the campaign " +
			"monitors the health of the finished clusters.",
		Example: "wait_after: 24h"},
}}

var childRunKeys = &keys.Mapping{Example: "{playbook: upgrade}", Keys: []keys.Key{
	{Name: "playbook", Type: startedValue, Required: "it is the name of the playbook to start",
		About:   "The playbook to run. All clusters get the revision that was the latest when the campaign started.",
		Example: "run: {playbook: upgrade}"},
	{Name: "params", Type: keys.Map{Of: keys.Any{}},
		About:   "Values for the playbook's params. Strings may contain `${…}` expressions that use `params`, `cluster` and `run`.",
		Example: `run: {playbook: upgrade, params: {zone: "${cluster.labels.zone}"}}`},
}}
