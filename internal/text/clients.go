package text

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// impact sums up the steps of a plan that clients can notice.
type impact struct {
	stopped, handingOver, inPlace map[string]bool // by node
	together                      int             // the most nodes that are out of service at once
	// conditional is true if a step that stops a node is skipped now, but its condition may become true during the run.
	conditional bool
	// undeclared is true if the effect of a command is unknown.
	undeclared bool
}

func impactOf(plan *record.Plan) *impact {
	i := &impact{stopped: map[string]bool{}, handingOver: map[string]bool{}, inPlace: map[string]bool{}}
	for at := range plan.Stages {
		i.addStage(&plan.Stages[at])
	}
	return i
}

func (i *impact) addStage(stage *record.PlanStage) {
	steps := map[string]*record.PlanStep{}
	for at := range stage.Steps {
		step := &stage.Steps[at]
		steps[step.Name] = step
		isOwn := step.Action == "" || step.Action == record.ActionCheckStart || record.AllowedBy[step.Action] != "" || record.IsTestAction(step.Action)
		i.undeclared = i.undeclared || !isOwn && (step.Effect == "" || step.Guessed)
		i.conditional = i.conditional || step.Effect.TakesOut() && len(stage.AtRunTime) > 0
	}
	for _, batch := range stage.Batches {
		out := 0
		for _, n := range batch.Nodes {
			if stage.HandsOver(&n) {
				i.handingOver[n.Node] = true
			}
			if i.addNode(&n, steps) {
				out += 1 + i.addNeighbours(&n)
			}
		}
		i.together = max(i.together, out*max(1, min(stage.AtOnce, len(stage.Groups))))
	}
}

func (i *impact) addNode(n *record.PlanNode, steps map[string]*record.PlanStep) (stops bool) {
	for _, planned := range n.Steps {
		switch step := steps[planned.Step]; {
		case step == nil:
		case planned.Skipped:
			i.conditional = i.conditional || step.Effect.TakesOut()
		case step.Effect.TakesOut():
			i.stopped[n.Node], stops = true, true
			if n.Role == record.RolePrimary && !i.handingOver[n.Node] {
				i.inPlace[n.Node] = true
			}
		}
	}
	return stops
}

// addNeighbours returns how many other nodes stop with a node.
func (i *impact) addNeighbours(n *record.PlanNode) (count int) {
	for _, other := range n.AlsoStops {
		if name := other.Cluster + "/" + other.Node; other.Node != "" {
			i.stopped[name], count = true, count+1
		}
	}
	return count
}

// forClients says what the clients of a datastore will notice of a planned run.
func forClients(plan *record.Plan) []string {
	if len(plan.Stages) == 0 {
		return nil
	}
	i := impactOf(plan)
	names := func(set map[string]bool) string { return List(slices.SortedFunc(maps.Keys(set), record.CompareIDs)) }
	downtime := slices.ContainsFunc(plan.Warnings, func(w record.Error) bool { return w.Code == record.CodeDowntime })
	v := values{"stopped": Plural(len(i.stopped), "node"), "names": names(i.stopped), "in_place": names(i.inPlace), "together": int64(min(i.together, len(i.stopped)))}
	lines := v.sentences(
		when(downtime, "Some requests will fail while a node is down; the warning about downtime says which."),
		when(!downtime && len(i.handingOver) > 0, "Writes pause briefly, and the primary changes."),
		when(downtime && len(i.handingOver) > 0, "The primary changes."),
		when(!downtime, "Writes to {in_place} fail during the stop, unless the primary's role has moved by then."),
		when(len(i.stopped) == 1, "Connections to {names} are closed."),
		when(len(i.stopped) > 1 && i.together == 1, "Connections to {stopped} are closed, one node at a time."),
		when(len(i.stopped) > 1 && i.together > 1, "Connections to {stopped} are closed, up to {together} at a time."),
		when(i.conditional, "Some steps stop a node only if that turns out to be needed. Its connections are then closed, and a primary's writes pause."),
		when(i.undeclared, "The plan does not know what the playbook's own commands mean for clients."))
	if len(lines) == 0 {
		return []string{"No planned step takes a node out of service."}
	}
	return lines
}
