package text

import (
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

// Consequence describes what a command would do to a run, and returns how many nodes or clusters it affects. The command must be one
// that the run currently offers.
func Consequence(run command.Run, c record.Command) (concerns int, sentence string) {
	left := run.Counts[record.NodePending] + run.Counts[record.NodeAdded] + run.Counts[record.NodeWaiting]
	switch one := c.Node != "" || len(c.Nodes) > 0; {
	case one && run.Campaign != nil:
		return 1, forCluster(run.Nodes[0], c)
	case one:
		return 1, forNode(run, run.Nodes[0], c)
	case run.Campaign != nil:
		return forCampaign(run, c, left, run.Counts[record.NodeRunning])
	}
	return forRun(run, c, left, run.Counts[record.NodeRunning])
}

func forRun(run command.Run, c record.Command, left, working int) (int, string) {
	if c.Verb == record.VerbConfirm {
		c.Verb = record.VerbApprove
	}
	switch st := run.OpenStage(); {
	case c.Verb == record.VerbApprove && c.Stage == "":
		return left, "the run gets its place in the queue of its cluster, and begins when it is its turn"
	case c.Verb == record.VerbApprove && st != nil && st.Total > 0:
		return st.Total, "stage " + c.Stage + " begins"
	case c.Verb == record.VerbApprove:
		return left, "stage " + c.Stage + " begins"
	case c.Verb == record.VerbReject && c.Stage == "":
		return left, "the run ends before anything is done on a node"
	case c.Verb == record.VerbReject:
		return left, "the run ends, and stage " + c.Stage + " does not begin" + mayContinue(run)
	case c.Verb == record.VerbRetry:
		return forRetry(run, c)
	case c.OverrideLimit:
		return left + working, pastLimit(run)
	case len(c.Override) > 0:
		return left + working, pastRule(run.Run, c.Override[0])
	case c.Verb == record.VerbResume && run.Error != nil && run.Error.Code == record.CodeUnpredicted:
		return left + working, "the run accepts the change that nobody predicted, also on later nodes, and continues" + leftText(run)
	case c.Verb == record.VerbResume && run.PausedForGone() != "":
		return left + working, "if " + run.PausedForGone() + " is still gone, it stops counting as down, and the run may stop another node at once"
	case c.Verb == record.VerbResume:
		return left + working, "the run continues where each node was" + leftText(run) + withoutFailed(run)
	case c.Verb == record.VerbPause:
		return working, forPause(run, working)
	case c.Kill:
		return left + working, "the run ends" + ifAny(working, "node", "; actions on %s are stopped in the middle: look at those nodes afterwards") + mayContinue(run)
	case c.Verb == record.VerbCancel:
		return left + working, "the run ends" + leftText(run) + ifAny(working, "node", "; actions on %s end first") + mayContinue(run)
	}
	return 0, ""
}

// mayContinue says what remains possible after a command has ended the run. A hold, and a run that has not begun, accept no retry.
func mayContinue(run command.Run) string {
	return when(run.StartTS != nil && run.Hold == nil, ". A retry can continue it later")
}

// keptRevision warns that a retry does not use the corrections of a later revision.
func keptRevision(run command.Run, c record.Command) string {
	return when(run.Outdated && !c.Latest, fmt.Sprintf(". The run keeps revision %d, although the playbook has a later one", run.Playbook.Revision))
}

func forRetry(run command.Run, c record.Command) (int, string) {
	states, nodes := run.Retries(c)
	_, all := run.Retries(record.Command{})
	caveats := ifAny(states[record.NodeUnknown], "node", ". On %s a step has ended in an unknown way, and may run a second time: look there first") +
		keptRevision(run, c)
	switch {
	case c.OverrideLimit:
		return nodes, pastLimit(run)
	case len(c.Override) > 0:
		return nodes, pastRule(run.Run, c.Override[0])
	case nodes == 0 && run.FailedFinalCheck():
		return 0, "the run repeats its final check; nodes that are done are left alone"
	case nodes == 0:
		return 0, "the run tries again to exit maintenance"
	case c.Latest:
		return nodes, "this run stays as it ended; a new run of the latest revision takes " + Plural(nodes, "node") + ", each from its first step" + caveats
	case !run.State.Final():
		return nodes, Plural(nodes, "node") + " that failed in the open stage will begin again at the step that failed, and the run continues" + caveats
	case c.Failed:
		return nodes, Plural(nodes, "node") + " that failed will begin again at the step that failed; the run then ends without " +
			Plural(all-nodes, "other node") + ", which a further retry can take" + caveats
	}
	return nodes, Plural(nodes, "node") + " will begin again where each stopped, in this same run; nodes that are done are left alone" + caveats
}

// leftText says how many nodes or clusters the run has left. It returns "" between two stages, because the next stage has not
// selected its nodes yet.
func leftText(run command.Run) string {
	progress, noun := run.Counted(), "node"
	if run.Campaign != nil {
		noun = "cluster"
	}
	switch later := slices.ContainsFunc(run.Stages, func(st record.RunStage) bool { return st.State == record.StagePending }); {
	case progress.Stage == "" && run.StartTS != nil:
		return ""
	case progress.Stage != "" && later:
		return ", with " + Plural(progress.Left, noun) + " left in stage " + progress.Stage + ", and the later stages"
	}
	return ", with " + Plural(progress.Left, noun) + " left"
}

// overrides maps each rule to two texts: the label of its override command, and the consequence of the override.
var overrides = map[record.Rule]struct{ name, does string }{
	record.RuleLimit:         {"Ignore the limit", "takes nodes out of service however many are down, which can stop the datastore"},
	record.RuleCopies:        {"Ignore missing copies", "takes nodes out of service although their shards lack copies, which can lose writes"},
	record.RuleFailover:      {"Ignore the failover", "does not wait for the failover of a primary that is down, which can lose writes"},
	record.RuleUnsafeToStop:  {"Ignore objections", "stops nodes that object to it"},
	record.RuleGuard:         {"Ignore the guard", "goes on although the guard of the cluster is not true"},
	record.RuleWindow:        {"Ignore the window", "goes on outside the windows of the cluster"},
	record.RuleDataLoss:      {"Accept the loss of data", "stops nodes that lose their data by it"},
	record.RuleSharedMachine: {"Ignore shared machines", "stops the other nodes of a machine without holding them, whatever that does to their clusters"},
	record.RuleOtherWork:     {"Ignore other work", "stops nodes during backups and data migrations, which breaks that work"},
	record.RuleLostSlot:      {"Ignore lost slots", "leaves logical slots behind, so that their consumers miss changes"},
	record.RuleClusterFault:  {"Go on despite the cluster's fault", "accepts nodes whose only problem is a fault of the whole cluster"},
	record.RuleSplit:         {"Ignore the split", "stops nodes although a shard is split, which can discard the writes of one side"},
	record.RuleBadStart:      {"Accept the harm", "stops servers that would not come back well, which can lose data"},
}

// Override returns the label of the command that overrides a rule, such as "Ignore the window".
func Override(rule record.Rule) string { return overrides[rule].name }

func pastRule(run *record.Run, rule record.Rule) string {
	return "from now until its end, the run " + overrides[rule].does + when(rule == record.RuleUnsafeToStop, ", which "+UnsafeStopCost(run)) + "; no other rule is lifted"
}

func pastLimit(run command.Run) string {
	const sentence = "the run goes on, and no longer waits for nodes that are down or for missing copies"
	if run.HeldByLimit().Data["cluster_rule"] == true {
		return sentence + ", or for the rules of its cluster"
	}
	return sentence
}

func withoutFailed(run command.Run) string {
	if st := run.OpenStage(); st != nil && st.Counts[record.NodeFailed] > 0 {
		return ", without those that failed"
	}
	return ""
}

func forPause(run command.Run, working int) string {
	const sentence = "no new action starts until the run is resumed"
	switch m := run.Maintenance; {
	case m != nil && m.State == record.MaintenanceOn:
		return "the run finishes its open batch and exits maintenance; then " + sentence
	case m != nil && m.State == record.MaintenanceAlreadyOn:
		return "the run finishes its open batch; then " + sentence
	}
	return sentence + ifAny(working, "node", "; actions on %s end first")
}

func forNode(run command.Run, n command.Node, c record.Command) string {
	switch {
	case c.Latest:
		return "this run stays as it ended; a new run of the latest revision takes the node from its first step" +
			when(n.State == record.NodeUnknown, ". A step has ended there in an unknown way, and may run a second time: look there first")
	case c.Verb == record.VerbRetry && n.State == record.NodeUnknown:
		return "the node will begin again where it stopped. That step has ended in an unknown way, and may run a second time: look there first" +
			keptRevision(run, c)
	case c.Verb == record.VerbRetry:
		return "the node will begin again where it stopped; the others are left alone" + keptRevision(run, c)
	case c.State == record.NodeDone:
		return "what failed on the node counts as done, and is not repeated; the run, or a retry of it, does what is left"
	case n.Unsettled() && n.Actions[len(n.Actions)-1].Pass == record.PassMaintenance:
		return "its maintenance action no longer counts as running; the node keeps its state"
	case run.State.Final():
		return "the node is released for further actions; the run stays as it ended"
	}
	return "done: the node continues with its next step; failed: it is tried again if the step has attempts left"
}

func forCampaign(run command.Run, c record.Command, left, open int) (int, string) {
	const covers, paused = "; your approval also covers the runs that you may approve", "no further cluster begins until the campaign is resumed"
	children := run.Children()
	_, again := run.Retries(c)
	if !c.Failed {
		again += children.PausedWith
	}
	turn := "the campaign continues, with another turn for " + Plural(again, "cluster")
	switch {
	case c.Verb == record.VerbConfirm && c.Stage == "":
		return left, "the campaign begins"
	case c.Verb == record.VerbConfirm:
		return left, "stage " + c.Stage + " begins"
	case c.Verb == record.VerbApprove && c.Stage == "":
		return left, "the campaign begins" + covers
	case c.Verb == record.VerbApprove:
		return left, "stage " + c.Stage + " begins" + covers
	case c.Verb == record.VerbReject && c.Stage == "":
		return left, "the campaign ends before it starts another run"
	case c.Verb == record.VerbReject:
		return left, "the campaign ends, and stage " + c.Stage + " does not begin"
	case c.Failed:
		return again, turn + " that failed"
	case c.Latest:
		return again, turn + ": new runs of the latest revisions do the nodes that are not done"
	case c.Verb == record.VerbRetry:
		return again, turn + ": their runs continue where they stopped; what is done is left alone"
	case c.Verb == record.VerbResume && c.All:
		return children.PausedWith, "the campaign continues" + ifAny(children.PausedWith, "run", ", and resumes the %s paused with it")
	case c.Verb == record.VerbResume:
		return left + open, "the campaign continues" + leftText(run) + withoutFailed(run) +
			ifAny(children.PausedWith, "run", "; it does not resume the %s paused with it")
	case c.All:
		return children.Moving, paused + ifAny(children.Moving, "run", "; it pauses %s too")
	case c.Verb == record.VerbPause:
		return children.Moving, paused + ifAny(children.Moving, "run", "; it lets %s go on")
	case c.Kill:
		return left + open, "the campaign ends" + ifAny(open, "run", "; actions of %s are stopped in the middle: look at those clusters afterwards")
	case c.Verb == record.VerbCancel:
		return left + open, "the campaign ends" + leftText(run) + ifAny(open, "run", "; it cancels %s, whose actions end first")
	}
	return 0, ""
}

func forCluster(n command.Node, c record.Command) string {
	switch worse := n.Worse() || n.Error != nil && n.Error.Code == record.CodeClusterWorse; {
	case worse && c.Verb == record.VerbRetry:
		return "the campaign continues once the cluster has recovered; its run is not repeated"
	case worse:
		return "the nodes that are not HEALTHY now no longer block the campaign"
	case c.Latest:
		return "the campaign continues with the latest revisions, and a new run does the nodes of the cluster that are not done"
	case c.Verb == record.VerbRetry:
		return "the campaign continues, and the cluster gets another turn: its run continues where it stopped"
	}
	return "the cluster counts as done with its stage, and its run is not continued"
}

// ifAny formats a count with its noun. It returns "" for 0.
func ifAny(count int, noun, format string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(format, Plural(count, noun))
}
