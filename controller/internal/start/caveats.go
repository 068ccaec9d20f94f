package start

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// checkCaveats returns one error for each kind of caveat that forbids a new run. Other caveats become warnings of the run.
func (s *Starter) checkCaveats(create *record.Commit, spec *playbook.Spec, known []record.Node) (forbidding []record.Error) {
	known = s.WithNeighbours(spec, known)
	if !anyCaveat(known) {
		return nil
	}
	all, byCode := policy.Caveats(create, spec, known), map[string][]policy.Met{}
	for _, met := range all {
		byCode[met.Code] = append(byCode[met.Code], met)
	}
	for _, met := range all {
		same := byCode[met.Code]
		if met.Forbids(&create.Run) && slices.ContainsFunc(same, func(m policy.Met) bool { return !m.Later }) { // a refusal counts all nodes that an override would concern
			forbidding = append(forbidding, record.Error{Code: met.Code, Data: caveatData(met.AsReason(), same...)})
		} else {
			for _, warning := range caveatWarnings(same) {
				if met.Forbids(&create.Run) {
					warning.Data["at_stop"] = true
				}
				create.Run.Warnings = append(create.Run.Warnings, warning)
			}
		}
		delete(byCode, met.Code)
	}
	return forbidding
}

// refuse returns one rejection that names all reasons, so that nobody overrides a rule only to meet the next one.
func refuse(reasons []record.Error, known []record.Node) error {
	strays := record.Strays(known)
	for _, reason := range reasons {
		if node, _ := reason.Data["node"].(string); strays[node] {
			reason.Data["is_stray"] = true
		}
	}
	return record.RejectForAll(reasons)
}

// caveatWarnings returns a warning for each of the first caveats of one code. One more warning names the nodes of the remaining caveats.
func caveatWarnings(caveats []policy.Met) (warnings []record.Error) {
	const maxReasons = 10
	for i, met := range caveats {
		if i == maxReasons {
			const why = "there are too many different reasons to list; see replictl node get for each node"
			return append(warnings, record.Error{Code: met.Code, Data: caveatData(record.NodeReason{Key: record.ReasonWarning, Cause: why}, caveats[i:]...)})
		}
		warnings = append(warnings, record.Error{Code: met.Code, Data: caveatData(met.AsReason(), met)})
	}
	return warnings
}

// caveatData names the first node of the caveats, and some of the other nodes.
func caveatData(why record.NodeReason, caveats ...policy.Met) record.Document {
	var named []any
	counted := map[string]bool{}
	for _, met := range caveats {
		for _, id := range met.Nodes {
			if !counted[id] && len(named) < MaxListed {
				named = append(named, id)
			}
			counted[id] = true
		}
	}
	data := record.Document{"node": named[0], "count": int64(len(counted))}.WithNodeReason("why", why)
	if len(named) > 1 {
		data["others"] = named[1:]
	}
	return data
}

// Forecast asks the agents what a run's restarts would do. The result is empty unless the playbook stops servers.
func (f *Fleet) Forecast(ctx context.Context, run *record.Commit, spec *playbook.Spec, known []record.Node) restartimpact.Result {
	if run.Run.Playbook.Name == record.SwitchoverPlaybook {
		return f.forecastSwitchover(ctx, run, known)
	}
	if !mayStopServer(spec, known) {
		return restartimpact.Result{}
	}
	stops := map[string]restartimpact.Stop{}
	for node, stop := range policy.FirstStops(run, spec, known) {
		stops[node] = restartimpact.Stop(stop)
	}
	return restartimpact.ForRun(ctx, f.Inventory, &run.Run, known, stops)
}

// mayStopServer reports whether a stage of a playbook has a step that would stop the server of one of the nodes.
func mayStopServer(spec *playbook.Spec, known []record.Node) bool {
	for _, stage := range spec.Stages {
		if stage.StopsServer() {
			return true
		}
		for _, step := range stage.Steps {
			for i := range known {
				if choose.StopsServer(&step, &known[i]) {
					return true
				}
			}
		}
	}
	return false
}

// checkAllowed refuses a new run if a targeted node does not allow one of its built-in actions. Otherwise the run would fail on
// that node after changing others.
func checkAllowed(create *record.Commit, spec *playbook.Spec, known []record.Node) error {
	for _, stage := range spec.Stages {
		for _, step := range stage.Steps {
			nodes := policy.NotAllowing(create, spec, known, &stage, &step)
			if len(nodes) == 0 {
				continue
			}
			var named []any
			for _, id := range nodes[:min(len(nodes), MaxNamed)] {
				named = append(named, id)
			}
			return &record.RejectedError{Code: record.CodeUnknownAction, Data: record.Document{"cluster": known[0].ClusterID, "known": []any{},
				"unknown": []any{map[string]any{"action": step.Action, "stage": stage.Name, "step": step.Name, "nodes": named, "count": int64(len(nodes)), "of": int64(len(known))}}}}
		}
	}
	return nil
}

func anyCaveat(nodes []record.Node) bool {
	return slices.ContainsFunc(nodes, func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) > 0 })
}

// WithNeighbours returns the nodes, and adds a caveat to each node that shares its machine with a node that it does not name. Agents cannot
// detect that themselves.
func (s *Starter) WithNeighbours(spec *playbook.Spec, known []record.Node) []record.Node {
	var machines map[string][]record.NodeKey
	for i := range known {
		n := known[i]
		if n.MachineKey() == "" {
			continue
		}
		caveats := machineCaveats(spec, &n)
		if len(caveats) == 0 {
			continue
		}
		if machines == nil {
			machines, known = s.fleet.Inventory.ByMachine(), slices.Clone(known)
		}
		var names []string
		for _, other := range machines[n.MachineKey()] {
			if other != n.Key() && !n.Names(other) && len(names) < MaxNamed {
				names = append(names, nameOf(other))
			}
		}
		if len(names) == 0 {
			continue
		}
		for c := range caveats {
			why := record.Reason{Cause: "the machine also has " + strings.Join(names, ", ") + ", and their agents are not paired", Advice: pairAdvice}
			caveats[c].Message, caveats[c].Reason = why.Cause+"; "+why.Advice, &why
		}
		addCaveats(&known[i], caveats...)
	}
	return known
}

// addCaveats adds caveats to a copy of a node. It replaces Upkeep instead of changing it, because the inventory shares that
// value.
func addCaveats(n *record.Node, caveats ...record.Caveat) {
	upkeep := record.Upkeep{}
	if n.Upkeep != nil {
		upkeep = *n.Upkeep
	}
	upkeep.Caveats = slices.Concat(caveats, upkeep.Caveats)
	n.Upkeep = &upkeep
}

// machineCaveats returns the caveats that apply to a playbook's steps if n shares its machine. The caller adds the messages.
func machineCaveats(spec *playbook.Spec, n *record.Node) (caveats []record.Caveat) {
	for _, step := range spec.AllSteps {
		if slices.Contains(record.MachineActions, step.Action) {
			caveats = append(caveats, record.Caveat{Code: record.CodeSharedMachine, Actions: []string{step.Action}})
		} else if effect, _ := choose.EffectOf(step, n); effect == record.EffectReboot {
			caveats = append(caveats, record.Caveat{Code: record.CodeSharedReboot, Actions: []string{step.Action}})
		}
	}
	return caveats
}
