package planner

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/record"
)

// explainObjections adds record.KeyExplainedBy to the plan's objections, and to its wait for one. Only the planner has the members that
// a reason lacks, and only the API has the findings.
func explainObjections(plan *record.Plan, known []record.Node) {
	var objections []condition.Objection
	var documents []record.Document
	add := func(data record.Document, node string, reasons func(*record.Node) []record.NodeReason) {
		if at := slices.IndexFunc(known, func(n record.Node) bool { return n.NodeID == node }); at >= 0 {
			objections, documents = append(objections, condition.Objection{Node: &known[at], Reasons: reasons(&known[at])}), append(documents, data)
		}
	}
	for _, e := range plan.Objections {
		add(e.Data, record.KeyNext.Get(e.Data), objectionsInRun)
	}
	switch w := plan.WouldWait; w.Cause() {
	case record.CauseUnsafeToStop:
		add(w.Data, record.KeyNext.Get(w.Data), (*record.Node).Objections)
	case record.CauseHandOverBlocked:
		add(w.Data, record.KeyNext.Get(w.Data), (*record.Node).HandOverObjections)
	}
	if objections == nil {
		return
	}
	nodes := make([]*record.Node, len(known))
	for i := range known {
		nodes[i] = &known[i]
	}
	for i, causes := range condition.CausesOf(objections, nodes, plan.ObservedTS) {
		var listed []any
		for _, c := range causes {
			listed = append(listed, map[string]any{"finding": string(c.Code), "node": c.Node})
		}
		if listed != nil {
			record.KeyExplainedBy.Set(documents[i], listed)
		}
	}
}

// objectionsInRun returns the objections that a run would meet at a node. A primary hands its role over before it stops.
func objectionsInRun(n *record.Node) []record.NodeReason {
	if n.Role == record.RolePrimary && n.Upkeep.KnowsDatastore() && !n.HasDowntime() {
		return n.HandOverObjections()
	}
	return n.Objections()
}
