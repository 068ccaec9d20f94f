package campaign

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A child's state does not show which actions ran. So before a campaign continues, it reviews the node records of each child that
// has ended.

// Review is a request to find out what an ended child did. The runner responds with Findings.
type Review struct {
	Cluster string
	Child   record.Child
}

// Findings is the result of a Review.
type Findings struct {
	Review
	changed bool          // true if an action with an effect has run
	canary  bool          // see record.Child
	watch   *record.Watch // nil if the playbook has no health check
}

// Find performs a review, given the child run's spec and node records. The argument known is the current state of the cluster's nodes.
func (r Review) Find(spec *playbook.Spec, nodes []record.RunNode, known []record.Node) Findings {
	f, w := Findings{Review: r}, record.Watch{Stage: r.Child.Stage}
	effects, touched, healthy := map[string]map[string]record.Effect{}, map[string]bool{}, map[string]bool{}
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
			if effect := effects[n.ID()][a.Kind]; effect != record.EffectNone && !record.IsTestAction(a.Kind) {
				f.changed, touched[n.ID()], stopped = true, true, effect == record.EffectStop
			}
		}
		healthy[n.ID()] = n.PassedHealthy() != nil
		if stopped && !healthy[n.ID()] {
			w.Stopped = append(w.Stopped, n.ID())
		}
	}
	// Record the nodes that are expected to be down. This excludes a node that died after its health check, or for reasons unrelated to
	// the run.
	for i := range known {
		id := known[i].NodeID
		if known[i].Status != record.StatusHealthy && !healthy[id] && (touched[id] || r.Child.Down == nil || has(r.Child.Down, id)) {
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
	// A child that ran every step is also a canary. Otherwise a playbook without effects would never get past the first wave.
	f.canary = f.changed || len(ran) > 0 && !left
	return f
}

// didWork reports whether an action may have run. Maintenance and cleanup actions do not count.
func didWork(a *record.Action) bool {
	notRun := []string{record.CodeNeverStarted, record.CodeRejected, record.CodeUnreachable}
	return a.Pass != record.PassMaintenance && a.Pass != record.PassCleanup && (a.Error == nil || !slices.Contains(notRun, a.Error.Code))
}

// unreviewed reports whether a cluster's child has ended but has not been reviewed yet.
func unreviewed(n *ledger.Node) bool {
	child := n.Child()
	return child != nil && child.State.Final() && child.Canary == nil && !n.Followed()
}

// askReviews emits an effect for each review that is due and not yet in flight.
func (e *Engine) askReviews() {
	for _, n := range e.ledger.Filter(unreviewed) {
		if !e.reviewing[n] && !e.ledger.Ended() {
			e.reviewing[n] = true
			e.effects.Reviews = append(e.effects.Reviews, Review{Cluster: n.ID(), Child: *n.Child()})
		}
	}
}

// onFindings handles the result of a review. If the child changed nothing, the campaign keeps watching the cluster's health as it
// did after the previous child.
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
	if cause := n.LastEntry().Cause; cause != nil && cause.Code == record.CauseResolved { // the cluster was resolved after the campaign had ended
		e.resetHealthBaseline(n)
	}
}

// isCanary reports whether a cluster's child run counts as a canary. Only canaries fill the initial waves that at_once defines.
func isCanary(n *ledger.Node) bool {
	child := n.Child()
	return n.Followed() || child != nil && child.Canary != nil && *child.Canary
}
