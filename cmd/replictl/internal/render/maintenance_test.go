package render

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestMaintenanceShowsInRunsNodesAndPlans(t *testing.T) {
	head := func(v View) string { return strings.Join(Overview(v, PlainWidth, MaxReasonLines, time.Time{}), "\n") }
	leftOn := View{Run: record.Run{ID: "r", State: record.RunFailed, Maintenance: &record.Maintenance{State: record.MaintenanceLeftOn}}}
	pausing := View{Run: record.Run{State: record.RunPausing, AfterTogether: true, Maintenance: &record.Maintenance{State: record.MaintenanceOn}}}
	node := record.RunNode{State: record.NodeDone, Actions: []record.Action{
		{Pass: record.PassMaintenance, Stage: record.StageExit, Step: "resume", State: record.ActionFailed, Error: &record.Error{Message: "exit code 1"}}}}
	plan := strings.Join(Plan(&record.Plan{Summary: &record.PlanSummary{},
		Maintenance: &record.PlanMaintenance{Enter: record.PlanSwitch{Pick: 1, Steps: []record.PlanStep{{Name: "pause", Action: "x"}}}},
		Stages:      []record.PlanStage{{Steps: []record.PlanStep{{Name: "calm", WaitFor: "true"}, {Name: "sync", Action: "x", Always: true, LostAfter: "1m0s"}}}},
	}, PlainWidth, true), "\n")
	for _, c := range []struct{ got, want string }{
		{head(leftOn), "run the commands of maintenance.exit by hand"},
		{fmt.Sprint(AfterRun(leftOn)), "replictl run nodes r"},
		{head(View{Run: record.Run{Maintenance: &record.Maintenance{State: record.MaintenanceOff, AlreadyOn: true}}}), "maintenance: it was on before the run"},
		{head(pausing), "finishes its open batch"},
		{maintenanceReason(&node), "maintenance.exit/resume FAILED: exit code 1"},
		{plan, "enter on 1 node: step pause: x\n"},
		{plan, "step calm: waits for true\n"},
		{plan, "step sync: x; its agent may be silent for 1m0s; always runs, even after a failure"},
	} {
		if !strings.Contains(c.got, c.want) {
			t.Errorf("%q is not in\n%s", c.want, c.got)
		}
	}
}

func TestAFailedNodeCanBeAcceptedOnceItsRunHasStopped(t *testing.T) {
	failed := []record.RunNode{{Node: "a", State: record.NodeFailed, Actions: []record.Action{{State: record.ActionFailed}}}}
	for state, want := range map[record.RunState]bool{record.RunFailed: true, record.RunPaused: true, record.RunRunning: false} {
		got := fmt.Sprint(AfterRun(View{Run: record.Run{ID: "r", State: state}, ProblemNodes: failed}))
		if strings.Contains(got, "run resolve r a DONE --reason") != want {
			t.Errorf("a run that is %s suggests %s", state, got)
		}
	}
}
