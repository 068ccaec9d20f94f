package main

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// maintenanceNotes explain the states of maintenance whose names do not say enough.
var maintenanceNotes = map[record.MaintenanceState]string{
	record.MaintenanceAlreadyOn: "; the run did not begin it, and will not end it",
	record.MaintenanceUnsure:    "; it may be on or off, so the run enters or exits again",
	record.MaintenanceLeftOn:    "; look at the cluster, and run the commands of maintenance.exit by hand",
}

// maintenanceLines returns the state of a run's maintenance, and what that means for a pause. It returns nothing for a run without maintenance.
func maintenanceLines(run *record.Run) []string {
	m := run.Maintenance
	if m == nil {
		return nil
	}
	line := "maintenance: " + string(m.State) + " since " + when(&m.Since) + maintenanceNotes[m.State]
	if m.State == record.MaintenanceOff && m.AlreadyOn {
		line = "maintenance: it was on before the run, and the run has left it as it was"
	}
	if m.NextTS != nil {
		line += "; the next round begins at " + when(m.NextTS)
	}
	if len(m.Lost) > 0 {
		line += "; went down while it was on: " + list(m.Lost)
	}
	if len(m.Released) > 0 {
		line += "; not ended on disabled or forgotten nodes: " + list(m.Released)
	}
	if run.AfterTogether && m.State == record.MaintenanceOn && (run.Waiting == nil || run.Waiting.For != record.WaitTogether) {
		line += "; the run finishes its open batch and exits maintenance before it stops"
	}
	return []string{line}
}

// maintenanceReason returns a node's part in maintenance if that is unfinished, or "". Its stages say nothing about that.
func maintenanceReason(node *record.RunNode) string {
	if len(node.Actions) == 0 {
		return ""
	}
	a := &node.Actions[len(node.Actions)-1]
	switch step := a.Stage + "/" + a.Step; {
	case a.Pass != record.PassMaintenance:
	case a.State.InFlight():
		return step + " runs"
	case a.Error != nil:
		return step + " " + string(a.State) + ": " + a.Error.Message
	case node.Maintenance != nil && node.Maintenance.Task == record.TaskAwaiting:
		return step + " has not taken effect yet"
	}
	return ""
}

func planMaintenanceLines(m *record.PlanMaintenance) []string {
	if m == nil {
		return nil
	}
	lines := []string{"", "maintenance: on while the run works, off whenever it stops working"}
	add := func(name, nodes string, s *record.PlanSwitch) {
		if s.Pick > 0 {
			nodes = number(s.Pick, "node", "s")
		}
		for i := range s.Steps {
			lines = append(lines, fmt.Sprintf("  %s on %s: step %s", name, nodes, planStepLine(&record.PlanStage{}, &s.Steps[i])))
		}
	}
	add("enter", "each node", &m.Enter)
	add("exit", "each node that entered", &m.Exit)
	return lines
}
