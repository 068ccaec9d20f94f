package ledger

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// This file copies records so that a preview can simulate the rest of a run. The copies are never stored.

// Unhindered returns a copy of a run that is approved, not paused, and waits for nothing.
func Unhindered(run record.Run) record.Run {
	switch run.State {
	case record.RunPendingApprove:
		run.State = record.RunPending
	case record.RunPausing, record.RunPaused:
		run.State, run.AfterTogether, run.Error = record.RunRunning, false, nil
	}
	run.Where, run.Waiting, run.ApprovalUntil, run.Maintenance, run.Unsettled = "", nil, nil, nil, 0
	run.Counts, run.Stages, run.Warnings = maps.Clone(run.Counts), slices.Clone(run.Stages), withoutPause(run.Warnings)
	for i := range run.Stages {
		st := &run.Stages[i]
		st.Waiting, st.Counts, st.Groups = nil, maps.Clone(st.Counts), slices.Clone(st.Groups)
		for j := range st.Groups {
			st.Groups[j].Waiting = nil
			if st.Groups[j].State == record.GroupChecking {
				st.Groups[j].State = record.GroupOpen
			}
		}
	}
	return run
}

// PastItsSteps returns a copy of a node's record without actions in flight or waits. If the node is in an open batch, its steps count as passed.
func PastItsSteps(n record.RunNode, pass Pass) record.RunNode {
	n.Stages, n.Actions, n.History = slices.Clone(n.Stages), slices.Clone(n.Actions), slices.Clip(n.History)
	n.Maintenance, n.LostTS, n.GoneTS = nil, nil, nil
	for i := range n.Actions {
		n.Actions[i].Unsettled = false
		if n.Actions[i].State.InFlight() {
			n.Actions[i].State = record.ActionDone
		}
	}
	for i := range n.Stages {
		entry := &n.Stages[i]
		entry.Waiting, entry.Well, entry.Start, entry.Held = nil, false, "", false
		if at := slices.IndexFunc(pass.Stages, func(s *playbook.Stage) bool { return s.Name == entry.Name }); at >= 0 && entry.State.InBatch() {
			entry.State, entry.Step, entry.FailedAttempts, entry.Interrupted = record.NodeStageReady, len(pass.Stages[at].Steps), 0, nil
		}
	}
	return n
}
