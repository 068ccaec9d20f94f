package controller

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxTrialSteps bounds the decisions before the first batch of a trial.
const maxTrialSteps = 100

// WouldWait implements campaign.Fleet. It knows no rule: it lets the engine begin a run that is never stored, on the facts that the leader has.
func (c *children) WouldWait(id string, start campaign.Start) *record.Wait {
	t, spec := c.term, c.loaded(start.Playbook, start.Revision)
	now, known := t.shared.Clock.Now(), t.enabledNodes(id)
	engine := t.trial(id, start, spec, known)
	if engine == nil {
		return nil // its start says what is wrong
	}
	locks := cluster.NewCapacity(t.shared.Clock)
	inputs := []policy.Input{policy.Members{Complete: true, Disabled: t.shared.Inventory.Disabled(id),
		Present: slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool { return !n.Present })}, policy.Admit{}}
	commit, effects := engine.Resume(now)
	for range maxTrialSteps {
		if len(effects.StartActions) > 0 || slices.ContainsFunc(commit.Events, func(e record.Event) bool { return e.Type == record.EventBatchStarted }) {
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
		commit, effects, _ = engine.Apply(now, inputs)
		inputs = nil
	}
	return engine.Run().Waiting
}

// trial returns the engine of a child that has all its approvals, or nil if that child would be refused. Known are the enabled nodes.
func (t *term) trial(id string, start campaign.Start, spec *playbook.Spec, known []record.Node) *policy.Engine {
	params, problems := spec.BindParams(start.Params)
	where, err := policy.Where(spec, start.Where)
	if len(problems) > 0 || err != nil || len(spec.Stages) == 0 {
		return nil
	}
	create, _ := t.newRun(record.Request{}, launch{id: "trial", parent: &record.Parent{}, // only a new id can fail
		RunRequest: record.RunRequest{Cluster: id, Where: start.Where, OverrideLimit: start.OverrideLimit}}, record.Playbook{Name: start.Playbook}, params)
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
	engine, _ := policy.Load(policy.Config{Grace: t.grace, Cluster: document}, create.Run, spec, create.Nodes, t.shared.Inventory.Known(id))
	return engine
}
