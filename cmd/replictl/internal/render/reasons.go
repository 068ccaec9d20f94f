package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

func problemNodeLines(v View) []string {
	if len(v.ProblemNodes)+len(v.Resolved) == 0 {
		return nil
	}
	var lines []string
	for _, nodes := range [][]record.RunNode{v.ProblemNodes, v.Resolved} {
		for i := range nodes {
			lines = append(lines, Message(fmt.Sprintf("  %s %s: ", nodes[i].Node, nodes[i].State), explainNode(&nodes[i]))...)
			if now, down := v.Down[nodes[i].Node]; down {
				lines = append(lines, Message("    ", &record.Explanation{Headline: "it is " + string(now.Status) + " now" + optional(": ", now.StatusReason),
					Advice: "This run does nothing more for the node. If its server is stopped, start it."})...)
			}
		}
	}
	total, states := 0, []string{}
	for _, state := range record.UnwellStates {
		if n := v.Run.Counts[state]; n > 0 {
			total += n
			states = append(states, string(state))
		}
	}
	if more := total - len(v.ProblemNodes); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more: replictl run nodes %s --state %s", more, v.Run.ID, strings.Join(states, ",")))
	}
	return lines
}

// explainNode says why a node is in its state. The result has only a headline, unless the node has ended with an error.
func explainNode(node *record.RunNode) *record.Explanation {
	if node.State.Final() && node.State != record.NodeDone && node.Error != nil {
		return node.Error.Explained()
	}
	return &record.Explanation{Headline: nodeReason(node)}
}

// gateReasons returns, for each node that a running health check names, the reason why the node is not healthy yet.
func gateReasons(run *record.Run) map[string]string {
	reasons := map[string]string{}
	for i := range run.Stages {
		for _, group := range run.Stages[i].Groups {
			if group.Waiting == nil || group.Waiting.For != record.WaitGate {
				continue
			}
			for _, one := range Items(group.Waiting.Data, "named") {
				if node := Field(one, "node"); node != "" {
					reasons[node] = "not healthy yet: " + Field(one, "message")
				}
			}
		}
	}
	return reasons
}

// runWaitReason says what a running node is waiting for. It covers the waits that are stored in the run's record, not in the node's.
func runWaitReason(node *record.RunNode, run *record.Run) string {
	if node.State != record.NodeRunning || len(node.Stages) == 0 {
		return ""
	}
	if w := run.Waiting; w != nil && w.Node == node.Node {
		return w.Explained().Summary()
	}
	switch node.Stages[len(node.Stages)-1].State {
	case record.NodeStagePassed:
		return "it has passed its steps and waits for the other nodes of its batch"
	case record.NodeStageChecking:
		if why := gateReasons(run)[node.Node]; why != "" {
			return why
		}
		return "the health check of its batch is in progress"
	}
	return ""
}

// nodeReason says why a node is in its state: what it waits for, how its previous attempt failed, or why it ended. A DONE node has a reason only if an
// operator resolved it.
func nodeReason(node *record.RunNode) string {
	switch {
	case node.State == record.NodeDone:
		return ResolvedReason(node)
	case !node.State.Final():
		return workReason(node)
	case node.Error != nil:
		return node.Error.Explained().Summary()
	case len(node.History) > 0:
		return node.History[len(node.History)-1].Reason
	}
	return ""
}

// ResolvedReason returns the recorded reason if the node got its state from "run resolve", and "" otherwise.
func ResolvedReason(node *record.RunNode) string {
	if len(node.History) == 0 {
		return ""
	}
	if last := &node.History[len(node.History)-1]; last.Cause != nil && last.Cause.Code == record.CauseResolved {
		return last.Reason
	}
	return ""
}

func workReason(node *record.RunNode) string {
	if len(node.Stages) > 0 {
		if stopped := node.Stages[len(node.Stages)-1].Interrupted; stopped != nil && !stopped.Done && stopped.Error != nil {
			return "running its `always` steps after an error: " + stopped.Error.Explained().Summary()
		}
		if w := node.Stages[len(node.Stages)-1].Waiting; w != nil {
			return w.Explained().Summary()
		}
	}
	if node.State == record.NodeWaiting && len(node.History) > 0 {
		return node.History[len(node.History)-1].Reason
	}
	return retryReason(node)
}

// retryReason says why a node repeats its step. It covers the time from the end of the wait between two attempts to the next result.
func retryReason(node *record.RunNode) string {
	last := len(node.Actions) - 1
	if last < 0 || node.Actions[last].Pass == record.PassMaintenance {
		return ""
	}
	current, entry := &node.Actions[last], cmp.Or(node.LastEntry(), &record.NodeStage{})
	ended, runs := current, ""
	if current.FinishTS == nil && last > 0 {
		ended, runs = &node.Actions[last-1], fmt.Sprintf("attempt %d of step %s runs; ", current.Attempt, current.Step)
	} else if entry.State != record.NodeStageReady || !current.BelongsTo(entry) {
		return ""
	}
	switch {
	case ended.Error == nil || ended.Step != current.Step || ended.Stage != current.Stage:
		return ""
	case ended.Postponed():
		return "the last attempt could not begin: " + ended.Error.Message
	}
	return fmt.Sprintf("%sattempt %d failed: %s", runs, ended.Attempt, ended.Error.Message)
}

// maintenanceReason describes the node's unfinished maintenance step, or returns "". Maintenance steps are not listed in the
// node's stages.
func maintenanceReason(node *record.RunNode) string {
	if len(node.Actions) == 0 {
		return ""
	}
	a := &node.Actions[len(node.Actions)-1]
	switch step := a.Stage + "/" + a.Step; {
	case a.Pass != record.PassMaintenance:
	case a.State.InFlight():
		return step + " runs"
	case a.Error != nil:
		return step + " " + string(a.State) + ": " + a.Error.Message
	case node.Maintenance != nil && node.Maintenance.Task == record.TaskAwaiting:
		return step + " has not taken effect yet"
	}
	return ""
}
