package controller

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxTrialSteps bounds the decisions before the first action of a trial.
const maxTrialSteps = 100

// WouldWait implements campaign.Fleet.
func (c *children) WouldWait(id string, start campaign.Start) *record.Wait {
	request := record.RunRequest{Playbook: start.Playbook, Cluster: id, Params: start.Params, Where: start.Where, OverrideLimit: start.OverrideLimit, Override: start.Override}
	return c.term.wouldWait(request, c.loaded(start.Playbook, start.Revision), c.term.enabledNodes(id), false)
}

// wouldWait returns what a run would wait for before its first action, or nil. It knows no rule: it lets the engine begin a run that is never
// stored, on the known facts of the enabled nodes.
func (t *term) wouldWait(start record.RunRequest, spec *playbook.Spec, known []record.Node, byPerson bool) *record.Wait {
	id, now, engine := start.Cluster, t.shared.Clock.Now(), t.trial(start, spec, known, byPerson)
	if engine == nil {
		return nil // its start says what is wrong
	}
	locks := cluster.NewCapacity(t.shared.Clock)
	inputs := []policy.Input{policy.Members{Complete: true, Disabled: t.shared.Inventory.Disabled(id),
		Present: slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool { return !n.Present })}, policy.Admit{}}
	_, effects := engine.Resume(now)
	for range maxTrialSteps {
		if len(effects.StartActions) > 0 || engine.Run().Maintenance != nil {
			return nil
		}
		for _, request := range effects.LockNodes {
			inputs = append(inputs, policy.LockAnswer{LockRequest: request, Answer: locks.Lock(id, engine.Run().ID, request.Request, nil)})
		}
		for _, request := range effects.RequestFacts {
			inputs = append(inputs, policy.Facts{Key: request.Key, ID: request.ID, Nodes: known})
		}
		if len(inputs) == 0 && !effects.Continue {
			break
		}
		_, effects, _ = engine.Apply(now, inputs)
		inputs = nil
	}
	if wait := engine.Run().Waiting; wait != nil && wait.For != record.WaitEffect && wait.For != record.WaitGate && wait.For != record.WaitSleep { // these are the run's own work
		return wait
	}
	return nil
}

// trial returns the engine of a run that has all its approvals, or nil if that run would be refused.
func (t *term) trial(start record.RunRequest, spec *playbook.Spec, known []record.Node, byPerson bool) *policy.Engine {
	id := start.Cluster
	params, problems := spec.BindParams(start.Params)
	where, err := policy.Where(spec, start.Where)
	if len(problems) > 0 || err != nil || len(spec.Stages) == 0 {
		return nil
	}
	spec = spec.WithParams(params)
	create, _ := t.newRun(record.Request{}, launch{id: "trial", parent: &record.Parent{}, RunRequest: start}, // only a new id can fail
		record.Playbook{Name: start.Playbook}, params)
	document := t.rules.of(id).Document
	selected, undecided, err := policy.SelectNodes(create.Run, document, where, known)
	if err != nil || len(undecided) > 0 {
		return nil
	}
	var disabled []record.DisabledNode
	for node := range t.shared.Inventory.Disabled(id) {
		disabled = append(disabled, record.DisabledNode{NodeID: node})
	}
	addNodes(create, spec, known, selected, disabled)
	policy.Preapprove(create, spec, "")
	if byPerson {
		t.forewarn(create, spec, true)
	}
	engine, _ := policy.Load(policy.Config{Grace: t.grace, Cluster: document}, create.Run, spec, create.Nodes, t.shared.Inventory.Known(id))
	return engine
}
