package text

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const blockedStep = "Step {step} on node {next} is blocked."

// limitExplainers returns the explainers that say why the cluster cannot spare a node.
func limitExplainers() map[string]explainer {
	return map[string]explainer{
		record.CauseMaxUnavailable: explainUnavailable,
		record.CauseCopies: func(v values) draft {
			return v.with("Shard", shardText(v)).headline("{Shard} cannot spare node {next}", "{Shard} cannot spare a copy").
				cause("It has {healthy} of {copies} copies healthy and needs {needed}.").causeLines(v.eachLine("named", 0, outLines)...).
				cause(byClusterRule(v)).advice(repairDown(v))
		},
		record.CauseFailover: explainFailover,
		record.CauseSplit:    explainSplit,
		record.CauseWritesDown: func(v values) draft {
			return explainOutage(v).cause("Node {next} stays in service meanwhile.").advice("The run goes on when writes work again.",
				"If only a restart can cure the cause, cancel this run and start a new one: a run does not wait for writes that were down when it began.")
		},
		record.CauseUnsafeToStop: func(v values) draft {
			return v.headline("node {next} is not safe to stop now").reported("why").
				defaultAdvice("If the problem does not clear by itself, fix its cause.")
		},
		record.CauseKeyGone: parts("the agent is no longer registered", "", checkAgent),
		record.CauseLocked:  parts("another run is working on the node", "Run {run} has the node locked for a batch.", ""),
		record.CodeLimitTimeout: func(v values) draft {
			return v.headline("stage {stage} could not take a node out of service within {timeout}").causedBy(v.inner("why")).advice(afterTimeout(v))
		},
	}
}

// explainOutage explains a shard that took writes when the run began, and takes none now.
func explainOutage(v values) draft {
	d := explainWrites(&record.ShardWrites{Shard: v.text("shard"), Since: v.time("since"), Node: v.text("witness"), Cause: v.text("cause"),
		Advice: v.text("advice"), Alarm: true}, false)
	return draft{d.Explanation, v}
}

func explainUnavailable(v values) draft {
	limit := "At most {max_unavailable} of {All} may be out of service."
	if v["default"] == true && v[clusterRule] != true {
		limit = "At most {Most} may be down at a time."
	}
	v = v.with("All", Plural(v.number("nodes"), "node")).with("Most", Plural(v.number("max_unavailable"), "node")+optional(" of group ", v.text("group")))
	if named := v.objects("named"); len(named) == 1 && v.number("out") == 1 {
		v = v.with("Only", named[0]["node"])
	}
	if v["spread"] == true {
		return v.headline("node {next} may not stop while {Only}, a copy of its shard, is out of service", "another copy of the next node's shard is out of service").
			causeLines(v.eachLine("named", v.number("out"), outLines)...).cause("Only one copy of each shard may be down at a time.").advice(repairDown(v))
	}
	return v.headline("no other node may stop while {Only} is out of service", "too many nodes are out of service").
		causeLines(v.eachLine("named", v.number("out"), outLines)...).cause(limit, byClusterRule(v)).
		advice(repairDown(v), when(v["default"] == true && v["restarts"] != true && repairDown(v) != "",
			v.forAuthor(`If the steps take nothing out of service, give the stage "health: none".`)))
}

// outLines says why a node counts as out of service.
func outLines(node values) []string {
	lines := statusLines(node)
	if node["disabled"] == true {
		lines = node.sentences("Node {node} is disabled.")
	} else if restartedHealthy(node) {
		lines = node.sentences("Node {node} has restarted, and has not been healthy for long enough.")
	}
	if node["unsettled"] == true {
		lines = append(lines, node.sentences("An action of run {run} may still be running on node {node}.")...)
	} else {
		lines = append(lines, node.sentences("Run {run} is working on node {node}.")...)
	}
	if len(lines) == 0 {
		return node.sentences("Node {node} is out of service.")
	}
	return lines
}

// repairDown advises a repair if a named node is down although no run is working on it.
func repairDown(v values) string {
	for _, node := range v.objects("named") {
		if node["restart_cures"] == true && node.text("run") == "" {
			return "Node " + node.text("node") + " recovers only by a restart, which this run cannot do now. Cancel the run, and restart only that node."
		}
	}
	advice := ""
	const repair = "Repair the nodes that are down."
	for _, node := range v.objects("named") {
		switch {
		case node.text("status") == "" || restartedHealthy(node) || node.text("run") != "":
		case node.text("status") == string(record.StatusUnknown):
			advice = "A node counts as out of service while it is UNKNOWN, even if its server runs. Fix what its agent reports."
		case node.text("status") == string(record.StatusUnhealthy): // that may only follow from a node that is UNKNOWN
			advice = cmp.Or(advice, repair)
		default:
			return repair
		}
	}
	return advice
}

func explainFailover(v values) draft {
	primary, own := v.with("node", v["primary"]), v.text("next") == v.text("primary")
	v = v.with("Shard", shardText(v))
	if mayBeUp(primary) {
		return v.headline("the run cannot tell whether the primary of {Shard} is up").causeLines(statusLines(primary)...).
			cause(when(own, "The run leaves {primary} alone, because a restart can lose writes if it still serves, or if a failover is under way."),
				when(!own, "Node {next} stays in service, because a failover would need it.")).
			adviceText(uncertainAdvice(primary))
	}
	return v.headline("the primary of {Shard} is down and has not failed over").causeLines(statusLines(primary)...).
		cause(when(own, "The run does not start {primary}, because its disk may lack writes that another copy has, and that copy would then lose them too."),
			when(!own, "Node {next} stays in service, because the failover needs it.")).
		advice("Promote another node if the datastore does not fail over by itself.")
}

// mayBeUp reports whether a node that counts as down has a status that proves nothing about its server.
func mayBeUp(node values) bool {
	status := record.Status(node.text("status"))
	return status == record.StatusUnknown || status == record.StatusUnreachable
}

// uncertainAdvice says what to do about a primary that may be up. An agent that reports an error, such as a refused login, has found
// no sign of a dead server.
func uncertainAdvice(primary values) string {
	template := "Check the server and the agent on {node}. Promote another node only if that server is down, because two primaries lose writes."
	if primary.text("status") == string(record.StatusUnknown) && primary["hangs"] != true {
		template = "Fix what the agent on {node} reports. Its server may still be taking writes."
	}
	advice, _ := primary.fill(template)
	return advice
}

// explainPrimaryDown explains the warning at the start of a run.
func explainPrimaryDown(v values) draft {
	v = v.with("Names", v.names("nodes", v.number("count")))
	uncertain := v.objects("uncertain")
	if len(uncertain) == 0 {
		return v.headline("a primary is down and has not failed over").cause("No other node has taken over from {Names}.",
			"The run waits for a failover, because starting the primary could make the other copies lose writes.").
			advice("Make sure that the server is down, and promote another node first.")
	}
	return v.headline("the run cannot tell whether a primary is up").causeLines(v.statuses("uncertain")...).
		cause("No other node has taken over from {Names}.",
			"The run waits for an answer or a failover.").
		adviceText(uncertainAdvice(uncertain[0]))
}

// explainNodeWait explains the wait for a node that is locked or gone, or that the cluster cannot spare.
func explainNodeWait(v values) draft {
	switch v.text("code") {
	case record.CauseLocked:
		return v.headline("another run is working on node {Node}").cause("Run {run} has the node locked for a batch.").behindRun(v)
	case record.CauseKeyGone, "":
		return v.headline("the agent of node {Node} is no longer registered").advice(checkAgent, "The node counts as removed at {Until}.")
	}
	d := explainError(&record.Error{Code: v.text("code"), Data: record.Document(v)})
	if at := slices.IndexFunc(v.objects("named"), func(node values) bool { return node.text("needs") != "" }); at >= 0 {
		d = d.behindRun(v.objects("named")[at])
	}
	return d.cause(blockedStep).advice(atDeadline(v)).defaultAdvice("The run continues by itself once that has changed.")
}

func byClusterRule(v values) string {
	return when(v[clusterRule] == true, "This is a rule of the cluster.")
}

// atDeadline returns the template that says what happens if a wait times out.
func atDeadline(v values) string {
	if v.text("on_timeout") == "" {
		return "The run waits until {Until}."
	}
	return "If nothing changes, the run " + onTimeoutText(v) + " at {Until}."
}

// afterTimeout says how to continue after a wait has timed out.
func afterTimeout(v values) string {
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		return "After a resume, the run waits again."
	}
	return "Retry the run when the cluster has recovered."
}

// shardText names a shard. A shard without an ID stands for the whole cluster.
func shardText(v values) string {
	if v.text("shard") == "" {
		return "the cluster"
	}
	return "shard " + v.text("shard")
}

func onTimeoutText(v values) string {
	if v.text("on_timeout") == string(playbook.TimeoutPause) {
		return "pauses"
	}
	return "fails"
}

// clusterRule is the key that marks a wait or an error caused by the cluster's document.
const clusterRule = "cluster_rule"
