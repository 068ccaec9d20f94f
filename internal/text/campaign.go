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

// needsText says why a child run needs an operator: "is paused" or "waits for an approval".
func needsText(v values) string {
	switch record.WaitReason(v.text("needs")) {
	case record.WaitApproval:
		return "waits for an approval"
	case record.WaitHealth:
		return "waits for a node that only a person can repair"
	}
	return "is paused"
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

// lostText names the nodes that have become unhealthy since the campaign finished with their cluster.
func lostText(v values) string {
	text := "node " + v.text("node")
	if more := v.number("nodes") - 1; more > 0 {
		text += " (and " + Plural(more, "more node") + ")"
	}
	return text + " is " + v.text("status") + optional(": ", v.shortReport("status_reason"))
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
			cluster.Error = AudienceOf(stage.Playbook).ForError(cluster.Error)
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
	return text + ": " + explainSteadily(w, record.Now()).summary()
}

func until(w *record.Wait) string {
	if w.Until == nil {
		return ""
	}
	return "; waiting until " + Time(*w.Until)
}
