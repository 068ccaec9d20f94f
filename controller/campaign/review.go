package campaign

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The state of a child does not say what it has done. So a campaign reads the node records of each child that has ended, before it goes on.

// testActions is the prefix of the built-in actions that change nothing.
const testActions = "agent.replicante.io/test."

// Review asks what an ended child has done. Answer it with Findings.
type Review struct {
	Cluster string
	Child   record.Child
}

// Findings answer a Review.
type Findings struct {
	Review
	changed bool          // an action with an effect has run
	canary  bool          // see record.Child
	watch   *record.Watch // nil: the playbook has no health check
}

// Find answers a review. Spec and nodes are those of the child. Known are the nodes of its cluster now.
func (r Review) Find(spec *playbook.Spec, nodes []record.RunNode, known []record.Node) Findings {
	f, w := Findings{Review: r}, record.Watch{Stage: r.Child.Stage}
	effects, touched, well := map[string]map[string]record.Effect{}, map[string]bool{}, map[string]bool{}
	for i := range known {
		effects[known[i].NodeID] = known[i].Effects
	}
	type step struct{ stage, name string }
	ran := map[step]bool{}
	for i := range nodes {
		n, stopped := &ledger.Node{RunNode: nodes[i]}, false
		for j := range n.Actions {
			a := &n.Actions[j]
			if !didWork(a) {
				continue
			}
			ran[step{a.Stage, a.Step}] = true
			if effect := effects[n.ID()][a.Kind]; effect != record.EffectNone && !strings.HasPrefix(a.Kind, testActions) {
				f.changed, touched[n.ID()], stopped = true, true, effect == record.EffectStop
			}
		}
		well[n.ID()] = n.PassedWell() != nil
		if stopped && !well[n.ID()] {
			w.Stopped = append(w.Stopped, n.ID())
		}
	}
	for i := range known { // a node that has died since its check, or beside the run, is not excused
		id := known[i].NodeID
		if known[i].Status != record.StatusHealthy && !well[id] && (touched[id] || r.Child.Down == nil || has(r.Child.Down, id)) {
			w.Down = append(w.Down, id)
		}
	}
	slices.Sort(w.Stopped)
	slices.Sort(w.Down)
	left := false
	for i := range spec.Stages {
		stage := &spec.Stages[i]
		left = left || !stage.Always && slices.ContainsFunc(stage.Steps, func(s playbook.Step) bool { return s.Action != "" && !ran[step{stage.Name, s.Name}] })
		if health := stage.Health; health != nil {
			f.watch, w.TimeoutMS, w.SettleMS = &w, max(w.TimeoutMS, health.Timeout.Milliseconds()), max(w.SettleMS, health.LongestSettle().Milliseconds())
		}
	}
	f.canary = f.changed || len(ran) > 0 && !left // else a playbook without any effect would never get past its first size
	return f
}

// didWork reports whether an action may have run, and is not one that runs only around the work.
func didWork(a *record.Action) bool {
	notRun := []string{record.CodeNeverStarted, record.CodeRejected, record.CodeUnreachable}
	return a.Pass != record.PassMaintenance && a.Pass != record.PassCleanup && (a.Error == nil || !slices.Contains(notRun, a.Error.Code))
}

// unreviewed reports whether the child of a cluster has ended, and the campaign does not know yet what it has done.
func unreviewed(n *ledger.Node) bool {
	child := n.Child()
	return child != nil && child.State.Final() && child.Canary == nil && !n.Followed()
}

// askReviews makes effects of the reviews that are not under way yet.
func (e *Engine) askReviews() {
	for _, n := range e.ledger.Filter(unreviewed) {
		if !e.reviewing[n] && !e.ledger.Ended() {
			e.reviewing[n] = true
			e.effects.Reviews = append(e.effects.Reviews, Review{Cluster: n.ID(), Child: *n.Child()})
		}
	}
}

// onFindings takes the answer to a review. A child that has changed nothing leaves the watch of an earlier one as it is.
func (e *Engine) onFindings(f Findings) {
	n := e.ledger.Node(f.Cluster)
	delete(e.reviewing, n)
	if !unreviewed(n) || e.ledger.Ended() || n.Child().RunID != f.Child.RunID || n.Child().State != f.Child.State {
		return
	}
	child := *n.Child()
	child.Canary = &f.canary
	e.ledger.SetChild(n, child)
	if f.changed || n.Watch == nil {
		e.ledger.SetWatch(n, f.watch)
	}
	if cause := n.LastEntry().Cause; cause != nil && cause.Code == record.CauseResolved { // while the campaign had ended
		e.acceptAsItIs(n)
	}
}

// isCanary reports whether a cluster that has had a turn uses up a place in the first sizes of at_once.
func isCanary(n *ledger.Node) bool {
	child := n.Child()
	return n.Followed() || child != nil && child.Canary != nil && *child.Canary
}
