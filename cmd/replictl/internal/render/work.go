package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// MaxWorking is the maximum number of RUNNING nodes that a run's overview lists.
const MaxWorking = 8

// workLines returns a row for each RUNNING node, with its role and its step.
func workLines(v View, now time.Time) []string {
	if len(v.Working) == 0 {
		return nil
	}
	rows := make([][]string, len(v.Working))
	for i := range v.Working {
		n := &v.Working[i]
		step, doing := work(n, now)
		rows[i] = []string{"  " + n.Node, layout.Dash(v.Roles[n.Node]), layout.Dash(step), layout.OneLine(doing)}
	}
	lines := strings.Split("\n"+strings.TrimSuffix(layout.Rows(rows), "\n"), "\n")
	for i := range v.Working {
		if t := v.Working[i].Machine; t.Open() {
			lines = append(lines, "  machine "+t.Machine+" also stops "+text.List(t.Paths()))
		}
	}
	if more := v.Run.Counts[record.NodeRunning] - len(v.Working); more > 0 && len(v.Working) == MaxWorking {
		lines = append(lines, fmt.Sprintf("  and %d more: replictl run nodes %s --state RUNNING", more, v.Run.ID))
	}
	return lines
}

// betweenActions describes the states in which a node is in a batch, but is not running an action.
var betweenActions = map[record.NodeStageState]string{
	record.NodeStageReady:    "waits for its next step",
	record.NodeStagePassed:   "done; waits for the rest of its batch",
	record.NodeStageChecking: "done; its health is being checked",
}

// work returns a node's current step, as stage/step, and its progress. Between steps, it returns the step that began last.
func work(n *record.RunNode, now time.Time) (step, doing string) {
	entry := cmp.Or(n.LastEntry(), &record.NodeStage{})
	step, doing = entry.Name, cmp.Or(workReason(n), betweenActions[entry.State])
	if w := entry.Waiting; w != nil && w.For == record.WaitSleep && w.Until != nil {
		return entry.Name + "/" + Field(w.Data, "step"), "sleeping; " + max(w.Until.Sub(now), 0).Truncate(time.Second).String() + " left"
	}
	if len(n.Actions) == 0 {
		return step, doing
	}
	a := &n.Actions[len(n.Actions)-1]
	if a.State.InFlight() || a.BelongsTo(entry) {
		step = a.Stage + "/" + a.Step
	}
	if a.State == record.ActionCancelling {
		doing = "being stopped"
	} else if a.State.InFlight() {
		doing = "running for " + max(now.Sub(a.StartTS), 0).Truncate(time.Second).String() + optional("; ", workReason(n))
	}
	return step, doing
}
