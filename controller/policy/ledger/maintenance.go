package ledger

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Maintenance returns the state of spec.maintenance. The state is OFF until the run first enters maintenance.
func (r *Records) Maintenance() record.Maintenance {
	if r.Run.Maintenance == nil {
		return record.Maintenance{State: record.MaintenanceOff}
	}
	return *r.Run.Maintenance
}

// MaintenanceIs reports whether maintenance is in one of these states.
func (r *Records) MaintenanceIs(states ...record.MaintenanceState) bool {
	return slices.Contains(states, r.Maintenance().State)
}

// InMaintenance reports whether the run has to exit maintenance before it pauses, or ends its pass.
func (r *Records) InMaintenance() bool {
	return !r.MaintenanceIs(record.MaintenanceOff, record.MaintenanceLeftOn)
}

// Switch returns the playbook's `enter` or `exit` section while the run is executing it, and otherwise nil.
func (r *Records) Switch() *playbook.Switch {
	switch r.Maintenance().State {
	case record.MaintenanceEntering:
		return &r.Spec.Maintenance.Enter
	case record.MaintenanceExiting:
		return &r.Spec.Maintenance.Exit
	}
	return nil
}

// Part returns the node's maintenance record.
func (n *Node) Part() record.NodeMaintenance {
	if n.Maintenance == nil {
		return record.NodeMaintenance{}
	}
	return *n.Maintenance
}

// Switched reports whether the node's latest action enters or exits maintenance, rather than belonging to a stage.
func (n *Node) Switched() bool {
	return len(n.Actions) > 0 && n.LastAction().Pass == record.PassMaintenance
}

// Switches reports whether the node has an action in flight that enters or exits maintenance.
func (n *Node) Switches() bool { return n.Acts() && n.Switched() }

// Worked reports whether any stage has started an action on the node.
func (n *Node) Worked() bool {
	return slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Pass != record.PassMaintenance })
}

// SetMaintenance replaces the state of spec.maintenance.
func (l *runWriter) SetMaintenance(m record.Maintenance) { l.change().Maintenance = &m }

// SetPart replaces the node's maintenance record.
func (l *nodeWriter) SetPart(n *Node, part record.NodeMaintenance) {
	if part == n.Part() {
		return
	}
	n.Maintenance = nil
	if part != (record.NodeMaintenance{}) {
		n.Maintenance = &part
	}
	l.mark(n)
}

// SetTask sets the state and the deadline of a node's maintenance task.
func (l *nodeWriter) SetTask(n *Node, state record.TaskState, until *time.Time) {
	part := n.Part()
	part.Task, part.Until = state, until
	l.SetPart(n, part)
}

// NextTaskAction returns the next attempt of a node's `enter` or `exit` step, without saving it.
func (r *Records) NextTaskAction(n *Node, args record.Document, secrets []record.SecretRef) (record.Action, *record.Error) {
	entry := record.NodeStage{Name: r.Switch().Name, Pass: record.PassMaintenance, PassNumber: 1}
	return r.nextAction(n, &entry, &r.Switch().Steps[n.Part().Step], args, secrets)
}

// SaveTaskAction adds an `enter` or `exit` action to a node's record. For `enter`, the same commit marks the node as entered, so that
// the run still exits maintenance after a crash.
func (l *nodeWriter) SaveTaskAction(n *Node, action record.Action) {
	l.addAction(n, action)
	part := n.Part()
	part.Task, part.Until, part.Entered = record.TaskActing, nil, part.Entered || action.Stage == record.StageEnter
	l.SetPart(n, part)
}

// allowMaintenance lets the run enter maintenance again after a resume or a retry. If the run had left maintenance on, it becomes
// responsible for turning it off again.
func (l *runWriter) allowMaintenance() {
	if l.Run.Maintenance != nil {
		m := l.Maintenance()
		m.Error, m.Lost, m.LostTS = nil, nil, nil
		if m.State == record.MaintenanceLeftOn {
			m.State = record.MaintenanceUnsure
		}
		l.SetMaintenance(m)
	}
}
