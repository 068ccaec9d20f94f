package playbook

import (
	"time"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/keys"
)

const paceFromParams = "[Params](stage.md#the-pace-from-params)"

var stageKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "name", Type: nameValue, Required: "a stage needs a name",
			About:   "The name of the stage: lower-case letters, digits and `_`. It must be unique in the playbook.",
			Example: "name: restart_replicas"},
		{Name: "targets", Type: exprValue, Unset: "all nodes",
			About: "Selects the nodes of the stage. The expression is evaluated when the stage starts. An expression that uses the role is " +
				"[checked again](runs.md#nodes-keep-to-their-targets) if a node's role changes before the node's first action. " +
				"If no node matches, the run ends `FAILED` (`no_targets`), unless `allow_empty` is `true`.",
			Example: `targets: 'node.attributes.zone == "a"'`},
		{Name: "order_by", Type: exprValue, Unset: "by id, `node-2` before `node-10`",
			About:   "Sorts the nodes by this value, smallest first, with `false` before `true`. The nodes are sorted again before each batch.",
			Example: `order_by: 'node.role == "PRIMARY"'   # the primary last`,
			See:     "[Order](functions.md#order)"},
		{Name: "groups", Type: groupKeys, Unset: "all nodes are one group",
			About:   "Divides the nodes into groups, such as racks or shards. A batch never mixes nodes from different groups.",
			Example: "groups: {by: node.attributes.zone}\nbatch: [1, \"10%\", \"50%\"]",
			See:     "[The order of groups](stage.md#the-order-of-groups)"},
		{Name: "pick", Type: keys.OneOf{countValue, pickKeys}, Unset: "all nodes",
			About: "Runs the stage on only this many nodes, for example to take a backup on one replica. The stage takes nodes in `order_by` " +
				"order, and ends when enough nodes are done. An integer is short for `{count: …}`.",
			Example: "pick: 1",
			See:     "[How nodes are picked](stage.md#how-nodes-are-picked)"},
		{Name: "allow_empty", Type: keys.Bool{}, Default: false,
			About:   "Whether the run continues if `targets` matches no node.",
			Example: "targets: 'node.attributes.zone == \"c\"'\nallow_empty: true"},
		{Name: "batch", Type: keys.OneOf{sizeValue, keys.List{Of: batchValue, Items: "sizes", Most: maxBatch}, paramValue}, Default: 1,
			About: "How many nodes the stage takes at a time. A percentage refers to all nodes of the stage. It is rounded down, but never below one node.\n\n" +
				"A list gives the size of each batch in turn, and its last entry repeats. With `groups`, each group goes through the list on its own.",
			Example: `batch: [1, "25%"]   # one canary, then a quarter at a time`,
			See:     paceFromParams},
		{Name: "spread", Type: keys.Bool{}, Default: false,
			About: "Whether a batch takes at most one copy of each data shard. A node also waits while another copy of its shards is down. " +
				"The stage moves to the next entry of `batch` only after a batch that ran an action and passed.\n\n" +
				"This key is not allowed with `health: none`, with `always`, or if several groups run at once.",
			Example: "batch: [1, 10]\nspread: true",
			See:     "[Several nodes at a time](batches.md)"},
		{Name: "max_failures", Type: limitValue, Default: 0,
			About: "How many nodes may end `FAILED` or `UNKNOWN` before `on_failure` applies. A percentage refers to all nodes of the stage, and " +
				"is rounded down. For example, `\"10%\"` of 25 nodes tolerates two failures, and the third triggers `on_failure`.\n\n" +
				"A run with failed nodes still ends `FAILED`, unless `pick` has replaced them. A node that " +
				"[restarts badly](config-checks.md#after-the-start) triggers `on_failure` at once.",
			Example: `max_failures: "10%"`},
		{Name: "max_unavailable", Type: sizeValue, Unset: "a limit that follows from `batch` and `max_failures`",
			About: "How many nodes of the cluster may be out of service when a batch starts, counting the nodes of that batch. For example, with " +
				"a limit of 2 and one node already down, a batch stops only one more node. " +
				"A percentage refers to all known nodes of the cluster. It is rounded down, but never below one node.",
			Example: "batch: \"50%\"\nmax_unavailable: \"20%\"",
			See:     "[How the limit blocks a batch](stage.md#how-the-limit-blocks-a-batch), and [the default limit](runs.md#what-a-run-leaves-in-service)"},
		{Name: "min_healthy_copies", Type: countValue, Unset: "what the probe reports, or else `1`",
			About: "How many healthy copies of each shard must stay in service during a batch. For example, suppose that the value is 2 and a " +
				"shard has three copies. While one copy is down, the run stops neither of the other two.\n\nIf the probe reports a higher " +
				"number, the probe's number applies. " +
				"If no node reports shards, the whole cluster counts as one shard. If all copies of a shard are healthy, the run may always " +
				"stop one copy.\n\n" +
				"This key is not allowed with `health: none` or `always`. If stages run `together`, only the first stage may set it.",
			Example: "min_healthy_copies: 2",
			See:     "[What a run leaves in service](runs.md#what-a-run-leaves-in-service)"},
		{Name: "guard", Type: keys.OneOf{exprValue, guardKeys},
			About: "A condition on the cluster that must be true before each batch starts. The run checks it again before the step that takes a " +
				"node out of service. A plain expression is short for `{check: …}`.",
			Example: `guard: 'nodes.all(n, n.status == "HEALTHY")'`,
			See:     "[How a guard waits](stage.md#how-a-guard-waits)"},
		{Name: "approval", Type: approvalValue, Default: approvalNone,
			About:   "Whether an approver must approve the stage before it starts. To require an approval with a message or a timeout, write a mapping.",
			Example: "approval: {message: 'is the canary healthy on ${run.cluster}?', timeout: 24h}",
			See:     "[Approvals](starts.md#approvals)"},
		confirmationKey,
		{Name: "health", Type: keys.OneOf{keys.Choice{"none"}, keys.Text{Most: expr.MaxLength, Pattern: notOneWord, Called: "expression"}, healthKeys},
			Unset: "the nodes are `HEALTHY`",
			About: "The check that all nodes of a batch must pass after their steps. A plain expression is short for `{check: …}`.\n\n" +
				"`none` checks nothing. Use it for steps that take nothing out of service, such as a report.",
			Example: `health: 'node.status == "HEALTHY" && node.role == "SECONDARY"'`,
			See:     "[What a run leaves in service](runs.md#what-a-run-leaves-in-service)"},
		{Name: "steps", Type: stepsValue, Required: "a stage needs at least one step",
			About:   "The steps to run on each node, in order. The nodes of a batch go through the steps independently of each other.",
			Example: "steps:\n  - {name: upgrade, action: upgrade-redis}\n  - {name: restart, action: restart-redis}",
			See:     "[the keys of a step](step.md)"},
		{Name: "batch_pause", Type: pacedValue, Default: time.Duration(0),
			About:   "The wait between the health check of one batch and the start of the next.",
			Example: "batch_pause: 5m",
			See:     paceFromParams},
		{Name: "rollback", Type: stepsValue,
			About:   "Steps that undo the stage's work on the affected nodes. They run only if an `on_failure` asks for a rollback.",
			Example: "on_failure: rollback\nrollback: [{name: restore, action: restore-config}]",
			See:     "[Rollback](failures.md#rollback), and [the keys of a step](step.md)"},
		{Name: "on_failure", Type: keys.Choice{"abort", "continue", "pause", "rollback", "rollback_run"}, Default: string(FailureAbort),
			Unset: "`abort`; `continue` in a stage with `always`",
			About: "What happens when more nodes have failed than `max_failures` allows.\n\n" +
				"- `abort`: no new action starts, and the run ends `FAILED`.\n" +
				"- `continue`: the stage ignores `max_failures`. It still ends if a node [restarts badly](config-checks.md#after-the-start).\n" +
				"- `pause`: the run pauses, and an operator decides. If the operator resumes the run, the failures so far are accepted. If the " +
				"run was paused for another reason, resuming it does not accept the failures.\n" +
				"- `rollback`: this stage is rolled back, and the run ends `FAILED`.\n" +
				"- `rollback_run`: this stage and the earlier ones are rolled back, and the run ends `FAILED`.",
			Example: "on_failure: pause"},
		{Name: "always", Type: keys.Bool{}, Default: false,
			About:   "Makes this a cleanup stage. It runs at the end of the run, even after a failure or a cancel.",
			Example: "always: true",
			See:     "[Cleanup](failures.md#cleanup)"},
		{Name: "order", Type: exprValue, Of: "order_by", About: "The earlier name of `order_by`.", Example: "order: node.id"},
		{Name: "within", Type: exprValue, Of: "groups.by", About: "The earlier name of `groups.by`.", Example: "within: node.attributes.zone"},
		{Name: "pause", Type: pacedValue, Of: "batch_pause", About: "The earlier name of `batch_pause`.", Example: "pause: 10s"},
	},
}

var groupKeys = &keys.Mapping{
	Example: "{by: node.attributes.zone}",
	Keys: []keys.Key{
		{Name: "by", Type: exprValue, Required: "an expression such as node.attributes.zone",
			About: "Nodes with the same value form a group. The value is a string, an integer or a boolean, of at most 256 bytes. " +
				"It is evaluated when the stage starts, together with `targets`. A stage has at most 1,000 groups.",
			Example: "groups: {by: node.attributes.rack}"},
		{Name: "at_once", Type: sizeValue, Default: 1,
			About: "How many groups may run a batch at the same time. A percentage refers to the number of groups. The result is always at least one. " +
				"Each group has its own batches, pauses and health checks.",
			Example: `groups: {by: 'node.shards[0].id', at_once: "100%"}   # all shards in parallel, one node of each`},
	},
}

var pickKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "count", Type: countValue, Required: "how many nodes are enough",
			About:   "The stage ends when this many nodes are done.",
			Example: "pick: {count: 3}"},
		{Name: "at_least", Type: countValue, Unset: "`count`",
			About: "The minimum number of nodes that must succeed. It cannot be more than `count`. " +
				"As soon as the stage can no longer reach this number, the run ends `FAILED` (`pick_too_few`), regardless of `on_failure`.",
			Example: "pick: {count: 3, at_least: 1}"},
	},
}

var guardKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "check", Type: checkValue, Required: "it must be true before a batch opens",
			About: "An expression about `nodes`, or several named expressions that must all be true. It cannot use `node`.",
			Example: `guard:
  check:
    quorum: 'nodes.filter(n, n.status == "HEALTHY").size() >= 3'
    primary: 'nodes.exists_one(n, n.role == "PRIMARY")'`,
			See: "[When a check is false](stage.md#when-a-check-is-false)"},
		{Name: "timeout", Type: timeValue, Default: time.Hour,
			About:   "How long the run waits for the guard, before each batch.",
			Example: "guard: {check: 'nodes.size() >= 3', timeout: 30m}"},
		{Name: "on_timeout", Type: keys.Choice{"pause", "fail"}, Default: string(TimeoutFail),
			About:   "Whether the run pauses or ends `FAILED` if the guard is not true in time (`guard_timeout`).",
			Example: "guard: {check: 'nodes.size() >= 3', on_timeout: pause}"},
	},
}

var healthKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "check", Type: checkValue, Unset: "the node is `HEALTHY`",
			About: "An expression about each node of the batch, or several named expressions that must all be true.",
			Example: `health:
  check:
    up: 'node.status == "HEALTHY"'
    lag: 'node.shards.all(s, s.lag.value <= 1000)'`,
			See: "[When a check is false](stage.md#when-a-check-is-false)"},
		{Name: "timeout", Type: timeValue, Default: 2 * time.Minute,
			About:   "The time limit for passing the check. A node that has not passed by then fails.",
			Example: "health: {timeout: 15m}"},
		{Name: "interval", Type: timeValue, Default: 2 * time.Second,
			About:   "How often the run reads the facts of the nodes.",
			Example: "health: {interval: 10s}"},
		{Name: "settle", Type: keys.OneOf{pauseValue, keys.List{Of: pacedValue, Items: "durations", Most: maxBatch}, paramValue}, Default: 5 * time.Second, Unset: "`5s`, but at most half of `timeout`",
			About: "How long the check must stay true before a node passes. The timer restarts if the check turns false or the datastore " +
				"restarts. For example, with `30s`, a server that crashes 20 seconds after each start never passes. The value must be shorter " +
				"than `timeout`. " +
				"A node skips this wait if it ran no actions, or only `agent.replicante.io/test.…` actions.\n\n" +
				"A list gives the settle time for each batch in turn, and its last entry repeats. The run moves to the next entry only after a batch " +
				"that ran an action and passed.",
			Example: "health: {settle: [2m, 10s], timeout: 5m}   # watch the first node longer",
			See:     paceFromParams},
	},
}

var stepKeys = &keys.Mapping{
	Example: "{name: restart, action: restart}",
	AnyOf:   []string{"action", "wait_for", "sleep"},
	Keys: []keys.Key{
		{Name: "name", Type: nameValue, Required: "a step needs a name",
			About:   "The name of the step: lower-case letters, digits and `_`. It must be unique in the stage.",
			Example: "name: restart"},
		{Name: "action", Type: keys.Text{Most: maxLine, Pattern: actionKind},
			About: "What the agent runs: the name of a command in the agent's config file, or the full name of any action.\n\n" +
				"A step without an action only waits. It needs `sleep` or an expression in `wait_for`, and cannot have `args`, `expect`, `retry`, `on_unknown` or `lost_after`.",
			Example: "action: restart-redis",
			See:     "[Names of actions](step.md#names-of-actions)"},
		{Name: "args", Type: keys.Map{Of: keys.Any{}},
			About:   "The arguments of the action. Strings may contain `${…}` expressions and references to secrets.",
			Example: `args: {peer: "${nodes[0].id}", password: "${secret('admin')}", force: true}`,
			See:     "[Templates](functions.md#templates), and [how a command gets arguments and secrets](actions.md)"},
		{Name: "when", Type: exprValue, Unset: "the step always runs",
			About:   "A node skips the step if this condition is false.",
			Example: `when: 'has(node.role) && node.role == "PRIMARY"'`},
		{Name: "expect", Type: exprValue, Unset: "the action's own result",
			About: "A condition that decides whether a finished action has succeeded. If the condition is false, the attempt fails (`expect_false`). " +
				"If it cannot be evaluated, the step fails without another attempt.\n\n" +
				"The condition replaces the normal check of the exit code. If it reads neither `result.exit_code` nor `result.error`, it may " +
				"accept a command " +
				"that has crashed. Such a condition causes the warning `unchecked_exit`.",
			Example: "expect: 'result.exit_code in [0, 3]'",
			See:     "[`result`](expressions.md#result)"},
		{Name: "timeout", Type: timeValue, Default: 10 * time.Minute,
			About:   "How long one attempt may take. After that the agent stops the action, and the attempt fails.",
			Example: "timeout: 1h"},
		{Name: "retry", Type: retryKeys, Unset: "one attempt",
			About:   "How many times to try the step, and how long to wait between attempts.",
			Example: "retry: {attempts: 5, backoff: 10s, max_backoff: 1m}",
			See:     "[Which attempts count](step.md#which-attempts-count)"},
		{Name: "on_unknown", Type: keys.Choice{"fail", "retry", "health"}, Default: string(UnknownFail),
			About: "What happens if the action's outcome is unknown, because the agent has lost track of the action or has stopped answering.\n\n" +
				"- `fail`: the node ends `UNKNOWN`, and an operator resolves it.\n" +
				"- `retry`: try again once the agent reports that the action is over. Use it for actions that are safe to repeat.\n" +
				"- `health`: the step is done if the node passes the stage's health check. Use it for actions that stop the agent.",
			Example: "on_unknown: retry",
			See:     "[Which attempts count](step.md#which-attempts-count), and [the states of a node](states.md)"},
		{Name: "wait_for", Type: effectValue,
			About: "What must happen on the node after the action has ended, within the step's `timeout`.\n\n" +
				"- `restart`: the datastore has restarted.\n" +
				"- `reboot`: the machine has [rebooted](step.md#reboots).\n" +
				"- An expression: the step waits until the expression is true. The variable `node` holds the current facts, and `before` holds the facts from " +
				"before the first attempt.",
			Example: "wait_for: 'node.store_version != before.store_version'",
			See:     "[`before`](expressions.md#before)"},
		{Name: "sleep", Type: timeValue,
			About: "Makes the step [sleep](step.md#sleeping) for this time instead of running an action. The only other keys allowed in such a " +
				"step are `name`, `when` and `always`.",
			Example: "sleep: 30s"},
		{Name: "always", Type: keys.Bool{}, Default: false,
			About: "Makes this a cleanup step, for example to put a drained node back into a load balancer. If an earlier step fails on a node, " +
				"this step runs there immediately. " +
				"It also runs if the run fails or is cancelled after the node has begun its steps.\n\n" +
				"The node keeps its first error, and a retry begins at the first step of the stage.\n\n" +
				"In the following cases the step does not run, and the run reports it as outstanding (`always_left`):\n\n" +
				"- The run is paused. The step runs when you resume or cancel the run.\n" +
				"- An earlier action may still be running on the node, for example because the agent has died. Resolve the node, then retry the run.\n" +
				"- The run is cancelled with `--kill`. A retry runs the step.",
			Example: "always: true"},
		{Name: "lost_after", Type: timeValue, Unset: "`5m`; with `wait_for: reboot` or `on_unknown: health`, only `timeout` applies",
			About: "How long the run waits for an agent that stops answering during the action. After that, the action's outcome counts as " +
				"unknown (`agent_lost`). " +
				"The limit also applies while `on_unknown: retry` waits for the agent.\n\n" +
				"The time starts when the leader notices that the agent is not answering. That takes about 3 seconds if the agent's process has ended, " +
				"and up to 15 seconds if the agent hangs or loses its network connection.\n\n" +
				"The run waits the full time, even if the step's `timeout` expires or the node's registration in etcd disappears meanwhile.",
			Example: "lost_after: 15m"},
	},
}

var retryKeys = &keys.Mapping{
	Example: "{attempts: 3}",
	Keys: []keys.Key{
		{Name: "attempts", Type: keys.Int{Least: 1, Most: maxAttempts}, Default: 1,
			About:   "The number of attempts, including the first.",
			Example: "retry: {attempts: 3}"},
		{Name: "backoff", Type: pauseValue, Default: 5 * time.Second,
			About:   "The wait before the second attempt. It doubles for each further attempt.",
			Example: "retry: {attempts: 3, backoff: 30s}"},
		{Name: "max_backoff", Type: pauseValue, Default: time.Minute, Unset: "`1m`, or `backoff` if that is longer",
			About:   "The longest wait between two attempts. It must be at least `backoff`.",
			Example: "retry: {attempts: 10, max_backoff: 5m}"},
	},
}
