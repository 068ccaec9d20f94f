package planner

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxListed limits the holds, the nodes with other work, and the nodes that are unsafe to stop that a plan lists.
const maxListed = 8

// unsafeToStop lists the nodes that a plan may stop, and that currently report that a stop is unsafe. It omits a primary that only has to
// hand over its role first, because the run would not wait for that primary.
func unsafeToStop(plan *record.Plan, spec *playbook.Spec, known []record.Node) (all []record.Error) {
	for i := range known {
		n := &known[i]
		if why := objectionsInRun(n); len(why) > 0 && len(all) < maxListed && mayStop(plan, spec, n) {
			all = append(all, record.Error{Code: record.CauseUnsafeToStop, Data: record.Document{"next": n.NodeID}.WithNodeReason("why", record.JoinReasons(why...))})
		}
	}
	return all
}

// otherWork names the work that is under way on the nodes that a plan may stop.
func otherWork(plan *record.Plan, spec *playbook.Spec, known []record.Node) (all []record.Error) {
	for i := range known {
		n := &known[i]
		if work := n.Upkeep.AllOtherWork(); len(work) > 0 && len(all) < maxListed && mayStop(plan, spec, n) {
			all = append(all, record.Error{Code: record.CauseOtherWork, Data: choose.WithSilence(record.Document{"next": n.NodeID, "why": work[0].What,
				"kind": string(work[0].Kind), "work_since": work[0].Since.Format(time.RFC3339)}, n)})
		}
	}
	return all
}

func mayStop(plan *record.Plan, spec *playbook.Spec, n *record.Node) bool {
	hasNode := func(batch record.PlanBatch) bool {
		return slices.ContainsFunc(batch.Nodes, func(planned record.PlanNode) bool { return planned.Node == n.NodeID })
	}
	return slices.ContainsFunc(plan.Stages, func(planned record.PlanStage) bool {
		at := slices.IndexFunc(spec.Stages, func(stage playbook.Stage) bool { return stage.Name == planned.Name })
		return at >= 0 && choose.MayStopNode(&spec.Stages[at], n) && slices.ContainsFunc(planned.Batches, hasNode)
	})
}
