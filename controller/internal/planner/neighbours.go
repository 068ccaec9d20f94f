package planner

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// addNeighbours says for each node of a plan what else its steps may stop on its machine.
func (p *Planner) addNeighbours(plan *record.Plan, spec *playbook.Spec, known []record.Node) {
	facts, keys := map[string]*record.Node{}, []record.NodeKey{}
	for i := range known {
		if n := &known[i]; n.SharesMachine() {
			facts[n.NodeID] = n
			for _, other := range n.Neighbours() {
				keys = append(keys, other.Key())
			}
		}
	}
	if len(facts) == 0 {
		return
	}
	others := p.Fleet.Inventory.Lookup(keys)
	for _, st := range plan.Stages {
		at := slices.IndexFunc(spec.Stages, func(s playbook.Stage) bool { return s.Name == st.Name })
		for _, batch := range st.Batches {
			for i := range batch.Nodes {
				if n := &batch.Nodes[i]; at >= 0 && facts[n.Node] != nil {
					addAlsoStops(n, spec.Stages[at].Steps, facts[n.Node], others)
				}
			}
		}
	}
}

func addAlsoStops(n *record.PlanNode, steps []playbook.Step, fact *record.Node, others map[record.NodeKey]*record.Node) {
	changed := false // an earlier step, such as a patch, may make a step necessary that the plan skips
	for i := range steps {
		runs := slices.ContainsFunc(n.Steps, func(s record.PlanNodeStep) bool { return s.Step == steps[i].Name && !s.Skipped })
		if !runs && !changed {
			continue
		}
		changed = changed || !steps[i].HandsOver()
		for _, key := range choose.MayAffect(&steps[i], fact, false) {
			also := record.PlanNeighbour{Cluster: key.Cluster, Node: key.Node}
			if other := others[key]; other != nil {
				also.Role, also.InPlace, also.Stays = other.Role, other.Upkeep == nil || other.Upkeep.StopsInPlace, start.StaysPrimary(other)
			}
			if !slices.Contains(n.AlsoStops, also) {
				n.Machine, n.AlsoStops = fact.HostName(), append(n.AlsoStops, also)
			}
		}
	}
}
