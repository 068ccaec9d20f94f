package record

// Codes are stable, so programs may rely on them. An error from an agent keeps the agent's code.
//
// `make generated` builds docs/reference/codes.md from the comments in code*.go. The first comment line above a block becomes a
// heading. Each constant's comment gives the meaning of the code, followed by "Data:" and the keys of the error's data.

// Errors of actions.
const (
	CodeExit = "exit" // The command exited with a status other than 0.
	// The step's `expect` is false. Data: expect (the condition), values (the values that it read), failed_with (the action's own error).
	CodeExpect       = "expect_false"
	CodeTimeout      = "timeout"       // The attempt did not end within the step's `timeout`.
	CodeCancelled    = "cancelled"     // An operator cancelled the run. The run's own error has the same code.
	CodeFailed       = "failed"        // The agent reported a failure without a code.
	CodeLost         = "lost"          // The action was running when its agent stopped.
	CodeNeverStarted = "never_started" // The action never started. The agent stopped while the action was queued, or the agent received the cancellation first.
	CodeRejected     = "rejected"      // The agent has no action with this name, or cannot read the arguments. The step is not tried again.
	CodeUnreachable  = "unreachable"   // The agent does not answer, or belongs to another node. Nothing was sent.
	CodeUnknown      = "unknown"       // The action's outcome is unknown, and it may still be running.

	// The command was not started, because its arguments name a secret that the agent does not give to the action, or cannot read.
	// Data: feature (if the agent is too old to support secrets).
	CodeSecret = "secret_unavailable"
	// The agent did not answer for the time set in `lost_after`, or stopped answering during a maintenance step. The action's
	// outcome is unknown.
	// Data: lost_after.
	CodeAgentLost = "agent_lost"
	// The node has not been registered in etcd for `membership.grace`, and its agent does not answer. The action's outcome is unknown.
	CodeNodeLost = "node_lost"
	// The server has restarted, but [the restart has caused a problem](config-checks.md). For example, the server is empty
	// although persistence is on.
	// Data: node, harm (the kind of problem), setting, cause, advice.
	CodeStartedBadly = "started_badly"
	// The server was stopped, and is known not to have started again. For example, its unit has failed.
	// Data: after_step (true if the health check has found it), instead (what helps if a retry cannot), message, proof, log_command, log_place, log_entry.
	CodeServerDown = "server_down"
	// The server of a former primary was not started, because another member has been promoted, or cannot say that it has not.
	// Data: node, primary (the promoted member), silent (the member that cannot say), repair.
	CodePrimaryReplaced = "primary_replaced"
	// A hand-over has failed after it may have [stopped writes](../tasks/write-outages.md). The agent does not repeat the hand-over until
	// a person retries the run. Data: message.
	CodeHandOverFailed = "hand_over_failed"
	// The datastore has neither carried out a hand-over nor given it up, so the role [may still move](../tasks/write-outages.md#a-hand-over-with-an-unknown-result).
	// The agent does not repeat the hand-over until a person retries the run. Data: message.
	CodeHandOverUnknown = "hand_over_unknown"
	// A hand-over could give the role to a release series that [another replica cannot follow](../tasks/upgrade-series.md#mixed-series-of-redis).
	// The agent refuses it before writes pause. Data: message.
	CodeStrandsReplica = "strands_replica"
	// The action did not stop the server, because other work was under way, the hand-over could not begin, or the command in
	// `replace.restart` asked for a later try. The run waits, and uses up no attempt. The node fails only if its step is
	// postponed 60 times. Data: message.
	CodePostponed = "postponed"
	// The action's payload cannot be stored. It is nested more than 64 levels deep, exceeds 256 KiB, or contains a NUL byte.
	CodeBadPayload = "bad_payload"
	// The action was not sent. Its evaluated arguments are nested more than 64 levels deep, exceed 1 MiB, or contain a NUL byte.
	CodeBadArgs = "bad_args"
	// The step's payload or arguments would make the node's record larger than 1 MiB, or 2 MiB in a rollback and 3 MiB in a cleanup. They are left out, and the step is not tried again.
	CodeRecordTooLarge = "record_too_large"
	// The primary store rejected a record. A node's record is then stored without payload and output. If the rejected record is the run's
	// own, the run ends, unless the store also rejects the run's final state.
	CodeNotStorable = "record_not_storable"

	CodeForgotten      = "forgotten"       // The agent has no record of an action that it accepted earlier.
	CodeJournalChanged = "journal_changed" // The agent has lost its journal.
	CodeTermRefused    = "term_refused"    // The agent refuses the leader's requests, because the agent has recorded an impossibly high election term.
	CodeConflict       = "conflict"        // The agent has another action with this id.
)

// Errors of nodes.
const (
	CodeHealthTimeout  = "health_timeout"  // The node did not pass its health check in time after its steps.
	CodeHealthLost     = "health_lost"     // The node passed a stage, but did not stay `HEALTHY`. Data: stage, timeout, status, status_reason, restarted.
	CodeNoEffect       = "no_effect"       // The condition in the step's `wait_for` was not met within the step's `timeout`. Data: step, wait_for, timeout, why.
	CodeUnsettled      = "unsettled"       // An earlier action may still be running on the node.
	CodeRollbackFailed = "rollback_failed" // A stage could not be rolled back on the node. Data: stage, error.
	CodeCleanupFailed  = "cleanup_failed"  // A stage with `always` failed on the node. Data: stage, error.

	// The step was not started. The node does not report the `start_id` or `boot_id` that the step's `wait_for` needs. Data: step,
	// wait_for, fact (the missing fact).
	CodeCannotObserve = "cannot_observe"
)

// Errors of expressions.
//
// These errors can appear on a node, a stage or a run.
const (
	// An expression failed for a reason other than a missing fact. Data: part and check (if the expression is a health check).
	CodeExpression  = "expression_error"
	CodeFactsAbsent = "facts_absent" // An expression needs a fact that has been missing for two minutes, although the node's agent answers.
	CodeUndecidable = "undecidable"  // An expression needs a fact from a node that has been unreachable or down for `membership.grace`.
)

// Errors of stages and runs.
const (
	CodeNoTargets        = "no_targets"        // A stage selects no nodes.
	CodeGuardTimeout     = "guard_timeout"     // A stage's guard did not become true in time. Data: why (the guard's last result).
	CodeRestored         = "restored"          // The primary store was restored from a backup. The run pauses.
	CodeMaxFailures      = "max_failures"      // More nodes failed than a stage allows.
	CodeNodesFailed      = "nodes_failed"      // The run reached its end with failed nodes that `pick` did not replace.
	CodeApprovalRejected = "approval_rejected" // An operator rejected the run, or one of its stages.
	CodeApprovalTimeout  = "approval_timeout"  // Nobody approved in time.
	CodeRunTimeout       = "run_timeout"       // The run took longer than its `timeout`. It pauses.
	CodeNodeAdded        = "node_added"        // A node joined during the run, and the playbook's `membership` says to `pause` or `fail` in that case.
	CodeNodeRemoved      = "node_removed"      // A node was removed during the run, and the playbook's `membership` says to `pause` or `fail` in that case.

	// A server has come back with [a setting that nobody predicted](config-checks.md#a-change-that-nobody-predicted). The run pauses,
	// and a resume accepts the change. As a warning, it names such changes from earlier runs.
	// Data: node, changes (each with `node`, `name`, `predicted`, `seen`, `hidden`, `kept` and `seen_ts`), earlier (true in the warning).
	CodeUnpredicted = "unpredicted"
	// The check at the end of the run failed. Either a node is no longer healthy, or a node was restarted or rebooted but still reports
	// that it needs a restart or reboot, or a shard is split, or a shard no longer takes writes.
	// Data: timeout, nodes (the number of nodes), named (a sample of the nodes, each with `node`, and either `status` and
	// `status_reason`, or `need` and `why`, or `split`, or `writes`).
	CodeFinalCheck = "final_check"
	// A hold has ended early. Data: why (`gave_up`, `silent` or `superseded`).
	CodeHoldWithdrawn = "hold_withdrawn"
	// The run timed out while a safety rule prevented it from stopping the next node.
	// Data: stage, timeout, on_timeout, why (`max_unavailable`, `copies`, `failover` or `unsafe_to_stop`).
	CodeLimitTimeout = "limit_timeout"
	// A step would affect a neighbour on the node's [machine](shared-machines.md), and the run could not hold that neighbour, or the neighbour has not come back.
	// Data: machine, cluster, neighbour, run (of its hold), acted (true if the step has begun), released (true if the run is a hold), and either error or wait and timeout.
	CodeNeighbourFailed = "neighbour_failed"
	// A stage with `pick` cannot get enough nodes. Data: at_least, picked (the most nodes that the stage can get), nodes (the number of
	// nodes in the stage), failed (the number of failed nodes).
	CodePickTooFew = "pick_too_few"
	// The run ended with unfinished nodes. Either a retry left them out, or an operator accepted them before all their steps had run.
	// Data: nodes (the number of unfinished nodes).
	CodeNodesLeft = "nodes_left"
	// The steps in `maintenance.enter` failed.
	// Data: node and error (of the last failed step).
	CodeMaintenanceFailed = "maintenance_failed"
	// The cluster may still be in maintenance mode. There are three possible causes: the run gave up on `maintenance.exit`, a
	// `maintenance.enter` action outlasted the run, or the store was restored from a backup.
	// Data: node, error, restored, before (the run's earlier error).
	CodeMaintenanceLeftOn = "maintenance_left_on"
	// A node went down during maintenance, and did not come back in time. Data: node, timeout.
	CodeMaintenanceTimeout = "maintenance_timeout"
)

// Plans that are not complete.
const (
	CodePlanTime = "plan_time" // There was not enough time for the whole plan. Data: within (the time limit).
	// The run would never end. Data: steps (the number of simulation steps), stage, wait (what the run would wait for).
	CodePlanEndless = "plan_endless"

	// The plan cannot tell whether a stage will find enough nodes, because its expressions cannot be evaluated for some nodes yet.
	// Data: stage, undecided, at_least and picked (if the stage has `pick`).
	CodePlanUndecided = "plan_undecided"
)

// Warnings of plans and starts.
const (
	// An expression tests for a role that no node of the cluster has. A role of the drivers, such as `PRIMARY`, counts only if the nodes use other names. Data: role, path, roles (the roles that the nodes do have).
	CodeUnseenRole = "unseen_role"
	// A stage restarts nodes that report no `start_id`, so the run cannot confirm that they restarted.
	// Data: stage, count, nodes, settle.
	CodeUnseenStart = "unseen_start"
	// A shard needs all of its copies. The run stops these copies one at a time, and the shard is wholly or partly unavailable each time.
	// Data: stage, shard (empty if the whole cluster counts as one shard), copies, needs (the number of copies required), count (the
	// number of such shards), described (true if a `downtime` warning says which requests fail or wait).
	CodeNoSpareCopy = "no_spare_copy"
	// Stopping a node will interrupt clients, and waiting would not avoid the interruption.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeDowntime = "downtime"
	// Stopping a node has a risk that the driver cannot rule out. For example, a standby may miss the log that it needs to catch up.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeRisk = "risk"
	// An upgrade to another release series has a [point of no return](../tasks/upgrade-series.md#the-point-of-no-return). Data: point.
	CodeNoReturn = "no_return"
	// A node's server would not come back well from a reboot. Data: node, why (the reason), others (a sample of other affected nodes),
	// count (the number of affected nodes).
	CodeBadBoot = "bad_boot"
	// A primary has replicas, but cannot hand its role over to any of them. The built-in playbooks skip this primary. Data: node, why
	// (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeNoHandOver = "no_hand_over"
	// A hold is refused because the node is a primary, and its agent's configuration does not allow a hand-over.
	// Data: node, why.
	CodeKeepsRole = "keeps_role"
	// A step reboots a machine that also hosts another node.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeSharedReboot = "shared_reboot"
	// A primary is down or may be down, and no other node has its role. Data: nodes (a sample of the nodes), count (their total number),
	// uncertain (a sample of the nodes that are not known to be
	// down, each with `node`, `status`, `status_reason`, `hangs`).
	CodePrimaryDown = "primary_down"
	// A stage takes a primary out of service before the other nodes. Data: stage, node.
	CodePrimaryFirst = "primary_first"
	// An action's program or configuration differs between nodes.
	// Data: action, part (`program` or `action`), groups (a sample of the variants, each with `digest`, `nodes`, `count`), count.
	CodeNodesDiffer = "nodes_differ"
	// The attempts of one step ran different programs or configurations. This warning is added during the run.
	// Data: stage, step, part, node, digest, other_node, other_digest.
	CodeRanDifferently = "ran_differently"
	// The run uses an earlier revision of a built-in playbook, because some replicore processes are too old for the latest revision.
	// Data: playbook, revision (the latest revision), used (the revision that the run uses), replicas.
	CodeEarlierRevision = "earlier_revision"
	// An action succeeded, but skipped part of its work or could not verify it. This warning is added during the run.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeActionWarns = "action_warns"
	// The plan of the run shows a failure, which an earlier step, an earlier run or waiting could still remove. Data: error.
	CodeMayFail = "may_fail"
	// A node has changed its shard or its source, and no hand-over of the run explains that. This warning is added during the run.
	// Data: node, shard, former_shard (only if the shard has changed), source, former_source (both empty for a primary).
	CodeNodeMoved = "node_moved"
	// The playbook revision was stored with `defaults: 1`, or is revision 1 of a built-in playbook. It now runs with today's rules.
	// A run that began under the earlier rules pauses once with this code. An open run whose stops were not checked only warns.
	// Data: playbook, revision, used (the built-in revision whose rules apply), pauses (until the run has paused for the change), checks
	// (only the checks of its stops are new).
	CodeRulesChanged = "rules_changed"
)

// Why a node is in its state.
//
// These causes are not failures of the node.
const (
	CauseNoStage      = "no_stage"      // No stage selected the node.
	CauseNotPicked    = "not_picked"    // The stage had picked enough other nodes. Data: stage.
	CauseRecovered    = "recovered"     // The node was down when it entered its batch, and has recovered since. The run waits until it is safe to stop the node.
	CauseRoleChanged  = "role_changed"  // The node's role has changed, so it no longer matches the stage's `targets`. Data: stage, role.
	CauseFailedBefore = "failed_before" // The node failed in an earlier stage, and that stage's `pick` chose another node instead. Data: stage.
	// The run was limited to other nodes. Data: where, named (the number of nodes named in the request), error.
	CauseSubset       = "subset"
	CauseRunFailed    = "run_failed"    // The run failed before it finished its work on the node.
	CauseRunCancelled = "run_cancelled" // The run was cancelled before it finished its work on the node.
	CauseBeforeStep   = "before_step"   // The run ended before this step started on the node. Data: stage, step.
	CauseBeforeHealth = "before_health" // The run ended before the node's health check. Data: stage.
	// The node has passed a stage, and waits for its next one. Data: after (the stage that the node has passed).
	CauseBetween       = "between_stages"
	CauseJoined        = "joined"         // The node joined during the run. Data: policy (if the playbook's `membership` left the node out).
	CauseRemoved       = "removed"        // The node is no longer registered in etcd, and its agent does not answer.
	CauseReturned      = "returned"       // The node was removed, and is back.
	CauseRetried       = "retried"        // An operator retried the node.
	CauseReopened      = "reopened"       // The node takes part in a rollback or a cleanup. Data: pass, stage.
	CauseResolved      = "resolved"       // An operator set the node's outcome with `run resolve`.
	CauseNodeForgotten = "node_forgotten" // An operator removed the node with `node forget`. The run stops waiting for its actions.
	CauseDisabled      = "disabled"       // An operator disabled the node. Data: by (the operator), reason.
	CauseNotNeeded     = "not_needed"     // The node did not need a restart or reboot. Data: need, unwatched (the driver, if the agent watches no files).
	CauseNeededLater   = "needed_later"   // The node needs a restart or reboot, but the need arose only after the run had begun. Data: need.

	CauseTurnReturned   = "turn_returned"   // The node left its batch to wait for the turn of its machine, or to let another run have it. A later batch continues at the same step.
	CauseNeighbourStays = "neighbour_stays" // The machine also has a primary that may neither hand its role over nor stop in place. Data: cluster, neighbour.
	CauseRebootedWith   = "rebooted_with"   // The machine has already rebooted for another of its nodes. Data: cluster, neighbour.
)

// Why a node does not count as healthy.
const (
	CauseNoAnswer     = "no_answer"     // The agent did not answer in time.
	CauseStatus       = "status"        // The node's status is not `HEALTHY`. Data: status, explained (if the server or its log reports the cause).
	CauseCheckFalse   = "check_false"   // The health check is false. Data: check, part, also_false, values, status, false_for.
	CauseNotInEffect  = "not_in_effect" // The datastore has not restarted, or the machine has not rebooted. Data: status.
	CauseNotRestarted = "not_restarted" // The action should restart the node, but no restart has been observed yet. The run waits a while for the restart.
	CauseNotEnded     = "not_ended"     // The agent has not reported the end of the action.
	CauseNotSettled   = "not_settled"   // The node has not been healthy for long enough.
)

// Why a run waits for a node.
const (
	CauseKeyGone = "key_gone" // The node is no longer registered in etcd. If it is not back when the wait ends, it counts as removed.
	CauseLocked  = "locked"   // Another run is working on the node. Data: run.

	// The stage's limit on unavailable nodes has been reached.
	// Data: max_unavailable, default (if the playbook sets no limit), group (if the limit applies to a group), nodes, out (the number of
	// nodes out of service), named (a sample of the nodes, each with `node`, `status`, `status_reason`, `run`, `unsettled`,
	// `restart_cures`), spread (if the limit applies to the copies of one shard).
	CauseMaxUnavailable = "max_unavailable"
	// The next batch would leave a shard with too few healthy copies.
	// Data: shard, copies, healthy, needed, next (the node to take out), named (some missing copies, with `node`, `status`,
	// `status_reason`, `disabled`, `run`).
	CauseCopies = "copies"
	// A primary is down or may be down, and its failover has not happened. Data: primary, status, status_reason, hangs, shard, next (the
	// node to take out).
	CauseFailover = "failover"
	// A shard [is split](../tasks/split-brain.md): it takes writes on several sides. Data: shard, sides (each with the `nodes` that
	// take writes, and their `count`), stray (a node of the smallest side), tie (true if no side is the largest), repair, unsettled (true while the cause may
	// be a hand-over), silent (a node that no longer reports), silent_ts (since when), cluster (with silent), next (the node to take out).
	CauseSplit = "split"
	// A shard took writes when the run began, and [has an alarm](../tasks/write-outages.md#what-a-run-does-about-it) because it takes none now.
	// Data: shard, since, witness (the node that reports the cause), cause, advice, next (the node to take out).
	CauseWritesDown = "writes_down"
	// The node's driver or probe reports that the node is not safe to stop now. Data: next (the node), why (the reported reason).
	CauseUnsafeToStop = "unsafe_to_stop"
	// A hand-over or a stop would break [other work](other-work.md), such as a backup. The wait has no deadline.
	// Data: next (the node), why (the work), kind, work_since, advice, overdue (true after 10 minutes), silent (the node, if this is
	// only its last report), cluster and silent_ts (if its agent does not answer, and since when).
	CauseOtherWork = "other_work"
	// A primary cannot begin its hand-over, for example because no replica has caught up. Data: next (the node), why.
	CauseHandOverBlocked = "hand_over_blocked"
	// Another run works on a [shared machine](shared-machines.md) in a cluster that this run needs too. Data: next (the node), machine,
	// cluster, run, its_machine.
	CauseMachineTurn = "machine_turn"
	// The run waits for a neighbour on the machine of its node. Data: machine, cluster, neighbour, run (of its hold), phase, wait (what
	// that hold waits for).
	CauseNeighbour = "neighbour"
	// The control plane cannot spare one of its machines now. Data: down (its members that do not serve), replicas and replicas_before, or
	// run (which has a server stopped), or stopping (a node on another of its machines).
	CauseControlPlane = "control_plane"
)

// Rejected starts and commands.
//
// The API answers with these codes.
const (
	CodePlaybookNotFound = "playbook_not_found" // The playbook or its revision does not exist. Data: playbook, revision.
	// The request names an object that does not exist. Data: run and node (if the request is a command).
	CodeNoSuchNode = "not_found"
	CodeBadValue   = "bad_value" // A value in the request is not allowed. Data: field, allowed.
	CodeNoNodes    = "no_nodes"  // The cluster has no known nodes. Data: cluster, meant (a cluster with a similar name).
	CodeBadWhere   = "bad_where" // The request's `where` expression does not compile, or cannot be evaluated. See `problems`.
	// The request names nodes that the cluster does not have. Data: cluster, nodes (a sample of the nodes), count (their total number).
	CodeUnknownNodes = "unknown_nodes"
	// No node matches the request's `where` and `nodes`. Data: cluster, where, of (the number of nodes that were considered).
	CodeNoneSelected = "none_selected"
	CodeFrozen       = "frozen"       // The cluster is frozen. Data: cluster, freeze, why, until.
	CodeClusterBusy  = "cluster_busy" // Another run is using the cluster, and the request has `if_busy: fail`. Data: cluster, run.
	CodeQueueFull    = "queue_full"   // The cluster's [queue](starts.md#the-queue) is full. Data: cluster, run (the one that is in the way), count.
	// The state of the run or node does not allow the command. Data: verb (the refused command), state, allowed.
	CodeWrongState     = "wrong_state"
	CodeNothingToRetry = "nothing_to_retry" // No node of the run can be retried. Data: run, state, unsettled, failed (if the retry was limited to failed nodes).
	CodeNodePresent    = "node_present"     // A node cannot be forgotten while its agent is registered. Data: cluster, node.
	// An existing hold on the node prevents the request. Data: hold, verb (the refused command), count (if the node has too many holds).
	CodeHeld           = "held"
	CodeNotHeld        = "not_held"         // There is no hold to release. Data: cluster, node.
	CodeHoldNotAllowed = "hold_not_allowed" // A node requested a hold on itself, but the cluster's document does not set `nodes_may_hold`. Data: cluster, node.
	CodeNoHolder       = "no_holder"        // Only a hold can have `wait_for: release`. Data: playbook.
	// The hold should end with a reboot, but a reboot would go undetected, because the node is unreachable or reports no `boot_id`. Data:
	// node, status.
	CodeNoBootID     = "no_boot_id"
	CodeNotSupported = "not_supported" // This version does not support the request. Data: verb (the refused command).
	CodeNotLeading   = "no_leader"     // No replicore process is the leader at the moment. Try again. The message says why the answering process is not ready.

	// The params are not valid for the playbook: see `problems`. Possible causes include an empty required param, a key without a value,
	// and an unescaped invisible character.
	CodeBadParams = "bad_params"
	// Stopping a node would lose data, as with a standalone Redis server that has persistence switched off. If the risk arises
	// during a run, the step waits. `--override data_loss` turns the refusal into a warning.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes), is_stray (true if
	// the node is the stray node of a split), also (the `code` and `data` of each further reason that refuses the start).
	CodeDataLoss = "data_loss"
	// Restarting a server [would cause a problem](config-checks.md). If the risk arises during a run, the node fails
	// before its server is stopped. `--override bad_start` turns the refusal into a warning.
	// Data: node, harm (the kind of problem), setting, cause, advice, others (a sample of other nodes with this problem), count (the
	// number of affected nodes), step (during a run), at_stop (in a warning: an earlier step may repair it, and otherwise the stop is refused),
	// on_all (all nodes have a change that cannot be made node by node).
	CodeBadStart = "bad_start"
	// The run is [certain to fail](../tasks/plan.md#the-verdict), so it was not created. No override lifts this. Data: error.
	CodeWouldFail = "would_fail"
	// An upgrade, patch or reboot would affect another server on the same machine, and the run [cannot hold that server](shared-machines.md#what-is-refused).
	// `--override shared_machine` turns the refusal into a warning.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeSharedMachine = "shared_machine"
	// A hand-over would leave a logical replication slot behind, so that its consumer misses changes. `--override lost_slot` turns the
	// refusal into a warning.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeLostSlot = "lost_slot"
	// A built-in action is not safe on a node, because the driver does not support the topology or the systemd unit is wrong. This
	// refusal cannot be overridden.
	// Data: node, why (the reason), others (a sample of other affected nodes), count (the number of affected nodes).
	CodeUnsupported = "unsupported"
	// Some of the nodes in the request are disabled.
	// Data: cluster, disabled (a sample of the nodes, each with `node`, `reason`, `by`), count.
	CodeNodesDisabled = "nodes_disabled"
	// The request's `where` expression needs facts that a node does not report. The response names the node and the facts.
	// Data: cluster, where, undecided (a sample of the nodes, each with `node`, `error`, `status`, `status_reason`), count.
	CodeNodesUndecided = "nodes_undecided"
	// The playbook uses an action that is missing on some agents of the cluster. No run was created.
	// Data: cluster, unknown (each with `action`, `stage`, `step`, `nodes`, `count`, and the total number of nodes in `of`), known (the
	// actions that the agents do have).
	CodeUnknownAction = "unknown_action"
	// A step passes an argument that an agent's config file does not allow. No run was created.
	// Data: node, stage, step, error.
	CodeArgumentRefused = "argument_refused"
	// A step passes a secret that an agent's config file does not [give to the step's action](actions.md#which-action-gets-a-secret).
	// No run was created. Data: node, stage, step, action, secret, line (what the action needs in that file).
	CodeSecretNotGiven = "secret_not_given"
	// The primary's role [cannot move](../tasks/switchover.md) as requested. No run was created.
	// Data: from, to, why.
	CodeNoSwitchover = "no_switchover"
	// A node cannot take the requested [step to another release series](../tasks/upgrade-series.md#what-refuses-the-upgrade). No run was
	// created. This refusal cannot be overridden. Data: node, why (the reason), others (a sample of other affected nodes), count (the
	// number of affected nodes), cluster (in a campaign).
	CodeNoUpgrade = "no_upgrade"
	// An agent is more than one release older than the leader, and gets no new work. No override skips this. A run that is already open
	// pauses when the node's turn comes. Data: node, version, others (a sample of other such nodes), count.
	CodeAgentTooOld = "agent_too_old"
	// The document or run needs a feature that some replicore processes or agents lack. The message says which of them to upgrade.
	// Data: run, playbook, revision, replicas, feature and unknown (if agents lack the feature).
	CodeUnknownFeature = "unknown_feature"
	// A node named in the request cannot be retried. The node is done, was removed, may still be running an action, or did not fail
	// in the paused run's current stage. A retry with another revision also refuses disabled nodes. If such a retry merely leaves nodes
	// out, this code is a warning.
	// Data: run, node, state, why (`state`, `unsettled`, `removed`, `stage`, `disabled` or `successor`), successor (the run that has taken the node).
	CodeNotRetried = "not_retried"
	// A run must end before it can be retried with another revision.
	// Data: run, state, revision.
	CodeKeepsRevision = "keeps_revision"
	// A later run has already retried the node with the requested revision. If other nodes remain to be retried, this code is only a
	// warning.
	// Data: run (the later run), node, state, revision.
	CodeAlreadyRetried = "already_retried"
	// You cannot approve a run that you requested. Retrying the run or applying its schedule also counts as requesting it.
	// Data: run, requested_by, actor.
	CodeOwnRequest = "own_request"
)
