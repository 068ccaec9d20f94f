package playbook

import (
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// switchTimeout is the default timeout of a step in maintenance. It is short, because failover may be off while the step hangs.
const switchTimeout = time.Minute

// Maintenance holds the steps that switch maintenance mode on before a run starts working, and off whenever the run stops.
type Maintenance struct{ Enter, Exit Switch }

// Switch holds the steps that enter maintenance, or the steps that exit it.
type Switch struct {
	Name  string // record.StageEnter or record.StageExit
	Steps []Step // at least one
	Pick  int    // the number of nodes that run the steps; 0 means all nodes
}

// IsOn returns the expression that tests whether maintenance is on, or nil. It is the wait_for of the last step in Enter.
func (m *Maintenance) IsOn() *Expr {
	if waitFor := m.Enter.Steps[len(m.Enter.Steps)-1].WaitFor; waitFor != nil {
		return waitFor.Expr
	}
	return nil
}

// maintenance reads spec.maintenance. It returns nil if that is not given.
func (w *walk) maintenance(spec *object, concurrency record.Concurrency) *Maintenance {
	if !spec.Given("maintenance") {
		return nil
	}
	o, ok := w.Object(spec.Get("maintenance"), maintenanceKeys)
	if !ok {
		return nil
	}
	defer o.End()
	if concurrency == record.Shared {
		w.Add(spec.Get("concurrency"), yamltree.CodeBadValue, "must be exclusive with maintenance, or one run could end the maintenance of another; remove it")
	}
	m := &Maintenance{w.direction(o.Get("enter"), record.StageEnter), w.direction(o.Get("exit"), record.StageExit)}
	if o.Given("enter") && o.Given("exit") && (m.Enter.Pick == 0) != (m.Exit.Pick == 0) {
		w.Add(o.Key("exit"), yamltree.CodeBadValue, "enter and exit must both have pick, for a cluster-wide setting, or both omit pick, for a setting on each node")
	}
	return m
}

func (w *walk) direction(v yamltree.Value, name string) Switch {
	s := Switch{Name: name}
	if !v.Given() {
		return s
	}
	o, ok := w.Object(v, switchKeys)
	if !ok {
		return s
	}
	defer o.End()
	s.Pick = o.Int("pick")
	names := map[string]int{}
	o.List("steps", func(_ int, v yamltree.Value) {
		step := w.step(v, -1, names, &Health{})
		if !v.Child("timeout").Given() {
			step.Timeout = switchTimeout
		}
		w.refuseKeys(v, "has no meaning in maintenance, which tries another node or tries again", "always", "on_unknown", "lost_after")
		w.refuseKeys(v, "has no meaning in maintenance, which must not last longer than needed; wait_for can wait for the switch", "sleep")
		if waitFor := step.WaitFor; waitFor != nil && (waitFor.Kind != EffectTrue || waitFor.Expr.MentionsBefore()) {
			w.Add(v.Child("wait_for"), yamltree.CodeBadValue, "must, in maintenance, be an expression that does not use the variable \"before\", such as 'nodes.all(n, n.attributes.paused)'")
		}
		s.Steps = append(s.Steps, step)
	})
	return s
}
