package start

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/rules"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Fleet knows the current state of all clusters, and says whether a run could begin in one of them. It implements campaign.Fleet.
type Fleet struct {
	Inventory *cluster.Inventory
	Capacity  *cluster.Capacity
	Rules     *rules.Cache
	Playbooks *Playbooks
	Clock     record.Clock
	Wall      func() time.Time
	Term      int64
	Grace     time.Duration    // how long a run waits for a vanished node by default
	Bindings  []record.Binding // the role bindings from the config file
	// Redundancy checks the control plane. It may be nil.
	Redundancy func(context.Context) *record.Redundancy
}

// Clusters implements campaign.Fleet. The result is sorted.
func (f *Fleet) Clusters() []string {
	all := append(f.Inventory.Clusters(), f.Rules.Described()...)
	slices.Sort(all)
	return slices.Compact(all)
}

// Labels implements campaign.Fleet.
func (f *Fleet) Labels(cluster string) map[string]string { return f.Rules.Labels(cluster) }

// HasNodes implements campaign.Fleet.
func (f *Fleet) HasNodes(cluster string) bool { return len(f.Inventory.EnabledNodes(cluster)) > 0 }

// Prepare loads the playbook revisions that Hold and WouldWait need. It returns a warning for each that was stored with earlier rules.
func (f *Fleet) Prepare(ctx context.Context, revisions map[string]int64) (changed []record.Error, err error) {
	for _, name := range slices.Sorted(maps.Keys(revisions)) {
		if _, err := f.Playbooks.Spec(ctx, name, revisions[name]); err != nil {
			return nil, err
		}
		changed = append(changed, f.Playbooks.loaded(name, revisions[name]).changed...)
	}
	return changed, nil
}

// Hold returns what a new run in the cluster would wait for (a freeze, a window or another run), or nil if it could start now.
// It implements campaign.Fleet, and is unrelated to holds on nodes. Call Prepare first to load the playbook's revision.
func (f *Fleet) Hold(cluster string, req campaign.Start) *record.Wait {
	spec := f.Playbooks.loaded(req.Playbook, req.Revision).spec
	overrideWindow := req.OverrideLimit || slices.Contains(req.Override, record.RuleWindow)
	if wait := choose.ClosedAtStart(f.Rules.For(cluster), spec, req.OverrideFreeze, overrideWindow, f.Wall()); wait != nil {
		return wait
	}
	if by := f.Capacity.InTheWay(&record.Run{Cluster: cluster, Concurrency: spec.Concurrency}); by != "" && by != req.Own {
		return &record.Wait{For: record.WaitQueue, Data: record.WaitData(nil, record.KeyRun.Is(by))}
	}
	return nil
}

// Unwell implements campaign.Fleet.
func (f *Fleet) Unwell(cluster string) (unhealthy []campaign.Unwell) {
	for _, n := range f.Inventory.Unhealthy(cluster) {
		unhealthy = append(unhealthy, campaign.Unwell{Node: n, InBatch: f.Capacity.InBatch(n.Key())})
	}
	return unhealthy
}

// maxTrialSteps limits the decisions that a simulated run may make before its first action.
const maxTrialSteps = 100

// WouldWait implements campaign.Fleet.
func (f *Fleet) WouldWait(id string, req campaign.Start) *record.Wait {
	request := record.RunRequest{Playbook: req.Playbook, Cluster: id, Params: req.Params, Where: req.Where, OverrideLimit: req.OverrideLimit, Override: req.Override}
	return f.FirstWait(request, f.Playbooks.loaded(req.Playbook, req.Revision).spec, f.Inventory.EnabledNodes(id))
}

// FirstWait returns what a run would wait for before its first action, or nil. To avoid repeating the engine's rules, it
// simulates the beginning of the run on the given facts. Nothing is stored.
func (f *Fleet) FirstWait(req record.RunRequest, spec *playbook.Spec, known []record.Node) *record.Wait {
	id, now, engine := req.Cluster, f.Clock.Now(), f.trial(req, spec, known)
	if engine == nil {
		return nil // the real start will report the error
	}
	locks, holds := f.Capacity.ForTrial(id, engine.Run().ID)
	engine.RestoreHolds(holds)
	inputs := []policy.Input{policy.Members{Complete: true, Disabled: f.Inventory.Disabled(id),
		Present: slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool { return !n.Present })}, policy.Admit{}}
	_, effects := engine.Resume(now)
	for range maxTrialSteps {
		if len(effects.StartActions) > 0 || engine.Run().Maintenance != nil {
			return nil
		}
		for _, request := range effects.LockNodes {
			answer := locks.Lock(id, engine.Run().ID, request.Request, nil)
			if len(answer.Locked) > 0 && request.Turn != nil {
				return f.firstWaitBeside(id, request.Request)
			}
			inputs = append(inputs, policy.LockAnswer{LockRequest: request, Answer: answer})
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
	// Waiting for a step's wait_for, a health check or a sleep is part of the run's own work, and does not count.
	if wait := engine.Run().Waiting; wait != nil && wait.For != record.WaitEffect && wait.For != record.WaitGate && wait.For != record.WaitSleep {
		return wait
	}
	return nil
}

// holdSpec stands for builtin.hold in a trial.
var holdSpec = &playbook.Spec{Stages: []playbook.Stage{{Name: "hold", Batch: []playbook.Amount{{Count: 1}}, Health: &playbook.Health{},
	Steps: []playbook.Step{{Name: "leave", Action: record.ActionLeave}}}}}

// firstWaitBeside returns what the holds of a batch's neighbours in other clusters would wait for, or nil.
func (f *Fleet) firstWaitBeside(own string, request reservation.Request) *record.Wait {
	closed := choose.ClosedNeighbour(request.Turn, own, f.Rules.For, f.Wall())
	for _, key := range request.Turn.Affected {
		if closed != nil || key.Cluster == own || key.Cluster == record.ControlPlane {
			continue
		}
		hold := record.RunRequest{Playbook: record.HoldPlaybook, Cluster: key.Cluster, Nodes: []string{key.Node}}
		if wait := f.FirstWait(hold, holdSpec, f.Inventory.EnabledNodes(key.Cluster)); wait != nil {
			closed = &reservation.Closed{Neighbour: key, Wait: wait}
		}
	}
	if closed == nil {
		return nil
	}
	return &record.Wait{For: record.WaitNode, Since: f.Clock.Now(), Node: request.Nodes[0], Data: choose.TurnWaitData(request, reservation.Answer{Closed: closed})}
}

// trial returns an engine for a simulated run that has all its approvals. It returns nil if the run would be refused.
func (f *Fleet) trial(req record.RunRequest, spec *playbook.Spec, known []record.Node) *policy.Engine {
	id := req.Cluster
	params, problems := spec.BindParams(req.Params)
	where, err := policy.Where(spec, req.Where)
	if len(problems) > 0 || err != nil || len(spec.Stages) == 0 {
		return nil
	}
	spec = spec.WithParams(params)
	create := f.newTrialRun(req, params)
	document := f.Rules.For(id).Document
	selected, undecided, err := policy.SelectNodes(create.Run, document, where, known)
	if err != nil || len(undecided) > 0 || record.AgentsTooOld(selectedOf(known, selected)...) != nil {
		return nil
	}
	var disabled []record.DisabledNode
	for node := range f.Inventory.Disabled(id) {
		disabled = append(disabled, record.DisabledNode{NodeID: node})
	}
	addNodes(create, spec, known, selected, disabled)
	policy.Preapprove(create, spec, "")
	engine, _ := policy.Load(policy.Config{Grace: f.Grace, Cluster: document}, create.Run, spec, create.Nodes, f.Inventory.Known(id))
	return engine
}

// newTrialRun returns the first commit of a simulated run, which is never stored.
func (f *Fleet) newTrialRun(req record.RunRequest, params record.Document) *record.Commit {
	create, _ := f.newRun(&Draft{ // cannot fail, because the ID is given
		req:     Request{RunRequest: req, RunID: "trial", Parent: &record.Parent{}},
		applied: record.Playbook{Name: req.Playbook},
		params:  params,
	})
	return create
}
