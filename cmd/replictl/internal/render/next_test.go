package render

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func commandsOf(suggestions []Suggestion) string {
	commands := []string{}
	for _, s := range suggestions {
		commands = append(commands, s.command)
	}
	return strings.Join(commands, "; ")
}

func TestAnErrorIsFollowedByCommandsThatHelp(t *testing.T) {
	for _, c := range []struct{ code, path, arg, want string }{
		{record.CodePlaybookNotFound, "run start", "restart", "apply -f FILE; playbook list"},
		{NotFound, "run start", "restart", "apply -f FILE; playbook list"},
		{NotFound, "playbook get", "restart", "apply -f FILE; playbook list"},
		{record.CodeNoNodes, "run start", "restart", "cluster list"},
		{NotFound, "node list", "", "cluster list"},
		{NotFound, "node get", "a", "node list --cluster orders"},
		{NotFound, "run get", "0195", "run list"},
		{NotFound, "run resolve", "0195", "run list; run nodes 0195"},
		{record.CodeWrongState, "run resume", "0195", "run get 0195"},
		{record.CodeClusterBusy, "run start", "restart", "run list --cluster orders"},
		{record.CodeBadParams, "run start", "restart", "playbook get restart"},
		{"internal", "run start", "restart", ""},
	} {
		args := []string{c.arg}
		if c.arg == "" {
			args = nil
		}
		if got := commandsOf(AfterError(c.code, "replictl "+c.path, args, "orders")); got != c.want {
			t.Errorf("%s after %s: %q, wanted %q", c.code, c.path, got, c.want)
		}
	}
}

func TestARunThatNeedsAnOperatorIsFollowedByCommands(t *testing.T) {
	unknown := func(name string) record.RunNode { return record.RunNode{Node: name, State: record.NodeUnknown} }
	locked := record.RunNode{Node: "c", State: record.NodeFailed, Error: &record.Error{Code: record.CodeUnsettled,
		Data: record.Document{"run": "r0", "node": "c"}}}
	waiting := func(reason record.WaitReason, data record.Document) record.Run {
		return record.Run{State: record.RunRunning, Cluster: "c", Activity: record.ActivityWaiting, Waiting: &record.Wait{For: reason, Node: "a", Data: data}}
	}
	limit := record.Document{"code": record.CauseMaxUnavailable, "default": true, "named": []any{
		map[string]any{"node": "b", "run": "r0"}, map[string]any{"node": "a", "status": "UNREACHABLE"}}}
	for name, c := range map[string]struct {
		run          record.Run
		problemNodes []record.RunNode
		want         string
	}{
		"running": {record.Run{State: record.RunRunning}, nil, ""},
		"failed":  {record.Run{State: record.RunFailed}, []record.RunNode{{Node: "a", State: record.NodeFailed}}, ""},
		"paused":  {record.Run{State: record.RunPaused}, nil, "run resume r1; run cancel r1"},
		"failed with an unknown node": {record.Run{State: record.RunFailed, StartTS: new(time.Time), Counts: map[record.NodeState]int{record.NodeUnknown: 1}},
			[]record.RunNode{unknown("a")}, "run retry r1; run resolve r1 a DONE|FAILED --reason WHY"},
		"paused by a failure": {record.Run{State: record.RunPaused, StartTS: new(time.Time), Counts: map[record.NodeState]int{record.NodeFailed: 1}, Stages: []record.RunStage{{State: record.StageRunning,
			Counts: map[record.NodeState]int{record.NodeFailed: 1}}}}, nil, "run retry r1; run resume r1; run cancel r1"},
		"queued": {record.Run{State: record.RunPending, Waiting: &record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r0"}}}, nil,
			"run get r0"},
		"queued behind a paused run": {record.Run{State: record.RunPending, Waiting: &record.Wait{For: record.WaitQueue,
			Data: record.Document{"run": "r0", "needs": "pause"}}}, nil, "run get r0; run resume r0; run cancel r0"},
		"one unknown":   {record.Run{State: record.RunFailed}, []record.RunNode{unknown("a")}, "run resolve r1 a DONE|FAILED --reason WHY"},
		"two unknown":   {record.Run{State: record.RunFailed}, []record.RunNode{unknown("a"), unknown("b")}, "run resolve r1 NODE DONE|FAILED --reason WHY"},
		"other run's":   {record.Run{State: record.RunFailed}, []record.RunNode{locked}, "run resolve r0 c DONE|FAILED --reason WHY"},
		"waits for one": {record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitUnsettled, Node: "a"}}, nil, "run resolve r1 a DONE|FAILED --reason WHY"},
		"waits for another run's": {record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitUnsettled, Node: "c",
			Data: record.Document{"run": "r0"}}}, nil, "run resolve r0 c DONE|FAILED --reason WHY"},
		"held by the default limit": {record.Run{State: record.RunRunning, Cluster: "c", Waiting: &record.Wait{For: record.WaitNode, Until: new(time.Time), Data: limit}}, nil,
			"node disable a --cluster c --reason WHY; run resume r1 --override limit --reason WHY"},
		"frozen":     {record.Run{State: record.RunPending, Waiting: &record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "f"}}}, nil, "freeze get f"},
		"cancelling": {record.Run{State: record.RunCancelling, Counts: map[record.NodeState]int{record.NodeRunning: 1}}, nil, "run cancel r1 --kill"},
		"waits for a confirmation": {record.Run{State: record.RunPendingApprove, Waiting: &record.Wait{For: record.WaitApproval, Data: record.Document{"confirmation": true}}}, nil,
			"run confirm r1; run cancel r1"},
		"waits for a silent agent": {waiting(record.WaitAgent, record.Document{"status": "UNREACHABLE"}), nil, "node disable a --cluster c --reason WHY"},
		"waits for a step":         {waiting(record.WaitStep, nil), nil, "run logs r1 a --follow"},
		"waits for a hand-over":    {waiting(record.WaitNode, record.Document{"code": record.CauseHandOverBlocked}), nil, "node list --cluster c; run cancel r1"},
		"waits for a node that needs a restart": {waiting(record.WaitHealth, record.Document{"named": []any{map[string]any{"node": "b", "restart_cures": true}}}), nil,
			"run cancel r1; run start builtin.restart --cluster c --node b"},
		"waits for its unknown node": {waiting(record.WaitUnsettled, nil), []record.RunNode{unknown("a")}, "run resolve r1 a DONE|FAILED --reason WHY"},
		"a paused campaign":          {record.Run{State: record.RunPaused, Campaign: &record.Campaign{}}, nil, "run resume r1; run cancel r1; run nodes r1"},
		"held by the playbook's limit": {record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Until: new(time.Time),
			Data: record.Document{"code": record.CauseMaxUnavailable}}}, nil, ""},
		"held by copies": {record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Until: new(time.Time), Data: record.Document{"code": record.CauseCopies}}}, nil,
			"run resume r1 --override copies --reason WHY"},
		"failed at the default limit": {record.Run{State: record.RunFailed, Cluster: "c", StartTS: new(time.Time), Counts: map[record.NodeState]int{record.NodeNotReached: 1},
			Error: &record.Error{Code: record.CodeLimitTimeout, Data: record.Document{"why": map[string]any{"code": record.CauseMaxUnavailable, "data": map[string]any(limit)}}}}, nil,
			"run retry r1; node disable a --cluster c --reason WHY; run retry r1 --override limit --reason WHY"},
	} {
		c.run.ID = "r1"
		if got := commandsOf(AfterRun(View{Run: c.run, ProblemNodes: c.problemNodes})); got != c.want {
			t.Errorf("%s: %q, wanted %q", name, got, c.want)
		}
	}
}

func TestAStartSaysWhyTheRunHasEndedAtOnce(t *testing.T) {
	printed := Started(&record.Run{ID: "r1", State: record.RunFailed, Error: &record.Error{Message: "a must be at least 1"}}, PlainWidth)
	if !strings.Contains(printed, "FAILED\n  a must be at least 1\n") {
		t.Errorf("printed %q", printed)
	}
}

func TestASuggestionThatIsWiderThanTheTerminalCanStillBeCopied(t *testing.T) {
	s := Suggest("start the run anyway", "run start restart-everything --cluster orders --override-freeze --reason WHY")
	for width, want := range map[int]string{
		0:   "  to start the run anyway: replictl run start restart-everything --cluster orders --override-freeze --reason WHY",
		200: "  to start the run anyway: replictl run start restart-everything --cluster orders --override-freeze --reason WHY",
		100: "  to start the run anyway:\n    replictl run start restart-everything --cluster orders --override-freeze --reason WHY",
		60:  "  to start the run anyway:\n    replictl run start restart-everything --cluster orders \\\n      --override-freeze --reason WHY",
	} {
		if got := strings.Join(s.Lines(width), "\n"); got != want {
			t.Errorf("in %d columns:\n%s", width, got)
		}
	}
}

func TestTheHintsOfARunThatWaitsForAnApprovalFitTheTerminal(t *testing.T) {
	run := record.Run{ID: "0195f3a0-0000-7000-8000-000000000001", State: record.RunPendingApprove}
	started := Started(&run, 100)
	for _, shown := range []string{started, strings.Join(SuggestionLines(AfterRun(View{Run: run}), 100), "\n")} {
		if !strings.Contains(shown, "\n    replictl run reject "+run.ID+" --reason WHY") {
			t.Errorf("it shows:\n%s", shown)
		}
	}
}

func TestARunWhoseStageWaitsForItsApprovalSaysHowToApproveIt(t *testing.T) {
	run := record.Run{ID: "r", State: record.RunRunning, Stages: []record.RunStage{{Name: "wipe", Waiting: &record.Wait{For: record.WaitApproval}}}}
	if got := fmt.Sprint(AfterRun(View{Run: run})); !strings.Contains(got, "run approve r --stage wipe") || !Blocked(&run) {
		t.Error(got)
	}
}
