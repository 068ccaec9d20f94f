package planner

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// addNeighbours says for each node of a plan what else its steps would stop on its machine.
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
	for i := range steps {
		if !slices.ContainsFunc(n.Steps, func(s record.PlanNodeStep) bool { return s.Step == steps[i].Name && !s.Skipped }) {
			continue
		}
		for _, key := range choose.MayAffect(&steps[i], fact, false) {
			also := record.PlanNeighbour{Cluster: key.Cluster, Node: key.Node}
			if other := others[key]; other != nil {
				also.Role, also.InPlace = other.Role, other.Upkeep == nil || other.Upkeep.StopsInPlace
			}
			if !slices.Contains(n.AlsoStops, also) {
				n.Machine, n.AlsoStops = fact.HostName(), append(n.AlsoStops, also)
			}
		}
	}
}
