package policy

import (
	"iter"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Foreseen holds the predicted arguments of one step on one node.
type Foreseen struct {
	Node, Stage string
	Step        *playbook.Step
	Args        record.Document
	Secrets     []record.SecretRef
	Later       []string // the paths in Args whose values are known only at run time
}

// ForeseeArgs predicts the arguments of a new run from the current facts, for each step and each node that the step may reach. It
// includes rollback and maintenance steps. It skips a step if wanted() returns false, or if a needed fact is missing. The cluster
// may be nil.
func ForeseeArgs(create *record.Commit, spec *playbook.Spec, cluster *playbook.Cluster, known []record.Node,
	wanted func(node, action string) bool) iter.Seq[Foreseen] {
	return func(yield func(Foreseen) bool) {
		var budget playbook.Steps
		for f, vars := range ForeseeSteps(create, spec, cluster, known, wanted) {
			template, later := f.Step.Args.Known()
			args, secrets, err := budget.Resolve(template, vars())
			if err == nil && !yield(Foreseen{f.Node, f.Stage, f.Step, args, secrets, later}) {
				return
			}
		}
	}
}

// ForeseeSteps is like ForeseeArgs, but leaves the arguments out, and so needs no fact for them. The second value returns the variables
// of the node.
func ForeseeSteps(create *record.Commit, spec *playbook.Spec, cluster *playbook.Cluster, known []record.Node,
	wanted func(node, action string) bool) iter.Seq2[Foreseen, func() playbook.Vars] {
	return func(yield func(Foreseen, func() playbook.Vars) bool) {
		l, err := ledger.Load(create.Run, spec, create.Nodes, known)
		if err != nil {
			return // the runner reports this error later
		}
		v, seen, nodes := choose.NewView(&l.Records), choose.NewFacts(0, known), l.Filter(l.TakesPart)
		v.SetCluster(cluster)
		may := func(condition *playbook.Expr, n *ledger.Node) bool {
			if condition.KnownAtRunTime() {
				return true
			}
			matches, err := v.Matches(condition, n, seen)
			return matches && err == nil
		}
		for stage, step := range spec.AllSteps {
			var targets *playbook.Expr
			if at := slices.IndexFunc(spec.Stages, func(s playbook.Stage) bool { return s.Name == stage }); at >= 0 {
				targets = spec.Stages[at].Targets
			}
			for _, n := range nodes {
				if wanted(n.ID(), step.Action) && may(targets, n) && may(step.When, n) &&
					!yield(Foreseen{Node: n.ID(), Stage: stage, Step: step}, func() playbook.Vars { return v.Vars(n, seen) }) {
					return
				}
			}
		}
	}
}
