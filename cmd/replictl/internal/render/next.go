package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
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
	case code == record.CodeClusterBusy || code == record.CodeQueueFull:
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

// ReleaseSuggestion returns the command that releases a hold.
func ReleaseSuggestion(h *record.Hold) Suggestion {
	line := "node release " + h.Node + " --cluster " + h.Cluster
	if h.Holder != h.Actor {
		line += " --holder " + escape.Shell(h.Holder)
	}
	return Suggest("release it when the work is done", line)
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
	return suggestAll(&v.Run, command.NextSteps(&v.Run, command.Sample{Problems: v.ProblemNodes, Open: v.Open, Gone: v.Gone}))
}

// AfterCancel suggests how to stop the actions that a cancelled run waits for.
func AfterCancel(run *record.Run) []Suggestion {
	return suggestAll(run, command.With(run).NextForCancel())
}

func suggestAll(run *record.Run, steps []command.Next) (all []Suggestion) {
	for _, next := range steps {
		all = append(all, suggestNext(run, next))
	}
	return all
}

// suggestNext words a next step, and gives its command line.
func suggestNext(run *record.Run, next command.Next) Suggestion {
	const checkFirst, why = " (check the node first)", " --reason WHY"
	id, node, stage, cluster := run.ID, next.Node, optional(" --stage ", next.Stage), " --cluster "+run.Cluster
	if next.Several {
		node = "NODE"
	}
	accept, resolve := "run resolve "+next.Run+" "+node+" DONE"+why, "run resolve "+next.Run+" "+node+" DONE|FAILED"+why
	switch next.Move {
	case command.Resume:
		return Suggest("resume it", "run resume "+id)
	case command.Cancel:
		return Suggest("end it", "run cancel "+id)
	case command.Kill:
		return Suggest("stop its running actions, instead of waiting for them", "run cancel "+id+" --kill")
	case command.Approve:
		return Suggest("approve it", "run approve "+id+stage)
	case command.Reject:
		return Suggest("reject it, which ends the run", "run reject "+id+stage+why)
	case command.Confirm:
		return Suggest("confirm it", "run confirm "+id+stage)
	case command.StartAgain:
		return Suggest("do the work again in a new run", startLine(sameRequest(run)))
	case command.RetryAndResume:
		return Suggest("retry the failed nodes and resume the run", "run retry "+id)
	case command.RetryNodes:
		return Suggest("retry the nodes that are not done", "run retry "+id)
	case command.RetryFinalCheck:
		return Suggest("repeat the final check", "run retry "+id)
	case command.RetryMaintenance:
		return Suggest("try again to exit maintenance", "run retry "+id)
	case command.ResumeWithoutFailedNodes:
		return Suggest("resume the run without the failed nodes", "run resume "+id)
	case command.ResumeWithOverride:
		return Suggest(overridePurpose(run, next.Rule), "run resume "+id+" --override "+string(next.Rule)+why)
	case command.RetryWithOverride:
		return Suggest(overridePurpose(run, next.Rule), "run retry "+id+" --override "+string(next.Rule)+why)
	case command.CancelForWrites:
		return Suggest("end the run, if only a restart can bring writes back", "run cancel "+id)
	case command.CancelHandOver:
		return Suggest("end the run, and leave the primary as it is", "run cancel "+id)
	case command.CancelForRestart:
		return Suggest("end the run", "run cancel "+id)
	case command.SeeMaintenance:
		return Suggest("see the steps that end maintenance", fmt.Sprintf("playbook get %s --revision %d", run.Playbook.Name, run.Playbook.Revision))
	case command.SeeFailedSteps:
		return Suggest("see where those steps failed", "run nodes "+id)
	case command.SeeOutput:
		return Suggest("see the output of the step", "run logs "+id+" "+node+" --follow")
	case command.SeeNodes:
		return Suggest("see the role and status of each node", "node list"+cluster)
	case command.SeeFreeze:
		return Suggest("see what is frozen, and until when", "freeze get "+next.Freeze)
	case command.SeeCampaign:
		return Suggest("see its campaign", "run get "+next.Run)
	case command.SeeSuccessor:
		return Suggest("see the run that has taken over", "run get "+next.Run)
	case command.SeeBlockingRun:
		return Suggest("see what that run waits for", "run get "+next.Run)
	case command.ResumeBlockingRun:
		return Suggest("resume that run", "run resume "+next.Run)
	case command.CancelBlockingRun:
		return Suggest("end that run", "run cancel "+next.Run)
	case command.DisableNode:
		return Suggest("leave out node "+node+" while it is repaired", "node disable "+node+cluster+why)
	case command.ForgetRenamedNode:
		return Suggest("forget node "+node+", whose agent has come back as "+next.Gone.RenamedTo, "node forget "+node+" --cluster "+next.Gone.ClusterID)
	case command.ForgetGoneNode:
		return Suggest("forget node "+node+", gone since "+layout.When(next.Gone.GoneTS)+", if it will not come back", "node forget "+node+" --cluster "+next.Gone.ClusterID)
	case command.HoldStrayNode:
		return Suggest("hold the stray node while you repair it", "node hold "+node+cluster+why)
	case command.RestartNode:
		return Suggest("restart only node "+node, "run start builtin.restart"+cluster+" --node "+node)
	case command.AcceptFailedNode:
		return Suggest("accept a FAILED node that is in fact healthy"+checkFirst, accept)
	case command.ResolveUnknownNode:
		if next.Several {
			return Suggest("decide how an UNKNOWN node ended"+checkFirst, resolve)
		}
		return Suggest("decide how node "+node+" ended"+checkFirst, resolve)
	case command.ResolveLockedNode:
		return Suggest("release node "+node+checkFirst, resolve)
	case command.ResolveAwaitedNode:
		return Suggest("stop waiting for node "+node+checkFirst, resolve)
	case command.SeeUnhealthyCluster:
		return Suggest("see the nodes of cluster "+node, "node list --cluster "+node)
	case command.AcceptCluster:
		return Suggest("accept that cluster as it is", accept)
	case command.SeeWaitingChild:
		return Suggest("see what cluster "+node+" needs", "run get "+next.Run)
	case command.SeeFailedChild:
		return Suggest("see what happened in cluster "+node, "run get "+next.Run)
	case command.SeeClusters:
		return Suggest("see each cluster and its run", "run nodes "+id)
	case command.RetryClusters:
		return Suggest("retry the clusters that are not done", "run retry "+id)
	case command.RetryLatest:
		return Suggest("retry them with corrected playbooks", "run retry "+id+" --revision latest")
	case command.ResumeAll:
		return Suggest("resume the campaign and the runs that were paused with it", "run resume "+id+" --all")
	case command.ResumeWithoutFailedClusters:
		return Suggest("resume it without the clusters that failed", "run resume "+id)
	}
	return Suggest("see the run", "run get "+id)
}

func overridePurpose(run *record.Run, rule record.Rule) string {
	if rule == record.RuleUnsafeToStop {
		return "stop the node anyway, which " + text.UnsafeStopCost(run)
	}
	return overridePurposes[rule]
}

// overridePurposes describes the effect of overriding each rule, for use in suggestions.
var overridePurposes = map[record.Rule]string{
	record.RuleLimit:         "continue although nodes are down",
	record.RuleCopies:        "continue although copies are missing",
	record.RuleFailover:      "continue without a failover, which can lose writes",
	record.RuleUnsafeToStop:  "continue although nodes report that they are unsafe to stop, which can lose writes",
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

// Blocked reports whether the run cannot continue without an operator.
func Blocked(run *record.Run) bool {
	return run.State == record.RunPaused || waitsForApproval(run) || waitsForChild(run)
}
