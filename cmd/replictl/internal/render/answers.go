package render

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Started shows a run that was just started, and what it waits for. Its suggestions take at most width columns.
func Started(run *record.Run, width int) string {
	out := fmt.Sprintf("run %s of %s revision %d on %s: %s\n", run.ID, run.Playbook.Name, run.Playbook.Revision, text.Place(run.Cluster), run.State)
	if run.Error != nil { // the run ended immediately
		out += layout.Lines(Message("  ", run.Error.Explained())...)
	}
	if !hasBegun(run) && run.Waiting != nil {
		out += layout.Lines(waitingLines("  waiting: ", run)...)
	}
	if waitsForApproval(run) {
		out += Suggestions(width, AfterRun(View{Run: *run})...)
	}
	return out + Suggestions(width, Suggest("watch it", "run watch "+run.ID))
}

func hasBegun(run *record.Run) bool {
	return run.State != record.RunPending && run.State != record.RunPendingApprove
}

// Scheduled shows the schedule that starts a run at a later time, and how to revoke it.
func Scheduled(s *record.Schedule, at time.Time, width int) string {
	return fmt.Sprintf("schedule %s starts %s revision %d on %s at %s\n", s.Name, s.Spec.Playbook, s.Spec.Revision, text.Place(s.Spec.Cluster), Ahead(at, time.Now())) +
		Suggestions(width, Suggest("see its result", "schedule get "+s.Name), Suggest("revoke it", "schedule delete "+s.Name))
}

// Question says which approval or confirmation a run waits for.
func Question(runID string, w *record.Wait) string {
	what := "approval"
	if w.IsConfirmation() {
		what = "confirmation"
	}
	about := "run " + runID + " waits for its " + what + optional(": ", Field(w.Data, "message"))
	if w.Stage != "" {
		return "stage " + w.Stage + " of " + about
	}
	return about
}

// Commanded shows a run's state after an operator's command.
func Commanded(run *record.Run) string {
	out := fmt.Sprintf("run %s of %s on %s: %s\n", run.ID, run.Playbook.Name, text.Place(run.Cluster), run.State) + layout.Lines(maintenanceLines(run)...)
	if run.Waiting != nil {
		out += layout.Lines(Message("waiting: ", run.Waiting.Explained())...)
	}
	return out
}

// NotUndone returns a line that says how many nodes a cancelled run has already worked on, or "" if there are none. The
// argument inBatch is a sample of the RUNNING and CANCELLED nodes, some of which may only have waited.
func NotUndone(run *record.Run, inBatch []record.RunNode) string {
	touched, all := 0, 0
	for _, n := range inBatch {
		if run.Campaign == nil && !slices.ContainsFunc(n.Actions, func(a record.Action) bool { return !a.Postponed() }) {
			touched--
		}
	}
	for state, n := range run.Counts {
		all += n
		if !slices.Contains([]record.NodeState{record.NodePending, record.NodeAdded, record.NodeNotReached, record.NodeSkipped, record.NodeRemoved}, state) {
			touched += n
		}
	}
	if touched <= 0 {
		return ""
	}
	return fmt.Sprintf("what was done on %d of %d %ss is not undone: replictl run nodes %s\n", touched, all, Noun(run), run.ID)
}

// Resolved shows a run after an operator has resolved one of its nodes or clusters.
func Resolved(node *record.RunNode, run *record.Run) string {
	if run.Campaign != nil {
		return Commanded(run) + fmt.Sprintf("cluster %s: %s; its stage counts as done\n", node.Node, node.State)
	}
	return Commanded(run) + resolvedLine(node, run) + "\n"
}

// resolvedLine says what happens to a node after an operator has resolved it.
func resolvedLine(node *record.RunNode, run *record.Run) string {
	line := "node " + node.Node + ": " + string(node.State)
	switch {
	case node.State == record.NodeIncomplete:
		line += "; finish its remaining steps after the run has ended with: replictl run retry " + run.ID
	case node.Error != nil && node.Error.Data["always_left"] != nil:
		left, _ := node.Error.Data["always_left"].([]any)
		line += "; run its outstanding `always` steps (" + text.List(Names(left)) + ") with: replictl run retry " + run.ID
	case node.State.Final() && run.State.Final():
		line += "; the run had ended and stays " + string(run.State) + ", but other runs may use the node"
	case node.State.Final():
		line += "; this run has finished with the node, and other runs may use it"
	case node.State == record.NodeWaiting:
		line += "; it continues with its next step, in the next batch of its stage"
	default:
		line += "; it continues"
		if why := nodeReason(node); why != "" {
			line += ": " + why
		}
	}
	return layout.OneLine(line)
}
