package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// FirstStops returns the first stop of each node that a run may still stop, according to the current facts.
func FirstStops(run *record.Commit, spec *playbook.Spec, known []record.Node) map[string]choose.FirstStop {
	l, err := ledger.Load(run.Run, spec, run.Nodes, known)
	if err != nil {
		return nil // the runner reports this error later
	}
	v, seen := choose.NewView(&l.Records), choose.NewFacts(0, known)
	stops := map[string]choose.FirstStop{}
	for _, n := range l.Filter(l.TakesPart) {
		if stop, found := choose.FirstStopOf(v, n, seen); found {
			stops[n.ID()] = stop
		}
	}
	return stops
}
