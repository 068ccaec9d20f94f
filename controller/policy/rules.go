package policy

import (
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
)

// onCluster takes in the document of the cluster. It arrives whenever any rule of any cluster has changed, and is mostly the same as before.
func (e *stager) onCluster(document *playbook.Cluster) {
	if !e.view.Describes(document) {
		e.view.SetCluster(document)
		e.reselect()
	}
}

// reselect has the next batches decided again, on new facts. The rules of the cluster decide which nodes are asked, and under which key.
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
