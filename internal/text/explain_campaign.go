package text

import "github.com/replicante-io/playbooks/record"

// campaignExplainers returns the explainers for campaign-specific codes.
func campaignExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeChildFailed: func(v values) draft { // the error concerns the child's playbook, which the data does not name
			return v.headline("run {run} ended {state}").causedBy(Audience{}.explain(v.object("error")))
		},
		record.CodeChildRefused: func(v values) draft {
			return v.headline("the cluster's run of {playbook} was refused").causedBy(explainNotStarted(v.audience().address(errorOf(v.object("error")))))
		},
		record.CodeClusterWorse: func(v values) draft {
			return v.headline("the cluster got worse after stage {stage}").causeLines(sentence(lostText(v))).
				cause("The cluster did not recover within {timeout}.").advice("Check whether the campaign's change is the cause before you go on.")
		},
		record.CodeNoClusters: func(v values) draft {
			if v.text("label") != "" {
				return v.headline("no cluster has the label {label}").cause("Stage {stage} reads it.", "A missing label counts as an empty text, so the wrong clusters could be selected.").
					advice("Did you mean {meant}?", "If the label is optional, test for it with has(cluster.labels.NAME).")
			}
			return v.headline("stage {stage} selects no cluster").cause(when(v.text("targets") != "", "No cluster matches the stage's targets.")).
				advice(v.forAuthor(`Check the labels of the clusters, or give the stage "allow_empty: true".`)).defaultAdvice("Check the names and labels of the clusters.")
		},
		record.CodeClustersFailed: func(v values) draft {
			names := v.first("named", v.number("failed"), ", ", func(cluster values) string { return cluster.text("node") })
			v = v.with("Failed", Plural(v.number("failed"), "cluster")).with("Names", names)
			return v.headline("{Failed} failed in stage {stage}", "{Failed} failed").cause("Failed: {Names}.", when(v.text("stage") != "", sentence(budgetText(v)))).
				advice("The run of each cluster shows the cause. Fix it, then retry the campaign.")
		},
		record.CodeClustersLeft: func(v values) draft {
			return v.with("Left", Plural(v.number("clusters"), "cluster")).headline("the campaign ended with {Left} not done").
				advice("Retry the campaign to do the rest.")
		},
		record.CodeNoRight: func(v values) draft {
			if v["beside"] == nil {
				return v.headline("the campaign may not start {playbook} in cluster {cluster}").cause("It acts with the rights of {caller}, who started it.").
					advice("Grant {caller} the role operator in that cluster, then retry.")
			}
			return v.with("Clusters", v.list("clusters", "and")).headline("{caller} lacks the right to {permission} {playbook} in cluster {Clusters}").
				cause("The machines of cluster {beside} have nodes there, which the run may stop too.", when(v["scheduled"] == true, "A schedule has the rights of whoever has applied it last.")).
				advice("Ask somebody who has that right, or have it granted with replictl auth bind.")
		},
		record.CodeNotForCampaign: explainNotForCampaign,
		record.CodeOpenCampaign: func(v values) draft {
			return v.with("Names", v.names("named", v.number("clusters"))).headline("campaign {campaign} may undo what this run does").
				cause("The campaign (run {run}) has not ended, and will later work on {Names}.").
				advice("Check that both make compatible changes, or cancel one of them.")
		},

		record.CauseUnselected:   parts("no stage selects the cluster", "", ""),
		record.CauseRelabelled:   parts("the cluster's labels have changed", "Stage {stage} no longer selects the cluster.", ""),
		record.CauseNoneLeft:     parts("no node of the cluster is selected any more", "", ""),
		record.CauseWithoutNodes: parts("the cluster has no enabled nodes", "", ""),
		record.CauseTooLate: func(v values) draft {
			return v.with("Obstacle", obstacleText(v.text("for"), nil)).headline("the cluster could not begin before the schedule's deadline").
				cause("Reason: {Obstacle}.").advice("Start its run by hand, or raise start_within in the schedule.")
		},
		record.CauseChildWaits: func(v values) draft {
			return v.with("Needs", needsText(v)).headline("the campaign ended before the cluster's run").cause("Run {run} {Needs}.")
		},
	}
}

func explainNotForCampaign(v values) draft {
	switch v.text("what") {
	case "where":
		return v.headline("a campaign selects clusters, not nodes").advice("Give a pattern as the cluster, or name clusters in place of nodes.")
	case "revision":
		return v.headline("a revision number cannot be used with a campaign").
			cause("It may start several playbooks, so one number would be ambiguous.").
			advice("Ask for the latest revision.")
	case "child":
		return v.headline("a campaign starts only playbooks").cause("{playbook} is a campaign.").advice("Name a playbook in the stage.")
	case "override_limit":
		return v.headline("a limit cannot be overridden for a whole campaign").
			advice("Override the limit in the blocked cluster's run. If the cluster has no run yet, start one there, and resolve the cluster in the campaign.")
	}
	return v.headline("the option {what} applies only to campaigns").cause("This is the run of a playbook.").advice("Leave the option out.")
}

func explainClusterWait(v values) draft {
	return v.with("Obstacle", obstacleText(v.text("for"), v.object("about"))).
		headline(when(v.number("clusters") > 1, "none of the {clusters} remaining clusters can begin now"), "cluster {Node} cannot begin now").
		cause("Cluster {Node} waits because {Obstacle}.").advice("The campaign continues at {Until}.").defaultAdvice("The campaign continues by itself afterwards.")
}

func explainWorseWait(v values) draft {
	d := v.with("More", Plural(v.number("clusters")-1, "more cluster")).
		headline(when(v.number("clusters") > 1, "cluster {Node} and {More} got worse after stage {Stage}"), "cluster {Node} got worse after stage {Stage}")
	if v.text("node") == "" {
		return d.cause("Its nodes are HEALTHY again.").advice("The campaign continues once they have stayed healthy for long enough.")
	}
	return d.causeLines(sentence(lostText(v))).
		advice("Repair the cluster, or cancel the campaign if its change is the cause.", "The cluster counts as failed at {Until}.")
}

func explainChildWait(v values) draft {
	v = v.with("Needs", needsText(v)).with("More", Plural(v.number("clusters")-1, "more run"))
	more := when(v.number("clusters") > 1, "The campaign also waits for {More}.")
	if v.text("needs") == "" {
		return v.headline("run {run} in cluster {Node} is still working").cause(more).
			advice(when(v.text("then") == string(record.RunPaused), "The campaign pauses once its runs have ended or paused.")).
			defaultAdvice("The campaign ends {then} once its runs have ended.")
	}
	return v.headline("run {run} in cluster {Node} {Needs}").
		cause(when(v.text("max_failures") != "", "That run may still fail, so no further cluster begins."), more).advice(decideAbout(v))
}

// decideAbout tells the operator what to do about a child run that waits for a person.
func decideAbout(v values) string {
	switch record.WaitReason(v.text("needs")) {
	case record.WaitPause:
		return "Resume or cancel that run."
	case record.WaitApproval:
		return "Approve or reject that run."
	}
	return ""
}
