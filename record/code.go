package record

// Codes are stable: programs may rely on them. An agent's error keeps the code that its agent gave.
//
// make generated writes docs/reference/codes.md from the comments of code*.go. The first line above a block is a heading. The comment
// of a constant says what it means and, after "Data:", which keys its data has.

// Errors of actions.
const (
	CodeExit         = "exit"          // The command exited with a status other than 0.
	CodeExpect       = "expect_false"  // The step's `expect` is false. Data: expect, values, failed_with (the action's own error).
	CodeTimeout      = "timeout"       // The attempt did not end within the step's `timeout`.
	CodeCancelled    = "cancelled"     // An operator cancelled the run. The run has this code too.
	CodeFailed       = "failed"        // The agent reported a failure without a code.
	CodeLost         = "lost"          // The action was running when its agent stopped.
	CodeNeverStarted = "never_started" // The action was still queued when its agent stopped, or its cancel reached the agent first.
	CodeRejected     = "rejected"      // The agent does not know the action, or cannot read its arguments. The step is not tried again.
	CodeUnreachable  = "unreachable"   // The agent does not answer, or belongs to another node. Nothing was sent.
	CodeUnknown      = "unknown"       // It is unknown how, or whether, the action ended.

	// The agent lacks a secret that the arguments name, or cannot read it. The command was not started.
	// Data: feature (if the agent's version does not know secrets).
	CodeSecret = "secret_unavailable"
	// The agent was silent for `lost_after`, or during a step of maintenance. The action's end is unknown. Data: lost_after.
	CodeAgentLost = "agent_lost"
	// The node's key has been gone for the grace period, and its agent does not answer. The action's end is unknown.
	CodeNodeLost = "node_lost"
	// The payload cannot be stored. It has more than 64 levels, more than 256 KiB, or a NUL.
	CodeBadPayload = "bad_payload"
	// The resolved arguments have more than 64 levels, more than 1 MiB, or a NUL. Nothing was sent.
	CodeBadArgs = "bad_args"
	// The step's payload or arguments would make the node's record larger than 1 MiB. They are left out, and the step is not tried again.
	CodeRecordTooLarge = "record_too_large"
	// The primary store refuses a record. A node's record is stored without payload and output; a run ends as far as that can be stored.
	CodeNotStorable = "record_not_storable"

	CodeForgotten      = "forgotten"       // The agent does not know an action that it had accepted.
	CodeJournalChanged = "journal_changed" // The agent has lost its journal.
	CodeTermRefused    = "term_refused"    // The agent refuses the leader. It knows a term that no election can have reached.
	CodeConflict       = "conflict"        // The agent has another action with this id.
)

// Errors of nodes.
const (
	CodeHealthTimeout  = "health_timeout"  // The node was not healthy in time after its steps.
	CodeHealthLost     = "health_lost"     // The node passed a stage, and did not stay `HEALTHY`. Data: stage, timeout, status, status_reason, restarted.
	CodeNoEffect       = "no_effect"       // The step's `wait_for` did not happen within its `timeout`. Data: step, wait_for, timeout, why.
	CodeUnsettled      = "unsettled"       // An earlier action may still be running on the node.
	CodeRollbackFailed = "rollback_failed" // A stage could not be rolled back on the node. Data: stage, error.
	CodeCleanupFailed  = "cleanup_failed"  // A stage with `always` failed on the node. Data: stage, error.

	// The step was not started. The node does not report the `start_id` or `boot_id` that its `wait_for` needs. Data: step, wait_for, fact.
	CodeCannotObserve = "cannot_observe"
)

// Errors of expressions.
//
// A node, a stage or a run can have them.
const (
	CodeExpression  = "expression_error" // An expression failed, and not for an absent fact. Data: part and check (of a health check).
	CodeFactsAbsent = "facts_absent"     // An expression needs a fact that has been absent for two minutes, although the node answers.
	CodeUndecidable = "undecidable"      // An expression needs a fact of a node that has been silent or down for the grace period.
)

// Errors of stages and runs.
const (
	CodeNoTargets        = "no_targets"        // A stage has no targets.
	CodeGuardTimeout     = "guard_timeout"     // A stage's guard did not become true in time. Data: why (its last result).
	CodeNoCopies         = "no_copies"         // Only from earlier versions: a stage has `min_healthy_copies`, and no node reports shards. Data: stage.
	CodeRestored         = "restored"          // The primary store was restored from a backup. The run pauses.
	CodeMaxFailures      = "max_failures"      // More nodes failed than a stage allows.
	CodeNodesFailed      = "nodes_failed"      // The run reached its end with failed nodes that `pick` did not replace.
	CodeApprovalRejected = "approval_rejected" // An operator rejected the run, or one of its stages.
	CodeApprovalTimeout  = "approval_timeout"  // Nobody approved in time.
	CodeRunTimeout       = "run_timeout"       // The run took longer than its `timeout`. It pauses.
	CodeNodeAdded        = "node_added"        // A node appeared, and the playbook says `pause` or `fail`.
	CodeNodeRemoved      = "node_removed"      // A node was removed, and the playbook says `pause` or `fail`.

	// A hold has ended early. Data: why (`gave_up`, `silent` or `superseded`).
	CodeHoldWithdrawn = "hold_withdrawn"
	// The cluster could not spare a node for too long. Data: stage, timeout, on_timeout, why (`max_unavailable`, `copies`, `failover` or `unsafe_to_stop`).
	CodeLimitTimeout = "limit_timeout"
	// A stage with `pick` cannot get enough nodes. Data: at_least, picked (the most that it can get), nodes (of the stage), failed.
	CodePickTooFew = "pick_too_few"
	// The run reached its end with nodes that are not done. A retry left them out, or they were accepted with work left. Data: nodes.
	CodeNodesLeft = "nodes_left"
	// The `enter` of maintenance failed. Data: node and error (of the last failed step).
	CodeMaintenanceFailed = "maintenance_failed"
	// The `exit` of maintenance failed for good, an action of `enter` ended after the run, or the store was restored.
	// Data: node, error, restored, before (the run's earlier error).
	CodeMaintenanceLeftOn = "maintenance_left_on"
	// A node went down during maintenance, and did not come back in time. Data: node, timeout.
	CodeMaintenanceTimeout = "maintenance_timeout"
)

// Plans that are not complete.
const (
	CodePlanTime    = "plan_time"    // There was not enough time for the whole plan. Data: within.
	CodePlanEndless = "plan_endless" // The run would never end. Data: steps, stage, wait.

	// It is unknown whether a stage finds the nodes that it needs, because some cannot be decided yet.
	// Data: stage, undecided, at_least and picked (with `pick`).
	CodePlanUndecided = "plan_undecided"
)

// Warnings of plans and starts.
const (
	// An expression compares a role with one that no node of the cluster has. Data: role, path, roles (those that nodes have).
	CodeUnseenRole = "unseen_role"
	// A stage restarts nodes that report no `start_id`. Data: stage, count, nodes, settle.
	CodeUnseenStart = "unseen_start"
	// A shard has no copy to spare. It will be unavailable while each of its nodes is out of service, one at a time.
	// Data: stage, shard (empty for the cluster), copies, needs, count (of such shards).
	CodeNoSpareCopy = "no_spare_copy"
	// Clients will notice when a node stops, and waiting does not change that. Data: node, why, others (some more nodes), count.
	CodeDowntime = "downtime"
	// A primary with replicas cannot hand its role over, so the built-in playbooks leave it out. Data: node, why, others (some more nodes), count.
	CodeNoHandOver = "no_hand_over"
	// The agent of a primary does not allow its hand-over. That refuses a hold. Data: node, why.
	CodeKeepsRole = "keeps_role"
	// A step reboots a machine that has another node. Data: node, why, others (some more nodes), count.
	CodeSharedReboot = "shared_reboot"
	// A primary is down, and no other node has its role. Data: nodes (some), count, wait (how long the run waits for a failover, if a person starts it).
	CodePrimaryDown = "primary_down"
	// A stage takes a primary out of service before the other nodes. Data: stage, node.
	CodePrimaryFirst = "primary_first"
	// Nodes have different digests for an action. Data: action, part (`program` or `action`), groups (some, each with `digest`, `nodes`, `count`), count.
	CodeNodesDiffer = "nodes_differ"
	// Attempts of one step had different digests. A run gets this warning while it works. Data: stage, step, part, node, digest, other_node, other_digest.
	CodeRanDifferently = "ran_differently"
	// An agent is so old that its built-in actions take a failure of apt for success. Data: node, why, others (some more nodes), count.
	CodeHidesAptFailures = "hides_apt_failures"
	// An action has succeeded, but has left something out or could not check it. A run gets this warning while it works.
	// Data: node, why, others (some more nodes), count.
	CodeActionWarns = "action_warns"
	// A revision keeps the earlier defaults that it was applied with.
	// Data: playbook, revision, lacks (each with `message`, `code`, `stages`), pinned (if a schedule names the revision).
	CodeOldDefaults = "old_defaults"
)

// Why a node is in its state.
//
// These causes are not failures of the node.
const (
	CauseNoStage       = "no_stage"       // No stage was for the node.
	CauseNotPicked     = "not_picked"     // The stage had picked enough other nodes. Data: stage.
	CauseRecovered     = "recovered"      // A batch took the node while it was down. It is healthy now, and waits until the cluster can spare it.
	CauseRoleChanged   = "role_changed"   // The node's role has changed, so the stage is no longer for it. Data: stage, role.
	CauseFailedBefore  = "failed_before"  // The node failed in an earlier stage, where `pick` replaced it. Data: stage.
	CauseSubset        = "subset"         // The run was started for other nodes. Data: where, named (how many), error.
	CauseRunFailed     = "run_failed"     // The run failed first.
	CauseRunCancelled  = "run_cancelled"  // The run was cancelled first.
	CauseBeforeStep    = "before_step"    // The run ended before this step of the node. Data: stage, step.
	CauseBeforeHealth  = "before_health"  // The run ended before the node's health check. Data: stage.
	CauseBetween       = "between_stages" // The node has passed a stage, and waits for its next one. Data: after.
	CauseJoined        = "joined"         // The node appeared during the run. Data: policy (if that left it out).
	CauseRemoved       = "removed"        // The node's key is gone, and its agent does not answer.
	CauseReturned      = "returned"       // The node was removed, and is back.
	CauseRetried       = "retried"        // An operator retried the node.
	CauseReopened      = "reopened"       // The node takes part in a rollback or a cleanup. Data: pass, stage.
	CauseResolved      = "resolved"       // An operator decided how the node ended.
	CauseNodeForgotten = "node_forgotten" // An operator forgot the node. The run stops waiting for its actions.
	CauseDisabled      = "disabled"       // An operator disabled the node. Data: by, reason.
)

// Why a node does not count as healthy.
const (
	CauseNoAnswer     = "no_answer"     // The agent did not answer in time.
	CauseStatus       = "status"        // The node's status is not `HEALTHY`. Data: status.
	CauseCheckFalse   = "check_false"   // The health check is false. Data: check, part, also_false, values, status, false_for.
	CauseNotInEffect  = "not_in_effect" // The datastore has not restarted, or the machine has not rebooted. Data: status.
	CauseNotRestarted = "not_restarted" // The action restarts the node, and that was not seen yet. The run waits a while for it.
	CauseNotEnded     = "not_ended"     // The agent has not reported the end of the action.
	CauseNotSettled   = "not_settled"   // The node has not been healthy for long enough.
)

// Why a run waits for a node.
const (
	CauseKeyGone = "key_gone" // The node's key is gone. It counts as removed when the wait ends.
	CauseLocked  = "locked"   // Another run is working on the node. Data: run.

	// As many nodes are out of service as the stage allows. Data: max_unavailable, default (if the playbook sets no limit),
	// group (if the limit is a group's), nodes, out, named (some, with `node`, `status`, `status_reason`, `run`, `unsettled`).
	CauseMaxUnavailable = "max_unavailable"
	// The next batch would leave a shard too few healthy copies. Data: shard, copies, healthy, needed, next (the node to take out),
	// named (some missing copies, with `node`, `status`, `status_reason`, `disabled`, `run`).
	CauseCopies = "copies"
	// A primary is down, and its failover has not happened. Data: primary, status, status_reason, shard, next (the node to take out),
	// goes_on_ts (when the run goes on without a failover).
	CauseFailover = "failover"
	// The driver or probe of the node objects to a stop. Data: next (the node), why (its words).
	CauseUnsafeToStop = "unsafe_to_stop"
)

// Rejected starts and commands.
//
// The API answers with these codes.
const (
	CodePlaybookNotFound = "playbook_not_found" // The playbook or its revision does not exist. Data: playbook, revision.
	CodeNoSuchNode       = "not_found"          // What the request names does not exist. Data: run and node (of a command).
	CodeBadValue         = "bad_value"          // A value in the request is not allowed. Data: field, allowed.
	CodeNoNodes          = "no_nodes"           // The cluster has no known nodes. Data: cluster, meant (a cluster with a similar name).
	CodeBadWhere         = "bad_where"          // The `where` of a start does not compile, or fails. See `problems`.
	CodeUnknownNodes     = "unknown_nodes"      // A start names nodes that the cluster does not have. Data: cluster, nodes (some), count.
	CodeNoneSelected     = "none_selected"      // The `where` and the nodes of a start select no node. Data: cluster, where, of.
	CodeFrozen           = "frozen"             // The cluster is frozen. Data: cluster, freeze, why, until.
	CodeClusterBusy      = "cluster_busy"       // The start has `if_busy: fail`, and another run is in the way. Data: cluster, run.
	CodeWrongState       = "wrong_state"        // The state of the run or node does not allow the command. Data: verb, state, allowed.
	CodeNothingToRetry   = "nothing_to_retry"   // No node of the run can be retried. Data: run, state, unsettled, failed (only those were asked for).
	CodeNodePresent      = "node_present"       // A registered node cannot be forgotten. Data: cluster, node.
	CodeHeld             = "held"               // A hold is in the way. Data: hold, verb, count (of too many).
	CodeNotHeld          = "not_held"           // There is no hold to release. Data: cluster, node.
	CodeHoldNotAllowed   = "hold_not_allowed"   // The cluster's document lacks `nodes_may_hold`. Data: cluster, node.
	CodeNoHolder         = "no_holder"          // Only a hold can have `wait_for: release`. Data: playbook.
	CodeNoBootID         = "no_boot_id"         // A hold could not see its reboot. Data: node, status.
	CodeNotSupported     = "not_supported"      // This version does not support the request. Data: verb.
	CodeNotLeading       = "no_leader"          // No replica leads; try again. The text says why this replica is not ready.

	// The params do not fit the playbook: see `problems`. Empty required params, keys without a value and unescaped invisible
	// characters are refused too.
	CodeBadParams = "bad_params"
	// A node would lose data if it stopped. If that begins during a run, it blocks the step. The rule `data_loss` makes it a warning.
	// Data: node, why, others (some more nodes), count.
	CodeDataLoss = "data_loss"
	// A built-in upgrade, patch or reboot would affect another node or instance on the machine. The rule `shared_machine` makes it a warning.
	// Data: node, why, others (some more nodes), count.
	CodeSharedMachine = "shared_machine"
	// A built-in action is not safe on a node: its driver does not know the topology, or its unit is wrong. No rule overrides that.
	// Data: node, why, others (some more nodes), count.
	CodeUnsupported = "unsupported"
	// A start names disabled nodes. Data: cluster, disabled (some, with `node`, `reason`, `by`), count.
	CodeNodesDisabled = "nodes_disabled"
	// The `where` of a start needs facts that a node does not report. The answer names the node and the facts.
	// Data: cluster, where, undecided (some, with `node`, `error`, `status`, `status_reason`), count.
	CodeNodesUndecided = "nodes_undecided"
	// Agents of the cluster do not know an action of the playbook. No run was created.
	// Data: cluster, unknown (each with `action`, `stage`, `step`, `nodes`, `count`, `of`), known.
	CodeUnknownAction = "unknown_action"
	// An agent's file does not allow an argument. No run was created. Data: node, stage, step, error.
	CodeArgumentRefused = "argument_refused"
	// A replica or agents lack a feature that the document or run needs. Upgrade those that the text names.
	// Data: run, playbook, revision, replicas, feature and unknown (of agents).
	CodeUnknownFeature = "unknown_feature"
	// A named node cannot be retried. It is done, unsettled or removed, or did not fail in the open stage of the paused run.
	// A retry with another revision also refuses a disabled node, and warns with this code of a node that it leaves out.
	// Data: run, node, state, why (`state`, `unsettled`, `removed`, `stage` or `disabled`).
	CodeNotRetried = "not_retried"
	// A run is retried with another revision only once it has ended. Data: run, state, revision.
	CodeKeepsRevision = "keeps_revision"
	// A run of that revision has been started since on a node that a retry would take. This is a warning if other nodes are left.
	// Data: run (that one), node, state, revision.
	CodeAlreadyRetried = "already_retried"
	// Nobody may approve a run that they asked for, even through a schedule or a retry. Data: run, requested_by, actor.
	CodeOwnRequest = "own_request"
)
