package view

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// RunMark is how far a run is with one node: in its open stage, or else as a whole.
type RunMark struct {
	State record.NodeState      `json:"state"`
	Phase record.NodeStageState `json:"phase,omitempty" doc:"While it is RUNNING."`
	Step  string                `json:"step,omitempty" doc:"The step whose action it is busy with."`
}

// Mark gives the nodes of a picture their marks in a run. A node that the run is not for gets none.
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
		return &RunMark{State: record.NodeState(entry.State)} // they have the same names
	case run.State == record.RunPaused: // nothing is at work
		return &RunMark{State: record.NodeState(run.State)}
	}
	mark := &RunMark{State: record.NodeRunning, Phase: entry.State}
	acting := []record.NodeStageState{record.NodeStageActing, record.NodeStageBackoff, record.NodeStageSettling, record.NodeStageVerifying}
	if slices.Contains(acting, entry.State) && len(n.Actions) > 0 {
		mark.Step = n.Actions[len(n.Actions)-1].Step
	}
	return mark
}
