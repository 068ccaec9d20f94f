package record

import (
	"cmp"
	"slices"
	"time"
)

// RunSummary holds the fields of a run that statistics need. Unlike Run, its size does not depend on the number of nodes.
type RunSummary struct {
	ID          string            `json:"id"`
	Cluster     string            `json:"cluster"`
	Playbook    string            `json:"playbook"`
	Revision    int64             `json:"revision"`
	State       RunState          `json:"state"`
	RequestedBy string            `json:"requested_by,omitempty"`
	Reason      string            `json:"reason,omitempty"`
	Counts      map[NodeState]int `json:"counts,omitempty"`
	// Subset is true if the run was for some nodes only. Retried is true if it was retried after its end.
	Subset    bool       `json:"subset,omitempty"`
	Retried   bool       `json:"retried,omitempty"`
	CreatedTS time.Time  `json:"created_ts"`
	StartTS   *time.Time `json:"start_ts,omitempty"`
	EndTS     *time.Time `json:"end_ts,omitempty"`
}

// Summary returns the summary of the run. It shares Counts with the run.
func (r *Run) Summary() RunSummary {
	return RunSummary{
		ID: r.ID, Cluster: r.Cluster, Playbook: r.Playbook.Name, Revision: r.Playbook.Revision, State: r.State, RequestedBy: r.RequestedBy,
		Reason: r.Reason, Counts: r.Counts, CreatedTS: r.CreatedTS, StartTS: r.StartTS, EndTS: r.EndTS,
		Subset:  r.Where != "" || len(r.Nodes) > 0,
		Retried: slices.ContainsFunc(r.Stages, func(st RunStage) bool { return st.Pass == PassRetry }),
	}
}

// Duration returns the time from the start of the run to its end, pauses included. It returns false if the run has not started or
// not ended.
func (r *RunSummary) Duration() (time.Duration, bool) {
	if r.StartTS == nil || r.EndTS == nil {
		return 0, false
	}
	return max(0, r.EndTS.Sub(*r.StartTS)), true
}

// FailedStates are the states in which a node counts as failed.
var FailedStates = []NodeState{NodeFailed, NodeUnknown, NodeRollbackFailed}

// NodeFailure is the first failure of a node in a run. Step is empty if the node failed outside a step, as in a health check.
type NodeFailure struct {
	Node  string
	Stage string
	Step  string
	Error *Error
}

// FirstFailure returns where the node first failed, even if a retry has succeeded since. It returns false if the node never failed.
// It reads only Node, History, and the stage names, step names, states and start times in Stages and Actions.
func (n *RunNode) FirstFailure() (NodeFailure, bool) {
	at := slices.IndexFunc(n.History, func(change NodeChange) bool { return slices.Contains(FailedStates, change.State) })
	if at < 0 {
		return NodeFailure{}, false
	}
	change := n.History[at]
	failure := NodeFailure{Node: n.Node, Error: change.Cause}
	if change.Cause != nil {
		data := change.Cause.Data
		failure.Stage, _ = data["stage"].(string)
		if code := change.Cause.Code; code == CodeRollbackFailed || code == CodeCleanupFailed {
			inner, _ := data["error"].(map[string]any)
			data, _ = inner["data"].(map[string]any)
		}
		failure.Step, _ = data["step"].(string)
	}
	failure.Stage = cmp.Or(failure.Stage, n.failedStage(), n.stageAt(change.TS, failure.Step))
	return failure, true
}

// failedStage returns the first stage in which the node failed. Retrying a paused run erases this information.
func (n *RunNode) failedStage() string {
	for i := range n.Stages {
		if state := n.Stages[i].State; state == NodeStageFailed || state == NodeStageUnknown {
			return n.Stages[i].Name
		}
	}
	return ""
}

// stageAt returns the stage of the last action that started at or before ts. If a step is given, only that step's actions count.
func (n *RunNode) stageAt(ts time.Time, step string) string {
	for i := range slices.Backward(n.Actions) {
		if a := &n.Actions[i]; !a.StartTS.After(ts) && (step == "" || a.Step == step) {
			return a.Stage
		}
	}
	return ""
}

// PlaybookStats holds statistics on the most recent ended runs of a playbook.
type PlaybookStats struct {
	Playbook  string       `json:"playbook"`
	Cluster   string       `json:"cluster,omitempty" doc:"If set, the statistics cover only runs on this cluster."`
	Runs      []RunSummary `json:"runs" doc:"The runs that the statistics cover, newest first."`
	Done      int          `json:"done"`
	Failed    int          `json:"failed"`
	Cancelled int          `json:"cancelled"`
	// FailedShare is Failed divided by the number of Runs.
	FailedShare float64 `json:"failed_share" doc:"The share of the runs that failed, from 0 to 1."`
	// Usual is nil if no run is DONE.
	Usual     *UsualDuration `json:"usual,omitempty" doc:"How long a run takes. It is absent if no run is DONE."`
	Steps     []FailingStep  `json:"steps" doc:"The steps that failed in the largest number of runs."`
	Nodes     []FailingNode  `json:"nodes" doc:"The nodes that failed in the largest number of runs. For a campaign, these are clusters."`
	Truncated bool           `json:"truncated,omitempty" doc:"True if steps and nodes are incomplete, because a run had too many failed nodes to count."`
}

// UsualDuration summarizes the durations of successful runs. Retried runs and runs on a subset of nodes are included only if there
// are no other runs.
type UsualDuration struct {
	MedianMS   int64 `json:"median_ms"`
	ShortestMS int64 `json:"shortest_ms"`
	LongestMS  int64 `json:"longest_ms"`
	Runs       int   `json:"runs" doc:"The number of runs that these durations are based on."`
}

// FailingStep is a step at which nodes have failed. Failures outside a step are grouped by their Code instead.
type FailingStep struct {
	Stage string `json:"stage,omitempty"`
	Step  string `json:"step,omitempty"`
	Code  string `json:"code,omitempty" doc:"The code of the error, if the nodes failed outside a step."`
	Runs  int    `json:"runs" doc:"The number of runs in which a node failed here."`
	Nodes int    `json:"nodes" doc:"The number of nodes that failed here, summed over those runs."`
	// Last is the failure in the newest run.
	Last LastFailure `json:"last"`
}

// FailingNode is a node that has failed.
type FailingNode struct {
	Cluster string      `json:"cluster"`
	Node    string      `json:"node"`
	Runs    int         `json:"runs" doc:"The number of runs in which the node failed."`
	Last    LastFailure `json:"last"`
}

// LastFailure is an example of a failure, from the newest run that had it.
type LastFailure struct {
	RunID string `json:"run_id"`
	Node  string `json:"node"`
	Error *Error `json:"error,omitempty"`
}

// NodeRun is what one run did to one node.
type NodeRun struct {
	RunID       string    `json:"run_id"`
	Playbook    string    `json:"playbook"`
	Revision    int64     `json:"revision"`
	RunState    RunState  `json:"run_state"`
	RequestedBy string    `json:"requested_by,omitempty"`
	Reason      string    `json:"reason,omitempty"`
	CreatedTS   time.Time `json:"created_ts" doc:"When the run was created."`
	State       NodeState `json:"state" doc:"The state of the node in the run."`
	Error       *Error    `json:"error,omitempty"`
	// StartTS is when the node's first action started. EndTS is when its last action ended, and is set once the node's state is final.
	StartTS *time.Time `json:"start_ts,omitempty"`
	EndTS   *time.Time `json:"end_ts,omitempty"`
	// Steps are the last MaxNodeSteps steps, in order. StepsTotal counts them all.
	Steps      []NodeStep `json:"steps"`
	StepsTotal int        `json:"steps_total"`
}

// MaxNodeSteps bounds NodeRun.Steps.
const MaxNodeSteps = 20

// NodeStep is a step that ran on a node. State is the state of the last attempt. A postponed action is no attempt.
type NodeStep struct {
	Stage    string      `json:"stage"`
	Step     string      `json:"step"`
	Kind     string      `json:"kind"`
	Rollback bool        `json:"rollback,omitempty"`
	State    ActionState `json:"state"`
	Attempts int         `json:"attempts"`
}

// NewNodeRun describes what a run did to a node. It returns false if the run has neither acted on the node nor failed it.
func NewNodeRun(run *RunSummary, node *RunNode) (NodeRun, bool) {
	if len(node.Actions) == 0 && !slices.Contains(FailedStates, node.State) {
		return NodeRun{}, false
	}
	steps := []NodeStep{}
	for i := range node.Actions {
		a := &node.Actions[i]
		if a.Postponed() {
			continue
		}
		step := NodeStep{Stage: a.Stage, Step: a.Step, Kind: a.Kind, Rollback: a.Pass == PassRollback, State: a.State, Attempts: 1}
		if last := len(steps) - 1; last >= 0 && steps[last].Stage == step.Stage && steps[last].Step == step.Step && steps[last].Rollback == step.Rollback {
			step.Attempts += steps[last].Attempts
			steps = steps[:last]
		}
		steps = append(steps, step)
	}
	done := NodeRun{
		RunID: run.ID, Playbook: run.Playbook, Revision: run.Revision, RunState: run.State, RequestedBy: run.RequestedBy, Reason: run.Reason,
		CreatedTS: run.CreatedTS, State: node.State, Error: node.Error, Steps: steps[max(0, len(steps)-MaxNodeSteps):], StepsTotal: len(steps),
	}
	if len(node.Actions) > 0 {
		done.StartTS = new(node.Actions[0].StartTS)
		if node.State.Final() {
			done.EndTS = node.Actions[len(node.Actions)-1].FinishTS
		}
	}
	return done, true
}

// RunSuggestions are values to filter runs by. They come from the newest runs, the most recent first.
type RunSuggestions struct {
	RequestedBy []string `json:"requested_by"`
	Reasons     []string `json:"reasons"`
}
