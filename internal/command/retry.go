package command

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Why a node cannot be retried.
const (
	WhyState     = "state"     // nodes in this state are not retried
	WhyUnsettled = "unsettled" // an action may still be running on the node
	WhyRemoved   = "removed"   // the node was removed, and has not returned
	WhyStage     = "stage"     // the node did not fail in the paused run's current stage
	WhySuccessor = "successor" // a run of another revision has taken the node
)

// Doubtful returns the node states whose records callers must load. For nodes in these states, the run's counts alone cannot tell
// which commands are accepted.
func Doubtful(run *record.Run) []record.NodeState {
	return slices.DeleteFunc(slices.Clone(record.NodeStates), func(state record.NodeState) bool {
		switch {
		case run.Counts[state] == 0:
			return true
		case run.Campaign != nil:
			return state != record.NodeRunning
		case state == record.NodeRemoved:
			return !run.State.Final()
		}
		return !state.Retried() || run.State != record.RunPaused && (!run.State.Final() || run.Unsettled+len(run.Successors) == 0)
	})
}

// WhyNoRetry returns why a node cannot be retried, or "" if it can. In a campaign, a cluster with a paused child run can also be retried.
func (r Run) WhyNoRetry(n Node) string {
	switch removed := n.State == record.NodeRemoved; {
	case r.Campaign != nil && (n.State.Retried() || n.NeedsPerson() && n.Child().State == record.RunPaused):
		return ""
	case r.Campaign != nil, !removed && !n.State.Retried():
		return WhyState
	case r.SuccessorOf(n.Node) != nil:
		return WhySuccessor
	case removed && (!r.State.Final() || !n.Present):
		return WhyRemoved
	case n.Unsettled():
		return WhyUnsettled
	case r.State == record.RunPaused && !r.failedInOpenStage(n.LastEntry()):
		return WhyStage
	}
	return ""
}

func (r Run) failedInOpenStage(entry *record.NodeStage) bool {
	st := r.OpenStage()
	return entry != nil && st != nil && entry.Name == st.Name && entry.Pass == st.Pass && entry.PassNumber == st.PassNumber &&
		!entry.Cause.AboutTargets() && entry.State != record.NodeStageNotReached
}

// Chooses returns a filter for the nodes that a retry command selects: the named nodes, the failed nodes, or all nodes.
func Chooses(c record.Command) func(*record.RunNode) bool {
	named := make(map[string]bool, len(c.Nodes))
	for _, id := range c.Nodes {
		named[id] = true
	}
	return func(n *record.RunNode) bool {
		return (len(named) == 0 || named[n.Node]) && (!c.Failed || n.State.Failed())
	}
}

// Retries counts, by state, the nodes that a retry command would retry.
func (r Run) Retries(c record.Command) (counts map[record.NodeState]int, total int) {
	counts = map[record.NodeState]int{}
	if len(c.Nodes) == 0 {
		counts = r.unread()
	}
	maps.DeleteFunc(counts, func(state record.NodeState, n int) bool { return n <= 0 || c.Failed && !state.Failed() })
	chosen := Chooses(c)
	for _, n := range r.Nodes {
		if chosen(n.RunNode) && r.WhyNoRetry(n) == "" {
			counts[n.State]++
		}
	}
	for _, n := range counts {
		total += n
	}
	return counts, total
}

// unread estimates how many of the unloaded nodes would be retried, by state. A count may be negative.
func (r Run) unread() map[record.NodeState]int {
	counts := map[record.NodeState]int{}
	switch st := r.OpenStage(); {
	case r.Campaign != nil:
		maps.Copy(counts, r.Counts)
	case r.State.Final():
		maps.Copy(counts, r.Counts)
		counts[record.NodeUnknown] -= r.Unsettled
		for _, s := range r.Successors {
			for state, taken := range s.Counts {
				counts[state] -= taken
			}
		}
	case st != nil:
		counts[record.NodeFailed] = min(st.Counts[record.NodeFailed], r.Counts[record.NodeFailed])
	}
	for _, n := range r.Nodes {
		if r.SuccessorOf(n.Node) == nil || !r.State.Final() {
			counts[n.State]--
		}
		if n.Unsettled() && r.State.Final() {
			counts[record.NodeUnknown]++
		}
	}
	open := counts[record.NodeRunning]
	maps.DeleteFunc(counts, func(state record.NodeState, _ int) bool { return !state.Retried() })
	if r.Campaign != nil {
		for _, child := range r.Campaign.Attention {
			if child.Needs == record.WaitPause && r.node(child.Cluster) == nil && counts[record.NodeRunning] < open {
				counts[record.NodeRunning]++
			}
		}
	}
	return counts
}

// retry checks a retry command. A run must be paused or have ended. A campaign may also be running.
func (r Run) retry(c record.Command) *record.RejectedError {
	data := record.Document{"state": string(r.State)}
	switch campaign := r.Campaign != nil; {
	case campaign && !r.State.Final() && !r.Running() && r.State != record.RunPaused:
		return r.WrongState(c.Verb, record.RunRunning, record.RunPaused, record.RunFailed, record.RunCancelled)
	case !campaign && !r.State.Final() && (r.State != record.RunPaused || r.Outcome != ""):
		return r.WrongState(c.Verb, record.RunPaused, record.RunFailed, record.RunCancelled, record.RunDone)
	case r.StartTS == nil: // the run never began, and may not even have been approved
		data["begun"] = false
		return r.Rejection(record.CodeNothingToRetry, data)
	}
	rejected := r.CheckNodes(c)
	switch {
	case rejected == nil || rejected.Code != record.CodeNothingToRetry:
	case r.Maintenance != nil && r.Maintenance.State == record.MaintenanceLeftOn: // the exit from maintenance can be retried
		return nil
	case r.FailedFinalCheck():
		return nil
	// Accept the retry of a failed campaign: either a stage can be retried, or operators have resolved all failures.
	case r.Campaign != nil && r.State == record.RunFailed && !c.Failed:
		return nil
	}
	return rejected
}

// CheckNodes refuses a retry if it names a node that cannot be retried, or if it would retry no nodes.
func (r Run) CheckNodes(c record.Command) *record.RejectedError {
	byID, unsettled := make(map[string]Node, len(r.Nodes)), int64(0)
	for _, n := range r.Nodes {
		byID[n.Node] = n
		if r.WhyNoRetry(n) == WhyUnsettled {
			unsettled++
		}
	}
	for _, id := range c.Nodes {
		n, known := byID[id]
		if !known {
			return r.Rejection(record.CodeNoSuchNode, record.Document{"node": id})
		}
		if why := r.WhyNoRetry(n); why != "" {
			return r.Rejection(record.CodeNotRetried, r.NotRetried(n, why))
		}
	}
	if _, total := r.Retries(c); total > 0 {
		return nil
	}
	data := record.Document{"state": string(r.State), "unsettled": unsettled}
	if c.Failed {
		data["failed"] = true
	}
	if last := len(r.Successors) - 1; last >= 0 && unsettled == 0 {
		data["successor"] = r.Successors[last].RunID
	}
	return r.Rejection(record.CodeNothingToRetry, data)
}

// NotRetried returns the data of record.CodeNotRetried.
func (r Run) NotRetried(n Node, why string) record.Document {
	data := record.Document{"run": r.ID, "node": n.Node, "state": string(n.State), "why": why}
	if why == WhySuccessor {
		data["successor"] = r.SuccessorOf(n.Node).RunID
	}
	return data
}
