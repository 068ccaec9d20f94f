package record

// Codes of errors, stable for programs. An agent's error keeps the code that its agent gave.
const (
	// Of actions.
	CodeTimeout        = "timeout"         // the attempt did not end within its step's timeout
	CodeCancelled      = "cancelled"       // of a run too: an operator cancelled it
	CodeExit           = "exit"            // the command ended with another status than 0
	CodeFailed         = "failed"          // the agent gave no code
	CodeExpect         = "expect_false"    // the expect of its step is false; data.expect, data.values, data.failed_with
	CodeLost           = "lost"            // it was running when its agent's earlier life ended
	CodeNeverStarted   = "never_started"   // it was only queued then
	CodeBadPayload     = "bad_payload"     // its agent answered with a payload that cannot be stored
	CodeBadArgs        = "bad_args"        // its arguments, once their expressions are resolved, cannot be stored
	CodeRejected       = "rejected"        // the agent does not know the kind, or cannot read the arguments
	CodeUnreachable    = "unreachable"     // the agent does not answer; nothing was sent
	CodeUnknown        = "unknown"         // nobody knows how, or whether, it ended
	CodeNodeLost       = "node_lost"       // its node's key is gone and its agent does not answer
	CodeAgentLost      = "agent_lost"      // its agent was silent for data.lost_after or, without that, during a step of maintenance
	CodeForgotten      = "forgotten"       // the agent no longer knows what it had accepted
	CodeJournalChanged = "journal_changed" // the agent has lost its journal
	CodeTermRefused    = "term_refused"    // the agent refuses this leader for a term that is not believed
	CodeConflict       = "conflict"        // the agent has another action under this ID

	// Of an action that was not started: its agent does not have a secret that the arguments name, or cannot read it; with data.feature
	// it is of a version that does not know secrets.
	CodeSecret = "secret_unavailable"

	// Of nodes.
	CodeHealthLost     = "health_lost"     // data.stage, data.timeout, data.status, data.status_reason: it had passed the stage, and is no longer HEALTHY
	CodeNoEffect       = "no_effect"       // data.step, data.wait_for, data.timeout, data.why: its action ended, and what the step waits for did not happen
	CodeCannotObserve  = "cannot_observe"  // data.step, data.wait_for, data.fact: the node does not report start_id or boot_id, so the step is not started
	CodeHealthTimeout  = "health_timeout"  // not healthy in time after its steps
	CodeUnsettled      = "unsettled"       // an earlier action may still be running on it
	CodeRollbackFailed = "rollback_failed" // data.stage, data.error: the stage could not be rolled back on it
	CodeCleanupFailed  = "cleanup_failed"  // data.stage, data.error: a stage with always has failed on it

	// Of actions and nodes, which keep everything but the content that is the reason.
	CodeRecordTooLarge = "record_too_large" // the node's record would be larger than MaxRecord

	// Of runs with maintenance. The first two have data.node and data.error of the last failed step, if there was one.
	CodeMaintenanceFailed  = "maintenance_failed"  // enter has failed
	CodeMaintenanceLeftOn  = "maintenance_left_on" // exit has failed for good, or an enter ended after it; data.before is the run's earlier error
	CodeMaintenanceTimeout = "maintenance_timeout" // data.node went down during maintenance, and was not back within data.timeout

	// Of actions, nodes and runs.
	CodeNotStorable = "record_not_storable" // the store does not take the record

	// Of nodes, stages and runs.
	CodeExpression  = "expression_error" // an expression failed for another reason than an absent fact
	CodeFactsAbsent = "facts_absent"     // an expression waited in vain for a fact of a node that answers
	CodeUndecidable = "undecidable"      // the same of a node that does not answer, or whose datastore is down

	// Of stages and runs.
	CodeNoTargets        = "no_targets"        // a stage is for no node
	CodeGuardTimeout     = "guard_timeout"     // the guard of a stage did not hold in time
	CodeLimitTimeout     = "limit_timeout"     // too many nodes were down for too long; data.stage, data.timeout, data.on_timeout, data.why (cause max_unavailable or copies)
	CodeNoCopies         = "no_copies"         // data.stage: it sets min_healthy_copies, and no node reports shards
	CodeMaxFailures      = "max_failures"      // more nodes failed than a stage allows
	CodePickTooFew       = "pick_too_few"      // a stage cannot pick as many nodes any longer as it has to; data.picked is how many it can at most
	CodeNodesFailed      = "nodes_failed"      // the run went to its end, and nodes failed
	CodeNodesLeft        = "nodes_left"        // a retry went to its end, and nodes are not done that it was not for; data.nodes
	CodeApprovalRejected = "approval_rejected" // an operator rejected the run, or a stage of it
	CodeApprovalTimeout  = "approval_timeout"  // nobody approved in time
	CodeRunTimeout       = "run_timeout"       // the run took longer than its playbook allows: it pauses
	CodeNodeAdded        = "node_added"        // a node appeared, and the playbook says pause or fail
	CodeNodeRemoved      = "node_removed"      // a node went away, and the playbook says pause or fail

	// Of plans.
	CodePlanTime = "plan_time" // there was not enough time for the whole plan; data.within
	// CodePlanUndecided: it is not known whether a stage finds the nodes that it needs, as it cannot be decided now about some; data.stage,
	// data.undecided; where it picks also data.at_least and data.picked, how many it can have of the others.
	CodePlanUndecided = "plan_undecided"
	CodeUnseenRole    = "unseen_role"  // a warning: no node has data.role, with which data.path compares; data.roles are those that nodes have
	CodeUnseenStart   = "unseen_start" // a warning: data.stage restarts data.count nodes (data.nodes) that report no start_id; data.settle
	CodePlanEndless   = "plan_endless" // the run would wait forever, or not end: data.steps, data.stage, data.wait
)

// CodeOldDefaults warns of a revision that keeps the defaults of an earlier version: data.playbook, data.revision; data.lacks (message, code,
// stages) is what today's would change; data.pinned where a schedule names the revision.
const CodeOldDefaults = "old_defaults"

// Causes of states that are no failures of their own: why a node's record ended as it did, why a node is not healthy, why something
// waits.
const (
	CauseNoStage       = "no_stage"       // no stage was for the node
	CauseNotPicked     = "not_picked"     // the stage had picked enough nodes before it came to this one
	CauseFailedBefore  = "failed_before"  // data.stage: it failed in that stage, in which another node was picked in its place
	CauseSubset        = "subset"         // the run was restricted to others; data.where, data.named, data.error
	CauseRunFailed     = "run_failed"     // the run failed first
	CauseRunCancelled  = "run_cancelled"  // the run was cancelled first
	CauseBeforeStep    = "before_step"    // data.stage, data.step: where the node was when the run ended
	CauseBeforeHealth  = "before_health"  // data.stage: the same, before the stage's health was checked
	CauseBetween       = "between_stages" // data.after: it has passed that stage, and waits for its next
	CauseJoined        = "joined"         // the node appeared during the run; data.policy where that left it out
	CauseRemoved       = "removed"        // its key is gone and its agent does not answer
	CauseRetried       = "retried"        // an operator has it begin again where it was
	CauseReopened      = "reopened"       // data.pass, data.stage: it takes part in a rollback or a cleanup
	CauseReturned      = "returned"       // the node was removed and is back
	CauseResolved      = "resolved"       // an operator decided
	CauseNodeForgotten = "node_forgotten" // an operator forgot the node: what might still run on it is written off

	CauseNoAnswer     = "no_answer"     // the agent did not answer in time
	CauseStatus       = "status"        // data.status
	CauseCheckFalse   = "check_false"   // data.check, data.status
	CauseNotInEffect  = "not_in_effect" // the datastore has not started again, or the machine not booted again; data.status
	CauseNotRestarted = "not_restarted" // its action is named after a restart that has not been seen yet; it is waited for a while
	CauseNotEnded     = "not_ended"     // the agent has not reported the end of the action
	CauseNotSettled   = "not_settled"   // it has not been healthy for long enough

	CauseKeyGone = "key_gone" // the node's key is gone: it counts as removed when the wait ends
	CauseLocked  = "locked"   // data.run has the node locked
	// As many nodes are out as the stage allows (data.max_unavailable): data.out, of data.nodes; data.named (some): node, status,
	// status_reason, run, unsettled. With data.default the playbook does not set the limit; then data.group is the group that it is about,
	// if that is not the whole cluster.
	CauseMaxUnavailable = "max_unavailable"
	// The next batch would leave a shard fewer healthy copies than it needs: data.shard, data.healthy, data.needed, data.copies, data.next (the
	// node that would be taken out); data.named (some): node, status, status_reason, disabled, run of copies that are missing.
	CauseCopies   = "copies"
	CauseDisabled = "disabled" // an operator has disabled the node; data.reason, data.by
)

// Codes of rejected requests.
const (
	CodeNotRetried       = "not_retried"        // data.run, data.node, data.state, data.why: state, unsettled, removed or stage
	CodeNothingToRetry   = "nothing_to_retry"   // data.run, data.state, data.unsettled
	CodeOwnRequest       = "own_request"        // data.run, data.requested_by, data.actor: nobody approves what they have asked for
	CodeWrongState       = "wrong_state"        // data.verb, data.state, data.allowed
	CodeNotSupported     = "not_supported"      // data.verb
	CodeNoSuchNode       = "not_found"          // data.run, data.node
	CodeBadValue         = "bad_value"          // data.field, data.allowed
	CodeUnknownFeature   = "unknown_feature"    // problems; data.run, or data.playbook and data.revision; data.replicas. Of agents: data.feature, and as an item of data.unknown below
	CodeFrozen           = "frozen"             // data.cluster, data.freeze, data.why, data.until
	CodeClusterBusy      = "cluster_busy"       // data.cluster, data.run
	CodePlaybookNotFound = "playbook_not_found" // data.playbook, data.revision
	CodeBadParams        = "bad_params"         // problems
	CodeNoNodes          = "no_nodes"           // data.cluster, data.meant (a known cluster whose name is near)
	CodeBadWhere         = "bad_where"          // problems
	CodeUnknownNodes     = "unknown_nodes"      // data.cluster, data.nodes (some), data.count
	CodeNodesDisabled    = "nodes_disabled"     // data.cluster; data.disabled (some): node, reason, by; data.count
	CodeNoneSelected     = "none_selected"      // data.cluster, data.where, data.of
	CodeNodesUndecided   = "nodes_undecided"    // data.cluster, data.where; data.undecided (some): node, error, status, status_reason; data.count
	CodeUnknownAction    = "unknown_action"     // data.cluster; data.unknown: action, stage, step, nodes (some), count, of; data.known
	CodeNodePresent      = "node_present"       // data.cluster, data.node
	CodeNotLeading       = "no_leader"          // the leader is changing
)
