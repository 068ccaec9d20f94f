package record_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestARunSaysWhetherItWorksWaitsOrFails(t *testing.T) {
	waiting := func(reason record.WaitReason, data record.Document, groups ...record.GroupState) record.Run {
		stage := record.RunStage{State: record.StageRunning}
		for _, state := range groups {
			stage.Groups = append(stage.Groups, record.StageGroup{State: state})
		}
		return record.Run{State: record.RunRunning, Waiting: &record.Wait{For: reason, Data: data}, Stages: []record.RunStage{stage}}
	}
	fresh := func(run record.Run) record.Run {
		run.Waiting.Since = record.Now().Add(time.Hour)
		return run
	}
	down := func(state record.RunState, alarm bool) record.Run {
		return record.Run{State: state, Writes: &record.RunWrites{Shards: []record.ShardWrites{{State: record.WritesDown, Alarm: alarm}}}}
	}
	unhealthy, handedOver := record.Document{"named": []any{"a"}}, record.Document{"step": "restart", "handed_over": true}
	for name, c := range map[string]struct {
		run    record.Run
		want   record.Activity
		person bool
	}{
		"works":                         {run: record.Run{State: record.RunRunning}},
		"checks the health of a batch":  {run: waiting(record.WaitGate, nil, record.GroupChecking)},
		"has just restarted a node":     {run: fresh(waiting(record.WaitGate, unhealthy, record.GroupChecking))},
		"has a node that stays down":    {run: waiting(record.WaitGate, unhealthy, record.GroupChecking), want: record.ActivityWaiting},
		"has just begun a slow step":    {run: fresh(waiting(record.WaitStep, nil, record.GroupOpen))},
		"is stuck in a step":            {run: waiting(record.WaitStep, nil, record.GroupOpen), want: record.ActivityWaiting},
		"has just handed over":          {run: fresh(waiting(record.WaitNode, handedOver, record.GroupOpen))},
		"has handed over long ago":      {run: waiting(record.WaitNode, handedOver, record.GroupOpen), want: record.ActivityWaiting},
		"repeats a failed step":         {run: fresh(waiting(record.WaitRetry, nil, record.GroupOpen)), want: record.ActivityWaiting},
		"has paused writes":             {run: down(record.RunRunning, false)},
		"has an alarm":                  {run: down(record.RunRunning, true), want: record.ActivityWaiting, person: true},
		"has ended with an alarm":       {run: down(record.RunFailed, true)},
		"waits for a window":            {run: waiting(record.WaitWindow, nil, record.GroupIdle), want: record.ActivityWaiting},
		"waits in one of two groups":    {run: waiting(record.WaitNode, nil, record.GroupIdle, record.GroupOpen)},
		"has a step that is blocked":    {run: waiting(record.WaitGuard, record.Document{"step": "restart"}, record.GroupOpen), want: record.ActivityWaiting},
		"waits for an agent":            {run: waiting(record.WaitAgent, nil, record.GroupOpen), want: record.ActivityWaiting, person: true},
		"has just lost an agent":        {run: fresh(waiting(record.WaitAgent, nil, record.GroupOpen)), want: record.ActivityWaiting},
		"waits for a node that is gone": {run: waiting(record.WaitNode, record.Document{"code": "key_gone"}, record.GroupIdle), want: record.ActivityWaiting, person: true},
		"needs a dead agent's facts":    {run: waiting(record.WaitFacts, record.Document{"status": "UNREACHABLE"}), want: record.ActivityWaiting, person: true},
		"has a stage to approve":        {run: waiting(record.WaitApproval, nil), want: record.ActivityNeedsApproval, person: true},
		"has a stage to confirm":        {run: waiting(record.WaitApproval, record.Document{"confirmation": true}), want: record.ActivityNeedsConfirmation, person: true},
		"must fail":                     {run: record.Run{State: record.RunRunning, Outcome: record.RunFailed}, want: record.ActivityFailing},
		"is rolled back":                {run: record.Run{State: record.RunRollingBack, Outcome: record.RunFailed}},
		"is paused":                     {run: record.Run{State: record.RunPaused, Waiting: &record.Wait{For: record.WaitPause}}, person: true},
		"holds a node":                  {run: record.Run{State: record.RunRunning, Hold: &record.Hold{State: record.HoldGranted}}, want: record.ActivityHolding},
		"has lost its holder":           {run: record.Run{State: record.RunRunning, Hold: &record.Hold{Overdue: record.OverdueSilent}}, want: record.ActivityOverdue, person: true},
		"has ended with an open action": {run: record.Run{State: record.RunFailed, Unsettled: 1}, person: true},
	} {
		if got, person := c.run.Doing(), c.run.AwaitsPerson(); got != c.want || person != c.person {
			t.Errorf("a run that %s is %q, and needs a person: %v", name, got, person)
		}
	}
}

func TestProgressFollowsTheOpenStage(t *testing.T) {
	type counts = map[record.NodeState]int
	run := record.Run{State: record.RunRunning, Counts: counts{record.NodeWaiting: 16, record.NodePending: 5, record.NodeRunning: 1},
		Stages: []record.RunStage{{Name: "restart", State: record.StageRunning, Counts: counts{record.NodeDone: 16, record.NodePending: 5, record.NodeRunning: 1}}, {Name: "verify"}}}
	if p := run.Counted(); p.Stage != "restart" || p.Done != 16 || p.Left != 6 || p.Total != 22 {
		t.Errorf("in the first of two stages: %+v", p)
	}
	run.Stages[0].Pick = 18
	if p := run.Counted(); p.Left != 2 || p.Total != 18 || run.Stages[0].Counts[record.NodePending] != 5 {
		t.Errorf("with a pick of 18: %+v, of %v", p, run.Stages[0].Counts)
	}
	if p := run.Stages[1].Counted(); p != nil {
		t.Errorf("a stage that has not begun: %+v", p)
	}
}
