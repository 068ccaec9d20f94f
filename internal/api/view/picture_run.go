package view

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// RunMark is a node's progress in the open stage of a run, or in the whole run if no stage is open.
type RunMark struct {
	State record.NodeState      `json:"state"`
	Phase record.NodeStageState `json:"phase,omitempty" doc:"The node's phase within its batch. Only while state is RUNNING."`
	Step  string                `json:"step,omitempty" doc:"The step that the node is currently running."`
}

// Mark sets each node's progress in a run. InRun stays nil for nodes that the run does not select.
func (p *Picture) Mark(run *record.Run, records []record.RunNode) {
	marks := map[string]*RunMark{}
	for i := range records {
		marks[records[i].Node] = markOf(run, &records[i])
	}
	for i := range p.Nodes {
		p.Nodes[i].InRun = marks[p.Nodes[i].NodeID]
	}
}

func markOf(run *record.Run, n *record.RunNode) *RunMark {
	stage, entry := run.OpenStage(), n.LastEntry()
	switch {
	case n.State == record.NodeSkipped, stage == nil && n.State == record.NodeWaiting:
		return nil
	case stage == nil, run.State.Final(), n.State.Failed():
		return &RunMark{State: n.State}
	case entry == nil || entry.Name != stage.Name || entry.Pass != stage.Pass || entry.PassNumber != stage.PassNumber, entry.State == record.NodeStageSkipped:
		return nil
	case !entry.State.InBatch():
		return &RunMark{State: record.NodeState(entry.State)} // the two state types use the same names
	case run.State == record.RunPaused: // a paused run is not working on any node
		return &RunMark{State: record.NodeState(run.State)}
	}
	mark := &RunMark{State: record.NodeRunning, Phase: entry.State}
	acting := []record.NodeStageState{record.NodeStageActing, record.NodeStageBackoff, record.NodeStageSettling, record.NodeStageVerifying}
	if slices.Contains(acting, entry.State) && len(n.Actions) > 0 {
		mark.Step = n.Actions[len(n.Actions)-1].Step
	}
	return mark
}
