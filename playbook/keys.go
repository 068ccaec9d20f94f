package playbook

import (
	"regexp"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/keys"
)

// Keys returns the table of keys for a kind of document, or nil for an unknown kind. The table holds all validation rules, except
// rules that involve expressions or several keys. The parser, the JSON Schema and docs/reference are built from it, so run `make
// generated` after a change.
func Keys(kind string) *keys.Mapping {
	return map[string]*keys.Mapping{kindPlaybook: playbookKeys, kindSchedule: scheduleKeys, kindFreeze: freezeKeys,
		kindCluster: clusterKeys, kindCampaign: campaignKeys}[kind]
}

const (
	apiVersion = "replicante.io/v1"

	kindPlaybook = "Playbook"
	kindSchedule = "Schedule"
	kindFreeze   = "Freeze"
	kindCluster  = "Cluster"
	kindCampaign = "Campaign"

	maxLine        = 256  // maximum number of characters in a name or a similar short value
	maxDescription = 4096 // maximum number of characters in a description
	maxName        = 63
	maxParams      = 100
	maxStages      = 100
	maxSteps       = 100 // maximum number of steps per stage
	maxBatch       = 100 // maximum number of entries in a list of batch sizes
	maxParts       = 20  // maximum number of parts per check
	maxAttempts    = 100
	maxCount       = 1_000_000 // more nodes than any cluster has, but small enough that Amount.Of cannot overflow

	minDuration = time.Millisecond // the precision of stored times
	maxDuration = 30 * 24 * time.Hour
)

var (
	dnsLabel    = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	builtinName = regexp.MustCompile(`^builtin\.[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	plainName   = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
	// actionKind matches the name of an action. It is permissive, because third-party agents choose their own names.
	actionKind = regexp.MustCompile(`^[!-~]+$`)
	notBlank   = regexp.MustCompile(`\S`)
	// notOneWord matches a text that may be an expression. A single word such as "none" does not match.
	notOneWord = regexp.MustCompile(`[^\w\s]|\S\s|\s\S`)
	// notWords matches a text that may be an expression. Plain words such as "until restart" do not match.
	notWords = regexp.MustCompile(`[^\w\s-]`)
)

var (
	lineValue        = keys.Text{Most: maxLine}
	textValue        = keys.Text{Most: maxDescription}
	nameValue        = keys.Text{Most: maxName, Pattern: plainName, Called: "name"}
	exprValue        = keys.Text{Most: expr.MaxLength, Pattern: notBlank, Called: "expression"}
	partsValue       = keys.Map{Of: exprValue, Names: plainName, Least: 1, Most: maxParts}
	checkValue       = keys.OneOf{exprValue, partsValue}
	timeValue        = keys.Duration{Least: minDuration, Most: maxDuration}
	pauseValue       = keys.Duration{Most: maxDuration}
	countValue       = keys.Int{Least: 1, Most: maxCount}
	sizeValue        = keys.Amount{Least: 1, Most: maxCount}
	limitValue       = keys.Amount{Most: maxCount}
	effects          = keys.Choice{string(EffectRestart), string(EffectReboot)}
	effectValue      = keys.OneOf{effects, keys.Text{Most: expr.MaxLength, Pattern: notWords, Called: "expression"}}
	consecutiveValue = keys.List{Of: keys.Text{Most: maxName}, Items: "stages", Most: maxStages}
	togetherValue    = keys.List{Of: consecutiveValue, Items: "lists of stages", Most: maxStages}
	labelsValue      = keys.Map{Of: lineValue, Names: regexp.MustCompile(`.`)}
	stepsValue       = keys.List{Of: stepKeys, Items: "steps", Most: maxSteps}
)

// document returns the top-level keys for a kind of document. specHint is shown if the spec is missing, and the argument example is
// a short spec.
func document(kind, about, specHint, example string, metadata, spec *keys.Mapping) *keys.Mapping {
	noun := strings.ToLower(kind)
	return &keys.Mapping{Title: kind, About: about, Ignored: "x-", Example: "{apiVersion: " + apiVersion + ", kind: " + kind + ", …}", Keys: []keys.Key{
		{Name: "apiVersion", Type: keys.Choice{apiVersion}, Required: "write apiVersion: " + apiVersion,
			About:   "The version of the language.",
			Example: "apiVersion: " + apiVersion},
		{Name: "kind", Type: keys.Choice{kind}, Required: "write kind: " + kind,
			About:   "The kind of document.",
			Example: "kind: " + kind},
		{Name: "metadata", Type: metadata, Required: "give it a name: {name: my-" + noun + "}",
			About:   "The name of the " + noun + ", and optional information such as labels.",
			Example: "metadata: {name: my-" + noun + "}"},
		{Name: "spec", Type: spec, Required: specHint,
			About:   "What the " + noun + " does.",
			Example: "spec:\n  " + example},
	}}
}

var playbookKeys = document(kindPlaybook, "An operation on the nodes of a cluster.", "it describes what the playbook does",
	"stages: [{name: restart, steps: [{name: restart, action: restart-redis}]}]", metadataKeys, specKeys)

var metadataKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "name", Type: dnsValue, Required: "write name: my-playbook",
			About:   "The name of the playbook: lower-case letters, digits and `-`. Applying the same name again makes a new revision.",
			Example: "metadata: {name: rolling-restart}"},
		{Name: "version", Type: lineValue,
			About:   "A version label of your choice." + keptOnly,
			Example: "metadata: {name: rolling-restart, version: 1.2.0}"},
		{Name: "source", Type: sourceKeys,
			About:   "Where you keep the text of the playbook." + keptOnly,
			Example: "metadata:\n  name: rolling-restart\n  source: {repository: \"https://git.example/ops\", commit: 4f2c9e1, path: playbooks/restart.yaml}"},
		{Name: "labels", Type: labelsValue,
			About:   "Labels of your choice." + keptOnly,
			Example: "metadata: {name: rolling-restart, labels: {team: data}}"},
	},
}

const keptOnly = " The value is stored with the revision and its runs, and has no effect."

var sourceKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "repository", Type: textValue,
			About:   "The URL of the repository.",
			Example: `metadata: {name: rolling-restart, source: {repository: "https://git.example/ops"}}`},
		{Name: "commit", Type: lineValue,
			About:   "The commit that this playbook was taken from.",
			Example: "metadata: {name: rolling-restart, source: {commit: 4f2c9e1}}"},
		{Name: "path", Type: textValue,
			About:   "The path of the file in the repository.",
			Example: "metadata: {name: rolling-restart, source: {path: playbooks/restart.yaml}}"},
	},
}

var specKeys = &keys.Mapping{
	About: "What the playbook does.",
	Keys: []keys.Key{
		{Name: "description", Type: textValue,
			About:   "A free-form description of the playbook.",
			Example: "description: Restart every node, the primary last."},
		{Name: "params", Type: keys.List{Of: paramKeys, Items: "params", Most: maxParams, Empty: true},
			About:   "Values that the operator gives when a run starts. Expressions read them as `params.<name>`.",
			Example: "params:\n  - {name: grace, type: duration, default: 30s}\n  - {name: ticket, type: string, required: true}",
			See:     "[`params` in expressions](expressions.md#params)"},
		{Name: "concurrency", Type: keys.Choice{"exclusive", "shared"}, Default: "exclusive",
			About: "Whether other runs may work on the cluster at the same time. Runs begin in the order in which they were requested.\n\n" +
				"- `exclusive`: the run has the cluster to itself.\n" +
				"- `shared`: the run may overlap with other shared runs. It does not overtake an exclusive run that is waiting.",
			Example: "concurrency: shared"},
		{Name: "membership", Type: membershipKeys,
			About:   "What happens when a node appears or disappears during a run.",
			Example: "membership: {added: include, removed: pause, grace: 30s}",
			See:     "[Missing nodes](runs.md#missing-nodes)"},
		{Name: "windows", Type: windowsValue, Unset: "always open",
			About: "The time windows in which batches may start. Outside these windows, the run waits. A batch that has already started finishes.",
			Example: `windows:
  - {cron: "0 22 * * 1-5", for: 6h, time_zone: Europe/Rome}   # the nights of working days
  - {cron: "0 0 * * 6", for: 48h, time_zone: Europe/Rome}     # the weekend`,
			See: "[Windows](starts.md#windows)"},
		{Name: "stages", Type: keys.List{Of: stageKeys, Items: "stages", Most: maxStages}, Required: "a playbook needs at least one stage",
			About:   "The stages. They run one after the other.",
			Example: "stages:\n  - name: restart\n    steps: [{name: restart, action: restart-redis}]",
			See:     "[the keys of a stage](stage.md)"},
		{Name: "approval", Type: approvalValue, Default: approvalNone,
			About:   "Whether an approver must approve the run before it begins. To require an approval with a message or a timeout, write a mapping.",
			Example: "approval: required",
			See:     "[Approvals](starts.md#approvals)"},
		confirmationKey,
		{Name: "timeout", Type: timeValue, Unset: "no limit",
			About: "The time limit for the whole run. When it expires, the run pauses (`run_timeout`). Resuming the run restarts the limit.\n\n" +
				"The clock stops while the run is queued or paused, while it waits for an approval, a window or a freeze, and while there is no leader. " +
				"The clock keeps running while any group has an open batch.",
			Example: "timeout: 8h"},
		{Name: "together", Type: togetherValue,
			About:   "Lists of consecutive stages that must not be separated. No pause, cancel, window, freeze or timeout stops the run between them.",
			Example: "together: [[stop_primary, promote]]",
			See:     "[Stages that run together](maintenance.md#stages-that-run-together)"},
		{Name: "maintenance", Type: maintenanceKeys,
			About: "Steps that put the cluster into maintenance mode while the run works, for example by switching automatic failover off. The " +
				"run ends maintenance mode whenever it stops working. " +
				"Not allowed with `concurrency: shared`.",
			Example: `maintenance:
  enter: {steps: [{name: pause, action: pause-failover, wait_for: 'nodes.all(n, n.attributes.paused)'}], pick: 1}
  exit: {steps: [{name: resume, action: resume-failover}], pick: 1}`,
			See: "[Maintenance](maintenance.md#maintenance)"},
		{Name: "start_check", Type: keys.Bool{}, Default: true,
			About: "Whether the rule `bad_start` refuses to stop a server that would not restart correctly. It covers every step that stops a node " +
				"with a driver, also your own commands. Write `false` if one command repairs the server and restarts it. A restart that would " +
				"lose data is refused even then.",
			Example: "start_check: false",
			See:     "[What a restart changes](config-checks.md)"},
		{Name: "final_check", Type: timeValue, Unset: "`1m` if the run stops a node with a driver and expects it back, and otherwise no check",
			About: "The time limit for a final check of the cluster. The check runs after the last stage, but before the stages marked `always`. " +
				"The run fails (`final_check`) if a node that was healthy at the start is no longer healthy. It also fails if a restarted or " +
				"rebooted node still reports that it needs a restart or reboot, if a shard is split, or if a shard that took writes at the start takes none. " +
				"While such a shard has an alarm, the run [stops no further node of it](../tasks/write-outages.md#what-a-run-does-about-it). " +
				"Disabled nodes do not count, and held nodes count only in a split.\n\n" +
				"A run that ends `DONE` says which nodes it has left out and why, and which node is the primary. If the playbook has only one stage, " +
				"the run also picks up nodes that match `targets` only later, because their need for a restart or reboot arose during the run.",
			Example: "final_check: 1m",
			See:     "[The end of a run](builtin.md#the-end-of-a-run)"},
		{Name: "defaults", Type: keys.Int{Least: DefaultsNow, Most: DefaultsNow}, Default: DefaultsNow,
			About:   "The version of the default values. There is only one, so you can omit the key. `apply` stores it with the revision.",
			Example: "defaults: 2"},
	},
}

var paramKeys = &keys.Mapping{
	Example: "{name: version, type: string}",
	Keys: []keys.Key{
		{Name: "name", Type: nameValue, Required: "a param needs a name",
			About:   "The name of the param: lower-case letters, digits and `_`.",
			Example: "params: [{name: version, type: string}]"},
		{Name: "type", Type: keys.Choice{expr.ParamString, expr.ParamInt, expr.ParamFloat, expr.ParamBool, expr.ParamDuration, expr.ParamList, expr.ParamMap},
			Required: "one of string, int, float, bool, duration, list, map",
			About:    "The type of the value.",
			Example:  "params: [{name: max_lag, type: int}]"},
		{Name: "required", Type: keys.Bool{}, Default: false,
			About:   "Whether every run must give a value. A required param cannot have a `default`. A required `string` cannot be empty, or only spaces.",
			Example: "params: [{name: ticket, type: string, required: true}]"},
		{Name: "default", Type: keys.Any{},
			About:   "The value to use if a run does not set the param. It must have the param's type, and satisfy `choices`, `pattern`, `min` and `max`.",
			Example: "params: [{name: grace, type: duration, default: 30s}]"},
		{Name: "description", Type: textValue,
			About:   "Help text for the operator who starts a run. The web page shows it beside the param's field.",
			Example: "params: [{name: ticket, type: string, description: The change request that allows this run.}]"},
		{Name: "choices", Type: keys.List{Of: keys.Any{}, Items: "values", Most: maxChoices}, Unset: "any value",
			About:   "The allowed values of a `string`, `int`, `float` or `duration` param.",
			Example: "params: [{name: mode, type: string, choices: [fast, smart], default: smart}]"},
		{Name: "pattern", Type: lineValue, Unset: "any text",
			About:   "A regular expression (RE2) that must match the entire value of a `string` param. The value is then limited to 1,024 characters.",
			Example: `params: [{name: version, type: string, pattern: '\d+\.\d+\.\d+'}]`},
		{Name: "min", Type: keys.Any{}, Unset: "no limit",
			About:   "The minimum value of an `int`, `float` or `duration`, or the minimum length of a `string` (in characters) or a `list`.",
			Example: "params: [{name: keep, type: int, min: 1}]"},
		{Name: "max", Type: keys.Any{}, Unset: "no limit",
			About:   "The maximum value of an `int`, `float` or `duration`, or the maximum length of a `string` (in characters) or a `list`.",
			Example: "params: [{name: grace, type: duration, min: 1s, max: 10m}]"},
	},
}

var membershipKeys = &keys.Mapping{
	Example: "{added: pause, removed: pause}",
	Keys: []keys.Key{
		{Name: "added", Type: keys.Choice{"include", "ignore", "pause", "fail"}, Default: string(AddedInclude),
			About: "What happens when a node appears during the run.\n\n" +
				"- `include`: before the run ends, the new node goes through all matching stages in order.\n" +
				"- `ignore`: the run leaves the node out.\n" +
				"- `pause`: the run pauses. After a resume, it includes the node.\n" +
				"- `fail`: the run ends `FAILED`.",
			Example: "membership: {added: ignore}"},
		{Name: "removed", Type: keys.Choice{"ignore", "pause", "fail"}, Default: string(RemovedPause),
			About: "What happens when a node is removed during the run.\n\n" +
				"- `ignore`: the run continues without the node.\n" +
				"- `pause`: the run pauses. After a resume, it continues without the node.\n" +
				"- `fail`: the run ends `FAILED`.",
			Example: "membership: {removed: fail}"},
		{Name: "grace", Type: timeValue, Unset: "`membership.grace` of the replicore processes, which is `30s` by default",
			About: "How long a node's agent may be gone (not registered in etcd) before the node counts as removed. The run also waits this long " +
				"for a node that does not answer when its turn comes.",
			Example: "membership: {grace: 5m}"},
	},
}

var approvalValue = keys.OneOf{keys.Choice{approvalNone, approvalRequired}, approvalKeys}

var confirmationKey = keys.Key{Name: "confirmation", Type: approvalValue, Default: approvalNone,
	About: "Whether a person must confirm before the work begins. This key takes the same values as `approval`. The difference is that [the requester of the run " +
		"may answer](starts.md#confirmations).",
	Example: "confirmation: required"}

var approvalKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "message", Type: textValue,
			About:   "The question to show to the operator. It may contain `${…}` expressions that use `params` and `run`.",
			Example: "approval: {message: 'upgrade ${run.cluster} for ${run.requested_by}?'}"},
		{Name: "timeout", Type: timeValue, Unset: "no limit",
			About:   "How long the run waits for an answer.",
			Example: "approval: {timeout: 8h}"},
		{Name: "on_timeout", Type: keys.Choice{"reject", "approve"}, Default: string(TimeoutReject),
			About:   "What happens if nobody answers in time. This key requires `timeout`.",
			Example: "approval: {timeout: 1h, on_timeout: approve}"},
	},
}

// switchOnEachNode is an example of maintenance without the key `pick`.
const switchOnEachNode = `maintenance:
  enter: {steps: [{name: mute, action: mute-alerts}]}
  exit: {steps: [{name: unmute, action: unmute-alerts}]}`

var maintenanceKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "enter", Type: switchKeys, Required: "write the steps that begin maintenance",
			About:   "The steps that begin maintenance. They run before the run starts its work, and again whenever it continues after a stop.",
			Example: switchOnEachNode},
		{Name: "exit", Type: switchKeys, Required: "write the steps that end maintenance",
			About:   "The steps that end maintenance. They run whenever the run stops working, for example when it pauses, fails or finishes.",
			Example: switchOnEachNode},
	},
}

var switchKeys = &keys.Mapping{
	Example: "{steps: [{name: pause, action: pause-failover}], pick: 1}",
	Keys: []keys.Key{
		{Name: "steps", Type: stepsValue, Required: "enter and exit each need at least one step",
			About: "The steps to run. They must be safe to repeat. They differ from the steps of a stage in these ways:\n\n" +
				"- `timeout` is `1m` by default.\n" +
				"- `always`, `sleep`, `on_unknown` and `lost_after` are not allowed.\n" +
				"- `wait_for` must be an expression, and cannot use `before`.\n" +
				"- `nodes` contains only the nodes whose agent and datastore answer.",
			Example: switchOnEachNode,
			See:     "[the keys of a step](step.md)"},
		{Name: "pick", Type: countValue, Unset: "every node",
			About: "How many nodes run the steps. The run prefers healthy nodes outside the current batch. If a node fails or does not answer, " +
				"the run tries another node. " +
				"A round of attempts ends after three failures.\n\n" +
				"Set `pick` in both `enter` and `exit`, or in neither. Without `pick`, `enter` runs on every node that is up, and `exit` runs " +
				"on every node that ran `enter`.",
			Example: `maintenance:
  enter: {steps: [{name: pause, action: pause-failover}], pick: 1}
  exit: {steps: [{name: resume, action: resume-failover}], pick: 1}`},
	},
}
