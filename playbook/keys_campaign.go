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
		About:   "Labels of your choice. Campaigns, schedules, freezes and lists select clusters by them. Roles do not.",
		Example: `metadata: {name: orders, labels: {engine: redis, env: production, tier: "1"}}`},
}}

var clusterSpecKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "description", Type: textValue,
		About:   "A description for people.",
		Example: "description: orders of the web shop"},
	{Name: "windows", Type: windowsValue, Unset: "always open",
		About:   "The times at which batches may open. If the playbook has windows too, both must be open.",
		Example: `windows: [{cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}]`},
	{Name: "max_unavailable", Type: sizeValue, Unset: "the limit of each stage",
		About:   "How many nodes may be out of service at a time. The lower of this limit and that of the stage applies.",
		Example: "max_unavailable: 1"},
	{Name: "guard", Type: keys.OneOf{exprValue, guardKeys},
		About:   "What must be true before each batch, in addition to the guard of the stage.",
		Example: `guard: 'nodes.exists_one(n, n.role == "PRIMARY")'`},
	{Name: "nodes_may_hold", Type: keys.Bool{}, Default: false,
		About:   "Lets each node hold itself with `repliagent hold`.",
		Example: "nodes_may_hold: true"},
}}

var campaignKeys = document(kindCampaign, "Runs a playbook in many clusters.", "it says which playbook runs in which clusters",
	"stages: [{name: all, run: {playbook: upgrade}}]", metadataKeys, campaignSpecKeys)

var campaignSpecKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "description", Type: textValue,
		About:   "A description for people.",
		Example: "description: Upgrade Redis everywhere, staging first."},
	specKeys.Key("params"),
	{Name: "windows", Type: windowsValue, Unset: "always open",
		About:   "The times at which children may start. A child that has started keeps only to the windows of its playbook and its cluster.",
		Example: `windows: [{cron: "0 9 * * 1-4", for: 6h, time_zone: Europe/Rome}]`},
	{Name: "approval", Type: approvalValue, Default: approvalNone,
		About:   "An approver has to approve the campaign before it begins. That covers the approvals of its children, where the approver may give them.",
		Example: "approval: required"},
	confirmationKey,
	{Name: "stages", Type: keys.List{Of: campaignStageKeys, Items: "stages", Most: maxStages}, Required: "a campaign needs at least one stage",
		About:   "The stages. Each begins when all clusters of the one before have ended.",
		Example: "stages: [{name: all, run: {playbook: upgrade}}]"},
}}

var campaignStageKeys = &keys.Mapping{Keys: []keys.Key{
	{Name: "name", Type: nameValue, Required: "a stage needs a name",
		About:   "The name: lower-case letters, digits and `_`.",
		Example: "name: staging"},
	{Name: "targets", Type: exprValue, Unset: "all clusters",
		About: "Which clusters the stage is for. It is decided when the stage begins, and checked again before each child.\n\n" +
			"Once a cluster has had a child, a new label can only take it out of later stages. " +
			"Stages with the same `run` never take a cluster twice.",
		Example: `targets: 'cluster.labels.engine == "redis" && cluster.labels.env == "staging"'`},
	{Name: "order_by", Type: exprValue, Unset: "by id",
		About:   "The order of the clusters, smallest first. A cluster that cannot begin is passed over until it can, and one that could not open a batch goes last. Labels are texts: `\"10\"` comes before `\"2\"`.",
		Example: "order_by: cluster.labels.tier"},
	{Name: "allow_empty", Type: keys.Bool{}, Default: false,
		About:   "Whether the stage may be for no cluster that has nodes. Otherwise that fails the campaign.",
		Example: "allow_empty: true"},
	{Name: "at_once", Type: keys.OneOf{sizeValue, keys.List{Of: sizeValue, Items: "sizes", Most: maxBatch}}, Default: 1,
		About: "How many clusters are worked on at a time: a count, a percentage of the stage's clusters, or a list of them.\n\n" +
			"The clusters of each entry but the last must all end before the next entry begins. " +
			"Only a child that ran an action with an effect counts for these entries. " +
			"With the last entry, the next cluster starts when any one has ended.",
		Example: `at_once: [1, 5, "10%"]`},
	{Name: "max_failures", Type: limitValue, Default: 0,
		About: "How many clusters may fail before `on_failure` applies.\n\n" +
			"A child that is paused or waits for an approval counts too, until somebody decides. It only keeps further children from starting. " +
			"A finished cluster that gets worse and does not recover counts too, even after the stage has ended.",
		Example: "max_failures: 3"},
	{Name: "on_failure", Type: keys.Choice{string(FailureAbort), string(FailureContinue), string(FailurePause)}, Default: string(FailureAbort),
		About:   "What happens when more clusters have failed than `max_failures` allows. Children that are at work finish first.",
		Example: "on_failure: pause"},
	{Name: "approval", Type: approvalValue, Default: approvalNone,
		About:   "An approver has to approve the stage before it begins. That covers the approvals of its children, where the approver may give them.",
		Example: `approval: {message: "Staging has run for a day. Go on?"}`},
	confirmationKey,
	{Name: "run", Type: childRunKeys, Required: "write run: {playbook: <name>}",
		About:   "The run to start in each cluster.",
		Example: "run: {playbook: upgrade}"},
	{Name: "wait_after", Type: pauseValue, Default: time.Duration(0),
		About:   "How long the campaign waits after this stage, before the next one begins or asks for its approval. It watches the finished clusters meanwhile.",
		Example: "wait_after: 24h"},
}}

var childRunKeys = &keys.Mapping{Example: "{playbook: upgrade}", Keys: []keys.Key{
	{Name: "playbook", Type: startedValue, Required: "it is the name of the playbook to start",
		About:   "The playbook. All children get the revision that was the latest when the campaign started.",
		Example: "run: {playbook: upgrade}"},
	{Name: "params", Type: keys.Map{Of: keys.Any{}},
		About:   "Values for the playbook's params. Texts may contain `${…}` over `params`, `cluster` and `run`.",
		Example: `run: {playbook: upgrade, params: {zone: "${cluster.labels.zone}"}}`},
}}
