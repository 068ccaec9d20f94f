package text

import (
	"github.com/replicante-io/playbooks/record"
)

// A campaign's run records clusters in place of nodes. Some codes occur in both campaigns and ordinary runs. In a campaign, their
// data contains `campaign: true`.

// noun returns "cluster" if the data is about a campaign, and "node" otherwise.
func (v values) noun() string {
	if v["campaign"] == true {
		return "cluster"
	}
	return "node"
}

// campaignTexts returns the texts of the codes that only campaigns have.
func campaignTexts() map[string]func(values) string {
	return map[string]func(values) string{
		record.CodeChildFailed: func(v values) string {
			return "run " + v.text("run") + " ended " + v.text("state") + optional(": ", v.nested("error"))
		},
		record.CodeChildRefused: func(v values) string {
			why, _ := v["error"].(map[string]any)
			return "its run of " + v.text("playbook") + " was refused: " + scheduleReasonText(errorOf(why))
		},
		record.CodeClusterWorse: func(v values) string {
			return "it got worse after stage " + v.text("stage") + ", and did not recover within " + v.text("timeout") + ": " + lostText(v)
		},
		record.CodeNoClusters: func(v values) string {
			return "stage " + v.text("stage") + " is for no cluster" + optional(": none matches ", v.text("targets")) +
				"; check the labels of the clusters, or give the stage allow_empty: true"
		},
		record.CodeClustersFailed: clustersFailedText,
		record.CodeClustersLeft: func(v values) string {
			return "the campaign ended with " + Plural(v.number("clusters"), "cluster") + " not done: a retry does the rest"
		},
		record.CodeNoRight: func(v values) string {
			return v.text("caller") + ", who started the campaign, may not start " + v.text("playbook") + " in cluster " + v.text("cluster") +
				": grant the role operator there, then retry"
		},
		record.CodeNotForCampaign: notForCampaignText,
		record.CodeOpenCampaign: func(v values) string {
			where := "clusters " + v.names("named", v.number("clusters"))
			if v.number("clusters") == 1 {
				where = "cluster " + v.list("named", "and") + " in stage " + v.text("stage")
			}
			return "campaign " + v.text("campaign") + " (run " + v.text("run") + ") is open, and will come to " + where + ": it may undo what this run does"
		},

		record.CauseUnselected: fixed("no stage is for it"),
		record.CauseRelabelled: func(v values) string {
			return "stage " + v.text("stage") + " was for it, but its labels have changed"
		},
		record.CauseNoneLeft:     fixed("none of its nodes is selected any more"),
		record.CauseWithoutNodes: fixed("it has no nodes, or only disabled ones"),
		record.CauseTooLate: func(v values) string {
			return "it could not begin within the start_within of the schedule: " + obstacleText(v.text("for"), nil)
		},
		record.CauseChildWaits: func(v values) string {
			return "the campaign ended while run " + v.text("run") + " still " + needsText(v)
		},
	}
}

// needsText says why a child run needs an operator: "is paused" or "waits for an approval".
func needsText(v values) string {
	if v.text("needs") == string(record.WaitApproval) {
		return "waits for an approval"
	}
	return "is paused"
}

// clustersFailedText names the clusters that failed. It omits their errors, which are long because each describes a whole run.
func clustersFailedText(v values) string {
	named := v.first("named", v.number("failed"), ", ", func(cluster values) string { return cluster.text("node") })
	text := Plural(v.number("failed"), "cluster") + " failed" + optional(": ", named)
	if v.text("stage") == "" {
		return text
	}
	return "stage " + v.text("stage") + ": " + text + "; " + budgetText(v)
}

func notForCampaignText(v values) string {
	switch v.text("what") {
	case "where":
		return "where selects nodes, but a campaign takes clusters: give a pattern as its cluster, or name clusters as its nodes"
	case "revision":
		return "a campaign takes only the latest revisions: it may start several playbooks"
	case "child":
		return v.text("playbook") + " is a campaign, and a campaign starts only playbooks"
	case "override_limit":
		return "a limit blocks the run of one cluster, not its campaign: override it in that run. If the cluster has none yet, start one there, and resolve the cluster in the campaign"
	}
	return v.text("what") + " is only for the run of a campaign, and this is the run of a playbook"
}

// obstacleText says why a cluster cannot begin its run. The arguments are the wait's reason and its data. The data may be nil.
func obstacleText(reason string, about values) string {
	switch record.WaitReason(reason) {
	case record.WaitQueue:
		return "another run" + optional(" ", about.text("run")) + " has to end first"
	case record.WaitFreeze:
		return "it is frozen" + optional(" by freeze ", about.text("freeze")) + optional(": ", about.text("why"))
	case record.WaitWindow:
		if about[clusterRule] == true {
			return "no window of the cluster is open"
		}
		return "no window is open"
	case record.WaitHealth:
		return "another cluster had got worse"
	}
	return reason
}

func clusterWaitText(w *record.Wait, v values) string {
	about, _ := v["about"].(map[string]any)
	text := "cluster " + w.Node + " cannot begin now"
	if n := v.number("clusters"); n > 1 {
		text = "none of the " + Plural(n, "remaining cluster") + " can begin now, such as " + w.Node
	}
	return text + ": " + obstacleText(v.text("for"), about) + until(w)
}

// lostText names the nodes that have become unhealthy since the campaign finished with their cluster.
func lostText(v values) string {
	text := "node " + v.text("node")
	if more := v.number("nodes") - 1; more > 0 {
		text += " (and " + Plural(more, "more node") + ")"
	}
	return text + " is " + v.text("status") + optional(": ", Shorten(v.text("status_reason")))
}

func worseWaitText(w *record.Wait, v values) string {
	text := "cluster " + w.Node
	if more := v.number("clusters") - 1; more > 0 {
		text += " (and " + Plural(more, "more cluster") + ")"
	}
	text += " got worse after stage " + w.Stage + ", which blocks the campaign: "
	if v.text("node") == "" {
		return text + "its nodes are HEALTHY again, and have to settle"
	}
	text += lostText(v)
	if w.Until == nil {
		return text
	}
	return text + "; it has until " + Time(*w.Until) + " to recover"
}

func childWaitText(w *record.Wait, v values) string {
	run, more := "run "+v.text("run")+" in cluster "+w.Node, ""
	if n := v.number("clusters"); n > 1 {
		more = " (and " + Plural(n-1, "more run") + ")"
	}
	switch then := v.text("then"); {
	case v.text("needs") != "" && v.text("max_failures") != "":
		return run + " " + needsText(v) + more + ", and may still fail: no further cluster begins until somebody decides"
	case v.text("needs") != "":
		return run + " " + needsText(v) + more + ": somebody has to decide"
	case then == string(record.RunPaused):
		return "the campaign is paused once " + run + more + " has ended or is paused"
	default:
		return "the campaign ends" + optional(" ", then) + " once " + run + more + " has ended"
	}
}

// forCampaignPlan returns a copy of a campaign's plan with its messages filled in. The plan may be nil.
func forCampaignPlan(plan *record.PlanCampaign) *record.PlanCampaign {
	if plan == nil {
		return nil
	}
	shown := *plan
	shown.Stages = make([]record.PlanCampaignStage, len(plan.Stages))
	for i, stage := range plan.Stages {
		stage.Clusters = append([]record.PlanCluster{}, stage.Clusters...)
		for j := range stage.Clusters {
			cluster := &stage.Clusters[j]
			cluster.Error = ForError(cluster.Error)
			if cluster.Waiting != nil {
				wait := *cluster.Waiting
				wait.Message = obstacleText(string(wait.For), values(wait.Data)) + until(&wait)
				if cluster.Last {
					wait.Message = lastText(&wait)
				}
				cluster.Waiting = &wait
			}
		}
		shown.Stages[i] = stage
	}
	return &shown
}

// lastText says why a cluster goes last. The wait has no data if the caller may not read the playbook.
func lastText(w *record.Wait) string {
	const text = "goes last, because no batch could open now"
	if len(w.Data) == 0 {
		return text
	}
	return text + ": " + waitText(w)
}

// clusterRule is the key that marks a wait or an error caused by the cluster's document.
const clusterRule = "cluster_rule"

// ruleText returns a suffix for messages that are caused by a rule in the cluster's document, and "" for other messages.
func ruleText(v values) string {
	if v[clusterRule] != true {
		return ""
	}
	return "; this is a rule of the cluster"
}

// guardOf names the guard that blocks a stage.
func guardOf(stage string, v values) string {
	if v[clusterRule] == true {
		return "the guard of the cluster"
	}
	return "the guard of stage " + stage
}
