package text

import "github.com/replicante-io/playbooks/record"

// wording holds the texts of one event type. A new type needs only a summary.
//
// The fields summary and line are templates. A name in braces refers to a field of the event, a key of its data, or an entry of
// eventPhrases.
type wording struct {
	summary string             // the sentence for hooks; a placeholder for a list expands to the list's length
	line    string             // the line in a run's event list; defaults to the summary
	message func(event) string // builds data.message; defaults to the text of data.code if nil or empty
}

// eventWordings has an entry for each of record.EventTypes.
var eventWordings = map[record.EventType]wording{
	record.EventRunCreated:       {summary: "the run was created", line: "run created{left_out}{because}"},
	record.EventRunStarted:       {summary: "the run started", line: "run started{because}"},
	record.EventRunWaiting:       {summary: "{wait_ended}", line: "{waiting}", message: event.waitMessage},
	record.EventRunPausing:       {summary: "the run pauses once its actions have ended", line: "run pausing{because}"},
	record.EventRunPaused:        {summary: "the run is paused", line: "run paused{because}"},
	record.EventRunResumed:       {summary: "the run was resumed", line: "run resumed{because}"},
	record.EventFreezeOverridden: {summary: "the run goes on although its cluster is frozen", line: "{freezes_are} overridden{because}"},
	record.EventLimitOverridden:  {summary: "the run goes on however many nodes are down", line: "the run goes on however many nodes are down{because}"},
	record.EventOverridden:       {summary: "the run goes on past rules that an operator has overridden ({rule_list})", line: "overridden: {rule_words}{because}"},
	record.EventRunRestored:      {summary: "the store was restored from a backup"},
	record.EventRunRetried:       {summary: "the run was retried (nodes: {nodes})", line: "run retried, {retried_nodes}{because}"},
	record.EventRunCancelling:    {summary: "the run is being cancelled", line: "run cancelling{because}"},
	record.EventRunRollingBack:   {summary: "stage {stage} failed, and the run is rolled back (nodes: {nodes})", line: "run rolls back {node_count} because stage {stage} failed"},
	record.EventRunRolledBack:    {summary: "the run was rolled back (nodes: {rolled_back})", line: "rollback finished: {rolled_back} ROLLED_BACK"},
	record.EventRunRollbackFailed: {summary: "the rollback ended {state} (nodes rolled back: {rolled_back}, not rolled back: {failed})",
		line: "rollback failed: {rolled_back} ROLLED_BACK, {failed} ROLLBACK_FAILED{because}", message: func(e event) string { return rollbackText(e.values) }},
	record.EventRunClaimed:  {summary: "a new leader continues the run", line: "a new leader continues the run (term {term})"},
	record.EventRunFinished: {summary: "the run ended {state}{still_down}", line: "run finished: {state}{because}{still_down}"},
	record.EventRunApproved: {summary: "the run was {approved}", line: "run {approved}{because}"},
	record.EventRunRejected: {summary: "the run was rejected", line: "run rejected{because}"},

	record.EventStageApproved: {summary: "stage {stage} was {approved}", line: "{place} {approved}{because}"},
	record.EventStageRejected: {summary: "stage {stage} was rejected", line: "{place} rejected{because}"},
	record.EventStageStarted:  {summary: "stage {stage} started (nodes: {nodes})", line: "{place} started{stage_size}"},
	record.EventStageFinished: {summary: "stage {stage} ended {state}", line: "{place} finished: {state}{because}"},

	record.EventBatchStarted:  {summary: "batch {batch} of stage {stage} started (nodes: {size})", line: "{place}: batch {batch} started{batch_nodes}"},
	record.EventBatchChecking: {summary: "batch {batch} of stage {stage} waits until its nodes are healthy", line: "{place}: batch {batch} waits until its nodes are healthy{deadline}"},
	record.EventBatchUnhealthy: {summary: "batch {batch} of stage {stage} is no longer healthy", line: "{place}: batch {batch} is no longer healthy{because}",
		message: func(e event) string { return e.explain().oneLine() }},
	record.EventBatchFinished: {summary: "batch {batch} of stage {stage} ended {state}", line: "{place}: batch {batch} finished{unless_done}"},

	record.EventNodeState:    {summary: "node {node} is {state}", line: "{noun} {node}: {state}{because}"},
	record.EventNodesState:   {summary: "nodes are {state}: {nodes}", line: "{nodes_state}"},
	record.EventNodeAdded:    {summary: "node {node} appeared during the run", line: "{noun} {node} appeared during the run{because}"},
	record.EventNodeRemoved:  {summary: "node {node} was removed from the run", line: "node {node} removed from the run{because}"},
	record.EventNodeReturned: {summary: "node {node} returned", line: "node {node} returned{because}"},
	record.EventNodeResolved: {summary: "an operator resolved node {node} as {state}", line: "{noun} {node} resolved as {state}{because}"},

	record.EventStepSkipped:  {summary: "step {step} of stage {stage} was skipped on node {node}: {why_skipped}", line: "node {node}: {stage}/{step} skipped: {why_skipped}"},
	record.EventActionFailed: {summary: "step {step} of stage {stage} failed on node {node}", line: "node {node}: {step_failed}{because}"},
	record.EventActionRetry: {summary: "attempt {attempt} of step {step} of stage {stage} failed on node {node}, and the next one follows",
		line: "node {node}: attempt {attempt} of {stage}/{step} failed{because}{next_attempt}"},
	record.EventActionUnknown: {summary: "it is unknown how step {step} of stage {stage} ended on node {node}",
		line: "node {node}: attempt {attempt} of {stage}/{step} has an unknown end{because}"},
	record.EventActionSettled: {summary: "step {step} of stage {stage} no longer runs on node {node}", line: "node {node}: {settled}"},
	record.EventActionCannotStop: {summary: "the agent of node {node} cannot stop step {step} of stage {stage}, which has to end by itself",
		line: "node {node}: its agent cannot stop actions: {stage}/{step} has to end by itself"},

	record.EventChildStarted: {summary: "a run started in cluster {node}", line: "cluster {node}: run {run} {child_started}"},
	record.EventChildWaiting: {summary: "its run in cluster {node} waits for a person", line: "cluster {node}: run {run} {child_needs}",
		message: func(e event) string { return e.fill("run {run} in cluster {node} {child_needs}", e.text) }},

	record.EventNeighbourHandedOver: {summary: "a neighbour of node {node} has handed its role over", line: "{cluster}/{neighbour} on machine {machine} handed its role over"},
	record.EventNeighboursHeld:      {summary: "the neighbours of node {node} are held", line: "machine {machine}: the step also stops {neighbour_list}"},
	record.EventHoldGranted:         {summary: "the hold on node {node} was granted", line: "node {node} held by {holder}"},
	record.EventHoldReleased: {summary: "the hold on node {node} was released", line: "node {node} released{because}", message: func(e event) string {
		return map[bool]string{true: "its machine has rebooted"}[e.values["rebooted"] == true]
	}},

	record.EventWritesDown: {summary: "writes are down{in_shard}", line: "ALARM{because}", message: func(e event) string { return e.alarm().oneLine() }},
	record.EventWritesUp:   {summary: "{alarm_ended}"},

	record.EventMaintenanceEntering:    {summary: "the run is entering maintenance", line: "entering maintenance"},
	record.EventMaintenanceEntered:     {summary: "maintenance is on", line: "maintenance is on{because}", message: event.alreadyOnMessage},
	record.EventMaintenanceExiting:     {summary: "the run is exiting maintenance", line: "exiting maintenance{because}", message: func(e event) string { return whyNoMaintenance(e.values) }},
	record.EventMaintenanceExited:      {summary: "maintenance is off"},
	record.EventMaintenanceSwitchedOff: {summary: "somebody else has ended maintenance, so the run enters it again", line: "somebody else has ended maintenance"},
	record.EventMaintenanceSkipped: {summary: "the rollback continues without maintenance", line: "warning: the rollback continues without maintenance{because}",
		message: func(e event) string { return whyNoMaintenance(e.values) }},
	record.EventMaintenanceReleased: {summary: "node {node} was disabled or forgotten, so maintenance is not ended there",
		line: "{node}: disabled or forgotten, so maintenance is not ended there"},
	record.EventMaintenanceStuck:  {summary: "the run cannot exit maintenance", line: "warning{because}", message: func(e event) string { return e.explain().oneLine() }},
	record.EventMaintenanceLeftOn: {summary: "maintenance was left on", line: "warning{because}"},
}
