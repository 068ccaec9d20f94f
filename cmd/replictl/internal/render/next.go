package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// NotFound is the API's code for anything that does not exist.
const NotFound = "not_found"

// AfterError suggests commands to try after the API has returned the given error code. The argument "path" is the failed command,
// such as "replictl run get". Its args are already quoted for a shell.
func AfterError(code, path string, args []string, cluster string) []Suggestion {
	path = strings.TrimPrefix(path, "replictl ")
	subject := "NAME"
	if len(args) > 0 {
		subject = args[0]
	}
	group, _, _ := strings.Cut(path, " ")
	switch {
	case code == "unauthenticated":
		return []Suggestion{Suggest("log in with a browser", "login"), Suggest("log in with a token (or set RCTL_TOKEN)", "context set NAME --server URL --token-file FILE")}
	case code == "forbidden":
		return []Suggestion{Suggest("see your roles", "auth whoami")}
	case record.IsBuiltin(subject) && (code == record.CodePlaybookNotFound || code == NotFound):
		return []Suggestion{Suggest("see the built-in playbooks", "playbook list --builtin")}
	case code == record.CodePlaybookNotFound, code == NotFound && (group == "playbook" || path == "run start" || path == "plan"):
		return []Suggestion{Suggest("store it", "apply -f FILE"), Suggest("see what is stored", "playbook list")}
	case code == record.CodeNoNodes, code == NotFound && (path == "node list" || path == "run list" || path == "inventory"):
		return []Suggestion{Suggest("see the clusters with known nodes", "cluster list")}
	case code == record.CodeUnknownAction:
		return []Suggestion{Suggest("see the actions that a node has", "node get NODE -o wide --cluster "+escape.Shell(cluster))}
	case code == record.CodeNoClusters:
		return []Suggestion{Suggest("see the labels", "cluster list")}
	case code == NotFound && (group == "schedule" || group == "freeze" || group == "cluster"):
		return []Suggestion{Suggest("see the "+group+"s", group+" list")}
	case code == record.CodeUnknownNodes, code == NotFound && group == "node":
		return []Suggestion{Suggest("see the known nodes", "node list --cluster "+escape.Shell(cluster))}
	case code == NotFound && path == "run resolve":
		return []Suggestion{Suggest("see the runs", "run list"), Suggest("see the nodes of the run", "run nodes "+subject)}
	case code == NotFound && group == "run":
		return []Suggestion{Suggest("see the runs", "run list")}
	case code == record.CodeFrozen:
		return []Suggestion{Suggest("see the freezes", "freeze list")}
	case code == record.CodeNodesDisabled:
		return []Suggestion{Suggest("enable a node again", "node enable NODE --cluster "+escape.Shell(cluster))}
	case code == record.CodeClusterBusy:
		return []Suggestion{Suggest("see the runs of the cluster", "run list --cluster "+escape.Shell(cluster))}
	case code == record.CodeKeepsRevision:
		return []Suggestion{Suggest("end it", "run cancel "+subject)}
	case code == record.CodeWrongState && path == "run resolve":
		return []Suggestion{Suggest("see the nodes of the run", "run nodes "+subject)}
	case code == record.CodeWrongState:
		return []Suggestion{Suggest("see its state", "run get "+subject)}
	case code == record.CodeBadParams && path != "run retry":
		return []Suggestion{Suggest("see the params of the playbook", "playbook get "+subject)}
	}
	return nil
}

// waitsForApproval reports whether the run, or a stage of it, waits for an approval or a confirmation.
func waitsForApproval(run *record.Run) bool {
	_, waits := command.With(run).Approval()
	return waits
}

// known converts the view to a command.Run, which determines the commands that the run accepts.
func (v *View) known() command.Run {
	return command.With(&v.Run, slices.Concat(v.ProblemNodes, v.Open)...)
}

func (v *View) takes(c record.Command) bool { return v.known().Takes(c) }

// nodeDown returns a node that is down and counts against the default limit, or "". It skips nodes that a run has locked.
func nodeDown(held record.Document) string {
	for _, one := range Items(held, "named") {
		if held["default"] == true && Field(one, "status") != "" && Field(one, "run") == "" {
			return Field(one, "node")
		}
	}
	return ""
}

// nodeToAccept returns the FAILED node to name in a suggested "run resolve" command, if the run is paused or has ended. Only nodes
// that have run an action qualify. It returns the placeholder "NODE" if several nodes qualify, and "" if none does.
func nodeToAccept(v View) string {
	if !v.Run.State.Final() && v.Run.State != record.RunPaused || v.Run.NeedsNewRun() {
		return ""
	}
	name := ""
	for i := range v.ProblemNodes {
		if n := &v.ProblemNodes[i]; n.State == record.NodeFailed && len(n.Actions) > 0 && !n.Unsettled() && !leftUndone(n) {
			if name != "" {
				return "NODE"
			}
			name = n.Node
		}
	}
	return name
}

// leftUndone reports whether a node's last action failed to download or install packages, to hand a role over, or to start the
// server. Such a node should not be resolved as DONE just because it is healthy.
func leftUndone(n *record.RunNode) bool {
	last := &n.Actions[len(n.Actions)-1]
	undone := []string{record.CodeHandOverFailed, record.CodeHandOverUnknown, record.CodeStrandsReplica, record.CodePostponed, record.CodeServerDown, record.CodePrimaryReplaced}
	if last.Error != nil && slices.Contains(undone, last.Error.Code) || n.Error != nil && slices.Contains(undone, n.Error.Code) {
		return true
	}
	return last.State == record.ActionFailed && slices.Contains(record.AptActions, last.Kind)
}

// afterApproval suggests what to type if a run waits for an approval.
func afterApproval(run *record.Run) []Suggestion {
	stage, waits := command.With(run).Approval()
	if !waits {
		return nil
	}
	if stage != "" {
		stage = " --stage " + stage
	}
	if command.With(run).NeedsConfirmation() {
		return []Suggestion{Suggest("confirm it", "run confirm "+run.ID+stage), Suggest("end it", "run cancel "+run.ID)}
	}
	return []Suggestion{Suggest("approve it", "run approve "+run.ID+stage), Suggest("reject it, which ends the run", "run reject "+run.ID+stage+" --reason WHY")}
}

// AfterCancel suggests how to stop the actions that a cancelled run waits for.
func AfterCancel(run *record.Run) []Suggestion {
	if run.State != record.RunCancelling || run.Kill || run.Counts[record.NodeRunning] == 0 {
		return nil
	}
	return []Suggestion{Suggest("stop its running actions, instead of waiting for them", "run cancel "+run.ID+" --kill")}
}

// ReleaseSuggestion returns the command that releases a hold.
func ReleaseSuggestion(h *record.Hold) Suggestion {
	line := "node release " + h.Node + " --cluster " + h.Cluster
	if h.Holder != h.Actor {
		line += " --holder " + escape.Shell(h.Holder)
	}
	return Suggest("release it when the work is done", line)
}

// afterGone suggests forgetting nodes that were renamed, or were already gone when the run was requested. It skips nodes that left
// later, because they may only be rebooting.
func afterGone(v View) (all []Suggestion) {
	for i := range v.Gone {
		n := &v.Gone[i]
		forget := "node forget " + n.NodeID + " --cluster " + n.ClusterID
		if n.RenamedTo != "" {
			all = append(all, Suggest("forget node "+n.NodeID+", whose agent has come back as "+n.RenamedTo, forget))
		} else if n.GoneTS != nil && n.GoneTS.Before(v.Run.CreatedTS) {
			all = append(all, Suggest("forget node "+n.NodeID+", gone since "+layout.When(n.GoneTS)+", if it will not come back", forget))
		}
	}
	return all
}

// Blamed returns a sample of the nodes that made a run fail, or that are blocking it.
func Blamed(v View) (names []string) {
	for i := range v.ProblemNodes {
		if v.ProblemNodes[i].State == record.NodeFailed || v.ProblemNodes[i].State == record.NodeUnknown {
			names = append(names, v.ProblemNodes[i].Node)
		}
	}
	var reasons []record.Document
	if e := v.Run.Error; e != nil {
		reasons = append(reasons, e.Data)
	}
	if w := v.Run.Waiting; w != nil {
		names, reasons = append(names, w.Node), append(reasons, w.Data)
	}
	if _, rule := v.Run.HeldBy(); rule != nil {
		reasons = append(reasons, rule.Data)
	}
	for _, data := range reasons {
		names = append(names, Field(data, "node"))
		for _, one := range Items(data, "named") {
			names = append(names, Field(one, "node"))
		}
	}
	slices.SortFunc(names, record.CompareIDs)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
	return names[:min(len(names), MaxProblemNodes)]
}

// AfterRun suggests what to type for a run in its current state.
func AfterRun(v View) []Suggestion {
	run := &v.Run
	var all []Suggestion
	add := func(purpose, line string) {
		s := Suggest(purpose, line)
		if !slices.ContainsFunc(all, func(other Suggestion) bool { return other.command == line }) {
			all = append(all, s)
		}
	}
	if run.Campaign != nil {
		return append(afterApproval(run), afterCampaign(v)...)
	}
	resolve := func(runID, node, purpose string) {
		add(purpose, "run resolve "+runID+" "+node+" DONE|FAILED --reason WHY")
	}
	if m := run.Maintenance; m != nil && (m.State == record.MaintenanceLeftOn || m.Rounds > 0) {
		add("see the steps that end maintenance", fmt.Sprintf("playbook get %s --revision %d", run.Playbook.Name, run.Playbook.Revision))
		add("see where those steps failed", "run nodes "+run.ID)
	}
	if w := run.Waiting; w != nil && w.Node != "" && (w.For == record.WaitMaintenance || awaitsSilentAgent(run)) {
		add("leave out node "+w.Node+" while it is repaired", "node disable "+w.Node+" --cluster "+run.Cluster+" --reason WHY")
	}
	all = append(all, afterGone(v)...)
	retries := v.takes(record.Command{Verb: record.VerbRetry})
	switch _, nodes := v.known().Retries(record.Command{}); {
	case run.NeedsNewRun():
		add("do the work again in a new run", startLine(sameRequest(run)))
	case run.State == record.RunPaused && retries && nodes > 0:
		add("retry the failed nodes and resume the run", "run retry "+run.ID)
		add("resume the run without the failed nodes", "run resume "+run.ID)
	case retries && nodes > 0:
		add("retry the nodes that are not done", "run retry "+run.ID)
	case retries && run.FailedFinalCheck():
		add("repeat the final check", "run retry "+run.ID)
	case retries:
		add("try again to exit maintenance", "run retry "+run.ID)
	}
	if run.State == record.RunPaused {
		add("resume it", "run resume "+run.ID)
		add("end it", "run cancel "+run.ID)
	}
	all = append(all, afterHoldUp(run)...)
	if rule, held := run.HeldBy(); held != nil && !settlesAfterHandOver(run) {
		if node := nodeDown(held.Data); node != "" && held.Data["hold"] == nil {
			add("leave out node "+node+" while it is repaired", "node disable "+node+" --cluster "+run.Cluster+" --reason WHY")
		}
		for _, verb := range []record.Verb{record.VerbResume, record.VerbRetry} {
			if v.takes(record.Command{Verb: verb, Override: []record.Rule{rule}}) {
				add(overridePurposes[rule], "run "+string(verb)+" "+run.ID+" --override "+string(rule)+" --reason WHY")
				break
			}
		}
	}
	all = slices.Concat(all, afterApproval(run), AfterCancel(run))
	if w := run.Waiting; w != nil && w.For == record.WaitQueue && Field(w.Data, "run") != "" {
		add("see what that run waits for", "run get "+Field(w.Data, "run"))
		if record.WaitReason(Field(w.Data, "needs")) == record.WaitPause {
			add("resume that run", "run resume "+Field(w.Data, "run"))
			add("end that run", "run cancel "+Field(w.Data, "run"))
		}
	}
	if w := run.Waiting; w != nil && w.For == record.WaitFreeze {
		add("see what is frozen, and until when", "freeze get "+Field(w.Data, "freeze"))
	}
	const checkFirst = " (check the node first)"
	unknown := []string{}
	for _, node := range v.ProblemNodes {
		if node.State == record.NodeUnknown {
			unknown = append(unknown, node.Node)
		}
		if e := node.Error; e != nil && e.Code == record.CodeUnsettled && Field(e.Data, "run") != "" {
			resolve(Field(e.Data, "run"), node.Node, "release node "+node.Node+checkFirst)
		}
	}
	if node := nodeToAccept(v); node != "" {
		add("accept a FAILED node that is in fact healthy"+checkFirst, "run resolve "+run.ID+" "+node+" DONE --reason WHY")
	}
	switch {
	case len(unknown) == 1:
		resolve(run.ID, unknown[0], "decide how node "+unknown[0]+" ended"+checkFirst)
	case len(unknown) > 1:
		resolve(run.ID, "NODE", "decide how an UNKNOWN node ended"+checkFirst)
	}
	if w := run.Waiting; w != nil && w.For == record.WaitUnsettled && w.Node != "" {
		runID := Field(w.Data, "run")
		if runID == "" {
			runID = run.ID
		}
		resolve(runID, w.Node, "stop waiting for node "+w.Node+checkFirst)
	}
	if run.Parent != nil {
		add("see its campaign", "run get "+run.Parent.RunID)
	}
	return all
}

// awaitsSilentAgent reports whether the run waits for a report from an agent that does not answer. A hold cannot leave its node out.
func awaitsSilentAgent(run *record.Run) bool {
	w := run.Waiting
	return run.Hold == nil && (w.For == record.WaitFacts || w.For == record.WaitAgent) && Field(w.Data, "status") == string(record.StatusUnreachable)
}

// settlesAfterHandOver reports whether the run has only the usual wait after a hand-over, which nobody should override.
func settlesAfterHandOver(run *record.Run) bool {
	return run.Waiting.FollowsHandOver() && run.Activity != record.ActivityWaiting
}

// afterHoldUp suggests what to type if a run is held up by something that no override lifts.
func afterHoldUp(run *record.Run) []Suggestion {
	nodes := Suggest("see the role and status of each node", "node list --cluster "+run.Cluster)
	switch w := run.Waiting; {
	case w.IsSplit() && cmp.Or(w.Data["silent"], "") != "":
		return []Suggestion{nodes}
	case w.IsSplit() && w.Data["hold"] == nil:
		stray := w.Node
		if w.Data["tie"] == true {
			stray = "NODE"
		}
		return []Suggestion{nodes, Suggest("hold the stray node while you repair it", "node hold "+stray+" --cluster "+run.Cluster+" --reason WHY")}
	case w != nil && w.Data["code"] == record.CauseWritesDown:
		return []Suggestion{nodes, Suggest("end the run, if only a restart can bring writes back", "run cancel "+run.ID)}
	case run.Writes.Alarmed() || EndedWithoutWrites(run) != "":
		return []Suggestion{nodes}
	case run.Activity != record.ActivityWaiting || w == nil:
	case w.For == record.WaitStep:
		return []Suggestion{Suggest("see the output of the step", "run logs "+run.ID+" "+w.Node+" --follow")}
	case w.Data["code"] == record.CauseHandOverBlocked:
		return []Suggestion{nodes, Suggest("end the run, and leave the primary as it is", "run cancel "+run.ID)}
	case nodeToCure(w) != "":
		restart := "run start builtin.restart --cluster " + run.Cluster + " --node " + nodeToCure(w)
		return []Suggestion{Suggest("end the run", "run cancel "+run.ID), Suggest("restart only node "+nodeToCure(w), restart)}
	}
	return nil
}

// nodeToCure returns a node that the run waits for, and that only a restart can cure. It returns "" if there is no such node.
func nodeToCure(w *record.Wait) string {
	for _, one := range Items(w.Data, "named") {
		if one["restart_cures"] == true && Field(one, "run") == "" {
			return Field(one, "node")
		}
	}
	return ""
}

// overridePurposes describes the effect of overriding each rule, for use in suggestions.
var overridePurposes = map[record.Rule]string{
	record.RuleLimit:         "continue although nodes are down",
	record.RuleCopies:        "continue although copies are missing",
	record.RuleFailover:      "continue without a failover, which can lose writes",
	record.RuleUnsafeToStop:  "continue although nodes report that they are unsafe to stop",
	record.RuleGuard:         "continue despite the cluster's guard",
	record.RuleWindow:        "continue outside the cluster's windows",
	record.RuleBadStart:      "continue and accept the harm",
	record.RuleDataLoss:      "continue and accept the data loss",
	record.RuleSharedMachine: "continue although the machine is shared",
	record.RuleOtherWork:     "continue, and break the other work",
	record.RuleClusterFault:  "go on to the other nodes in turn, if their restart is the cure",
	record.RuleSplit:         "continue although a shard is split",
	record.RuleLostSlot:      "continue although the slot's consumer will miss changes",
}

// afterCampaign suggests commands for a campaign in its current state. The caller adds the commands for approvals.
func afterCampaign(v View) (all []Suggestion) {
	run := &v.Run
	add := func(purpose, command string) { all = append(all, Suggest(purpose, command)) }
	if w := run.Waiting; w != nil && w.For == record.WaitHealth {
		add("see the nodes of cluster "+w.Node, "node list --cluster "+w.Node)
		add("accept that cluster as it is", "run resolve "+run.ID+" "+w.Node+" DONE --reason WHY")
	}
	if len(run.Campaign.Attention) > 0 {
		add("see what cluster "+run.Campaign.Attention[0].Cluster+" needs", "run get "+run.Campaign.Attention[0].RunID)
	}
	if at := slices.IndexFunc(v.ProblemNodes, func(n record.RunNode) bool { return n.Child() != nil && n.Child().State != "" }); at >= 0 {
		add("see what happened in cluster "+v.ProblemNodes[at].Node, "run get "+v.ProblemNodes[at].Child().RunID)
	}
	if v.takes(record.Command{Verb: record.VerbRetry}) {
		add("retry the clusters that are not done", "run retry "+run.ID)
		add("retry them with corrected playbooks", "run retry "+run.ID+" --revision latest")
	}
	if v.known().Children().PausedWith > 0 && v.takes(record.Command{Verb: record.VerbResume, All: true}) {
		add("resume the campaign and the runs that were paused with it", "run resume "+run.ID+" --all")
	}
	if run.State == record.RunPaused {
		resume := "resume it"
		if st := run.OpenStage(); st != nil && st.Counts[record.NodeFailed] > 0 {
			resume += " without the clusters that failed"
		}
		add(resume, "run resume "+run.ID)
		add("end it", "run cancel "+run.ID)
	}
	if run.State != record.RunDone {
		add("see each cluster and its run", "run nodes "+run.ID)
	}
	return all
}

// Blocked reports whether the run cannot continue without an operator.
func Blocked(run *record.Run) bool {
	return run.State == record.RunPaused || waitsForApproval(run) || waitsForChild(run)
}
