package policy

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Warnings returns the harm that a new run may cause despite the safety rules. The argument known lists all nodes of the cluster.
func Warnings(create *record.Commit, spec *playbook.Spec, known []record.Node) (warnings []record.Error) {
	l, err := ledger.Load(create.Run, spec, create.Nodes, known)
	if err != nil {
		return nil // the runner reports this error later
	}
	v, seen := choose.NewView(&l.Records), choose.NewFacts(0, known)
	stops := false
	for _, stage := range l.Pass.Stages {
		nodes := l.Filter(func(n *ledger.Node) bool {
			if !l.TakesPart(n) || !choose.MayStopNode(stage, &n.Fact) {
				return false
			}
			matches, err := v.Matches(stage.Targets, n, seen)
			return matches || err != nil
		})
		stops = stops || len(nodes) > 0
		if stage.Health == nil || l.Run.Overrides(record.RuleCopies) || slices.Index(spec.TogetherWith(stage.Name), stage.Name) > 0 {
			continue
		}
		warnings = append(warnings, noSpareCopies(stage.Name, choose.TightShards(v, stage, nodes))...)
	}
	warnings = append(warnings, record.SplitWarnings(v.Splits())...)
	dead := ledger.IDs(v.UnsafePrimaries())
	if len(dead) == 0 || !stops || choose.TraitsOf(&l.Records).ExternalWork {
		return warnings
	}
	data := record.Document{"nodes": ledger.ListData(dead[:min(len(dead), choose.MaxNamed)]), "count": int64(len(dead))}
	if uncertain := v.UncertainPrimaries(); len(uncertain) > 0 {
		data["uncertain"] = uncertain
	}
	return append(warnings, record.Error{Code: record.CodePrimaryDown, Data: data})
}

// noSpareCopies returns one warning for all shards that have and need the same numbers of copies. The fewest copies come first.
func noSpareCopies(stage string, tight []choose.Tight) (warnings []record.Error) {
	slices.SortStableFunc(tight, func(a, b choose.Tight) int { return cmp.Compare(a.Copies, b.Copies) })
	for len(tight) > 0 && len(warnings) < choose.MaxNamed {
		first, all := tight[0], len(tight)
		tight = slices.DeleteFunc(tight, func(t choose.Tight) bool {
			return t.Copies == first.Copies && t.Needs == first.Needs && t.Described == first.Described
		})
		data := record.Document{"stage": stage, "shard": first.ID, "copies": int64(first.Copies), "needs": int64(first.Needs), "count": int64(all - len(tight))}
		if first.Described {
			data["described"] = true
		}
		warnings = append(warnings, record.Error{Code: record.CodeNoSpareCopy, Data: data})
	}
	return warnings
}

// Met is a caveat whose condition a run meets, with all nodes that report the same code and message.
type Met struct {
	record.Caveat
	Nodes []string
	// Later is true if an earlier step may end the caveat on all these nodes. It then blocks only their stops, and not the run's start.
	Later bool
}

// Caveats returns the caveats that apply to the steps of a new run. It also lists a node that `targets` excludes because of its caveat.
// Data that goes offline comes first, and then the caveats of primaries.
func Caveats(create *record.Commit, spec *playbook.Spec, known []record.Node) (all []Met) {
	l, err := ledger.Load(create.Run, spec, create.Nodes, known)
	if err != nil {
		return nil // the runner reports this error later
	}
	v, seen := choose.NewView(&l.Records), choose.NewFacts(0, known)
	places, strays := map[[2]string]int{}, l.Run.AwaitedStrays(known)
	for _, n := range l.Filter(l.TakesPart) {
		for _, caveat := range n.Fact.Upkeep.AllCaveats() {
			if caveat.Code == record.CodeDataLoss && strays[n.ID()] {
				continue
			}
			if !slices.ContainsFunc(spec.Stages, func(stage playbook.Stage) bool {
				matches, err := v.Matches(stage.Targets, n, seen)
				return (matches || err != nil || caveat.ExcludesNode()) &&
					slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool { return choose.Concerns(&caveat, &step, &n.Fact) })
			}) {
				continue
			}
			key := [2]string{caveat.Code, caveat.Message}
			stop, _ := choose.FirstStopOf(v, n, seen)
			later := caveat.Code == record.CodeDataLoss && stop.MayRepair
			if at, listed := places[key]; !listed {
				places[key], all = len(all), append(all, Met{caveat, []string{n.ID()}, later})
			} else if nodes := all[at].Nodes; nodes[len(nodes)-1] != n.ID() {
				all[at].Nodes, all[at].Later = append(nodes, n.ID()), all[at].Later && later
			}
		}
	}
	rank := func(met Met) int {
		switch {
		case met.Offline:
			return 0
		case l.Node(met.Nodes[0]).Fact.Role == record.RolePrimary:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b Met) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// NotAllowing returns the nodes that a step would target according to the current facts, but whose agents do not allow its built-in action.
func NotAllowing(create *record.Commit, spec *playbook.Spec, known []record.Node, stage *playbook.Stage, step *playbook.Step) (nodes []string) {
	lacks := func(n record.Node) bool { return n.Present && n.Kinds != nil && !slices.Contains(n.Kinds, step.Action) }
	if record.AllowedBy[step.Action] == "" || step.When != nil || !slices.ContainsFunc(known, lacks) {
		return nil
	}
	l, err := ledger.Load(create.Run, spec, create.Nodes, known)
	if err != nil {
		return nil // the runner reports this error later
	}
	v, seen := choose.NewView(&l.Records), choose.NewFacts(0, known)
	for _, n := range l.Filter(l.TakesPart) {
		if matches, err := v.Matches(stage.Targets, n, seen); matches && err == nil && lacks(n.Fact) {
			nodes = append(nodes, n.ID())
		}
	}
	return nodes
}

// MachineWork is a step of a new run that may affect the neighbours of a node.
type MachineWork struct {
	Node     *record.Node
	Stage    *playbook.Stage // nil for a step of maintenance
	Step     *playbook.Step
	Affected []record.NodeKey
	// Due is true if the run would take the step according to the current facts.
	Due bool
}

// MachineSteps returns the steps of a new run that may affect neighbours, whether or not the run overrides shared_machine.
func MachineSteps(create *record.Commit, spec *playbook.Spec, known []record.Node) (all []MachineWork) {
	if !slices.ContainsFunc(known, func(n record.Node) bool { return n.SharesMachine() }) {
		return nil
	}
	l, err := ledger.Load(create.Run, spec, create.Nodes, known)
	if err != nil {
		return nil // the runner reports this error later
	}
	v, seen := choose.NewView(&l.Records), choose.NewFacts(0, known)
	for _, n := range l.Filter(l.TakesPart) {
		for name, step := range spec.AllSteps {
			work := MachineWork{Node: &n.Fact, Step: step, Affected: choose.MayAffect(step, &n.Fact, choose.TraitsOf(&l.Records).HoldsMachine)}
			if len(work.Affected) == 0 {
				continue
			}
			if at := l.SpecIndex(name); at >= 0 {
				work.Stage = &spec.Stages[at]
				targeted, err := v.Matches(work.Stage.Targets, n, seen)
				runs, _ := v.Matches(step.When, n, seen) // after an error, the step is not known to be due
				work.Due = targeted && err == nil && runs && slices.ContainsFunc(work.Stage.Steps, func(s playbook.Step) bool { return s.Name == step.Name })
			}
			all = append(all, work)
		}
	}
	return all
}
