package text

import (
	"github.com/replicante-io/playbooks/record"
)

// neighbourExplainers returns the explainers for machines with several nodes.
func neighbourExplainers() map[string]explainer {
	return map[string]explainer{
		record.CauseNeighbour:      explainNeighbourWait,
		record.CodeNeighbourFailed: explainNeighbourFailure,
		record.CauseControlPlane:   explainControlPlane,
		record.CauseMachineTurn: parts("machine {machine} has to wait for its turn in cluster {cluster}", "Run {run} works on machine {its_machine} first.",
			"This run continues by itself afterwards. If it cannot wait, pause or cancel that run."),
		record.CauseTurnReturned: parts("the node waits for its machine's turn", "", ""),
		record.CauseNeighbourStays: parts("the machine also has {cluster}/{neighbour}, a primary that cannot hand its role over", "",
			"Move that role to another machine, then run the playbook on this node."),
		record.CauseRebootedWith: parts("the machine has rebooted for {cluster}/{neighbour}", "", ""),
	}
}

// withNeighbour adds the key "Neighbour", which names a node with its cluster, or the control plane.
func (v values) withNeighbour() values {
	if v.text("neighbour") == "" {
		return v.with("Neighbour", "the control plane")
	}
	return v.with("Neighbour", v.text("cluster")+"/"+v.text("neighbour"))
}

// holdWait returns what the hold of a neighbour waits for, or nil.
func (v values) holdWait() *record.Wait {
	wait := v.object("wait")
	if wait == nil {
		return nil
	}
	return &record.Wait{For: record.WaitReason(wait.text("for")), Node: wait.text("node"), Until: wait.time("until"), Data: record.Document(wait.object("data"))}
}

// explainHoldWait returns an empty draft if the hold waits for nothing. The hold's advice may name commands for the wrong run, so only its
// text stays.
func (v values) explainHoldWait() draft {
	if w := v.holdWait(); w != nil {
		return explainSteadily(w, record.Now()).command("")
	}
	return draft{}
}

func explainNeighbourWait(v values) draft {
	headline := "machine {machine} also has {Neighbour}, which cannot stop now"
	switch phase := record.TurnPhase(v.text("phase")); {
	case phase == record.TurnReturning && v.holdWait() != nil && v.holdWait().For == record.WaitGate && v.holdWait().OnlySettles():
		return v.withNeighbour().headline("{Neighbour} on machine {machine} is back, and has to stay healthy for a few seconds")
	case phase == record.TurnActing || phase == record.TurnReturning:
		headline = "{Neighbour} on machine {machine} is not back yet"
	case phase == record.TurnWithdrawing:
		headline = "the hold of {Neighbour} on machine {machine} has not ended yet"
	case v["wait"] == nil:
		headline = "{Neighbour} on machine {machine} is being prepared for its stop"
	}
	return v.withNeighbour().headline(headline).cause(when(v["wait"] != nil && v["neighbour"] != nil, "Cluster {cluster} reports the following.")).
		causedBy(v.explainHoldWait()).cause("Its hold is run {run}.")
}

func explainNeighbourFailure(v values) draft {
	d := v.withNeighbour().headline(when(v["acted"] == true, "{Neighbour} on machine {machine} has not come back"), "machine {machine} also has {Neighbour}, which could not be held")
	switch err := v.object("error"); {
	case err == nil:
		d = d.causedBy(v.explainHoldWait().withoutAdvice())
	case rejectionExplainers[err.text("code")] != nil:
		d = d.causedBy(rejectionExplainers[err.text("code")](err.object("data")).withoutAdvice())
	default:
		d = d.causedBy(v.inner("error"))
	}
	return d.cause("The run has waited {timeout}.", when(v["acted"] != true, "Nothing on the machine was stopped.")).
		advice(when(v["released"] == true, "Repair that node."), when(v["released"] != true, "Repair that, then retry the run."))
}

func explainControlPlane(v values) draft {
	return v.with("Down", v.list("down", "and")).headline("the control plane cannot spare a machine").
		cause("These of its members do not serve: {Down}.", "Only {replicas} of {replicas_before} replicore processes serve.",
			"Node {stopping} is about to stop on another of its machines.", "It has only this machine, and run {run} has a node out of service.").
		advice(when(v["run"] == nil && v["stopping"] == nil, "See replictl doctor."))
}

// NeighboursMayMoveAgain is the note of a plan in which a neighbour hands over. Primaries cannot be last in every cluster.
const NeighboursMayMoveAgain = "A neighbour's role may move to a machine that comes later, and then moves again."

// PlanNeighbour names what else a batch stops, and says what happens to a primary's role.
func PlanNeighbour(n record.PlanNeighbour) string {
	name := record.NodeKey{Cluster: n.Cluster, Node: n.Node}.Path()
	switch {
	case n.Stays:
		return name + " (cannot hand over, so the machine is skipped)"
	case n.HandsOver():
		return name + " (hands over first)"
	case n.Role == record.RolePrimary:
		return name + " (stops without a hand-over)"
	}
	return name
}
