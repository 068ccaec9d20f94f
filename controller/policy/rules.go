package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
)

// onCluster applies the cluster document. The document arrives whenever any rule of any cluster changes, so it is usually unchanged.
func (e *stager) onCluster(document *playbook.Cluster) {
	if !e.view.Describes(document) {
		e.view.SetCluster(document)
		e.reselect()
	}
}

// reselect discards the facts requested for the next batches and stop steps. The cluster's rules determine which nodes these requests
// cover, and which FactKey they use.
func (e *stager) reselect() {
	e.facts.cancelIf(func(r FactRequest) bool { return r.Key.Purpose == ForSelection || r.Key.Purpose == ForStop })
	e.retryRefused()
}

// dropLiftedWaits ends the waits for rules that the cluster no longer has. The document may have changed under an earlier leader.
func (e *stager) dropLiftedWaits() {
	if choose.GuardLifted(e.view) {
		e.ledger.SetStageWait(nil)
	}
	for _, g := range e.batches.groups {
		if choose.LimitLifted(e.view, g.Group) {
			e.dropLimitWaits(g)
		}
	}
}
