package text

import (
	"github.com/replicante-io/playbooks/record"
)

// Turn says why a campaign has not started a child run in a cluster yet.
func Turn(turn record.Turn, campaign record.RunState) string {
	switch w := turn.Wait; {
	case w != nil && w.For == record.WaitQueue:
		return explainQueue(values(w.Data)).summary()
	case w != nil:
		return obstacleText(string(w.For), values(w.Data)) + until(w)
	case !turn.Open:
		return "waits for stage " + turn.Stage
	case campaign == record.RunPaused || campaign == record.RunPausing:
		return "waits until the campaign is resumed"
	}
	return "waits for its turn"
}

// ChildNeeds says why a child run needs an operator.
func ChildNeeds(needs record.WaitReason) string {
	return "its run " + needsText(values{"needs": string(needs)})
}

// Worse names the nodes of a cluster that have become unhealthy since its child run ended.
func Worse(w *record.Watch) string {
	if len(w.Lost) == 0 {
		return "it got worse after stage " + w.Stage + "; its nodes are healthy again, and have to settle"
	}
	return "it got worse after stage " + w.Stage + "; no longer healthy: " + List(w.Lost)
}

// InFlight describes the action that a node is running. The last argument is the total number of nodes that the run is working on.
func InFlight(node string, a *record.Action, nodes int) string {
	text := "step " + a.Step + " has been running on node " + node + " since " + Time(a.StartTS) + ", and times out at " + Time(a.DeadlineTS)
	if nodes > 1 {
		text += "; " + Plural(nodes, "node") + " are at work"
	}
	return text
}
