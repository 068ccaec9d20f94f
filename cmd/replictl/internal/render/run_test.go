package render

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/tests/golden"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
)

// busy is the error data of a failed step.
var busy = map[string]any{"step": "stop", "exit_code": 1, "last_stderr_line": "redis: cannot stop: busy"}

var started = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

type nodeCounts = map[record.NodeState]int

func runningView() View {
	return View{
		Run: record.Run{ID: "0195-aa", Cluster: "orders", State: record.RunRunning, CreatedTS: started, StartTS: &started,
			Playbook: record.PlaybookCopy{Name: "rolling-restart", Revision: 3},
			Waiting:  &record.Wait{For: record.WaitGate, Message: "nodes of stage restart are not healthy: node-4 (its status is UNHEALTHY)"},
			Counts:   nodeCounts{record.NodeDone: 2, record.NodeFailed: 2, record.NodeRunning: 1, record.NodePending: 5},
			Stages: []record.RunStage{
				{Name: "prepare", State: record.StageDone, Batch: 1, Batches: 1, Total: 10, Counts: nodeCounts{record.NodeDone: 10}},
				{Name: "restart", State: record.StageRunning, Batch: 5, Batches: 10, Total: 10,
					Counts: nodeCounts{record.NodeDone: 2, record.NodeFailed: 2, record.NodeRunning: 1, record.NodePending: 5}},
				{Name: "verify_everything", State: record.StagePending},
			}},
		ProblemNodes: []record.RunNode{
			{Node: "node-2", State: record.NodeFailed, Error: text.ForError(&record.Error{Code: "exit", Data: busy})},
		},
	}
}

func TestARunIsDrawnToFitTheWidth(t *testing.T) {
	failed := runningView()
	finish := started.Add(75 * time.Second)
	settled := finish.Add(time.Minute)
	failed.Run.FinishTS, failed.Run.RequestedBy = &settled, "ann@desk"
	failed.Run.State, failed.Run.EndTS, failed.Run.Waiting = record.RunFailed, &finish, nil
	failed.Run.Reason = "security update"
	failed.Run.Error = text.ForError(&record.Error{Code: "max_failures", Data: record.Document{"stage": "restart", "failed": 2, "nodes": 10, "max_failures": 1,
		"named": []any{map[string]any{"node": "node-2", "error": map[string]any{"code": "exit", "data": busy}}}}})
	failed.Run.Stages[1].State, failed.Run.Stages[1].Error = record.StageFailed, failed.Run.Error
	failed.Run.Stages[2].State = record.StageNotReached

	large := runningView()
	large.Run.Counts = nodeCounts{record.NodeDone: 9990, record.NodeUnknown: 1, record.NodeRunning: 9}
	large.Run.Stages = large.Run.Stages[:1]
	large.ProblemNodes, large.Roles = nil, map[string]string{"db-0": "PRIMARY", "db-1": "SECONDARY"}
	for i, state := range []record.NodeStageState{record.NodeStageActing, record.NodeStageChecking, record.NodeStageReady, record.NodeStagePassed,
		record.NodeStageActing, record.NodeStageActing, record.NodeStageActing, record.NodeStageActing} {
		action := record.Action{Stage: "prepare", Step: "drain", State: record.ActionDone, StartTS: started}
		if state == record.NodeStageActing {
			action.State = record.ActionRunning
		}
		large.Working = append(large.Working, record.RunNode{Node: "db-" + strconv.Itoa(i), State: record.NodeRunning,
			Stages: []record.NodeStage{{Name: "prepare", State: state}}, Actions: []record.Action{action}})
	}
	large.Lost = errors.New("no answer in time")

	passes := runningView()
	passes.Run.OverrideLimit, passes.Disabled = true, "node-11"
	passes.Run.State, passes.Run.Waiting, passes.Run.Error = record.RunPaused, &record.Wait{For: record.WaitPause,
		Message: "an operator has to resume or cancel the run"}, nil
	passes.Run.LastCommand = &record.LastCommand{Verb: record.VerbPause, Actor: "ana@desk", Reason: "lunch", TS: started}
	passes.Run.Counts = nodeCounts{record.NodeDone: 3, record.NodeUnknown: 1, record.NodeIncomplete: 1, record.NodeWaiting: 2,
		record.NodeRunning: 1, "SLEEPING": 2}
	passes.Run.Stages = append(passes.Run.Stages,
		record.RunStage{Name: "restart", Pass: record.PassNewcomers, PassNumber: 1, State: record.StageDone, Batch: 1, Batches: 1,
			Counts: nodeCounts{record.NodeDone: 1}},
		record.RunStage{Name: "restart", Pass: record.PassNewcomers, PassNumber: 2, State: record.StageCancelled, Batch: 1, Batches: 1,
			Counts: nodeCounts{record.NodeCancelled: 1}, Error: text.ForError(&record.Error{Code: "max_failures", Data: record.Document{"stage": "restart", "failed": 1, "nodes": 2}})})
	passes.ProblemNodes = []record.RunNode{{Node: "node-2", State: record.NodeUnknown, Error: &record.Error{Code: record.CodeUnknown,
		Message: "its agent did not report how step stop ended"}},
		{Node: "node-1", State: record.NodeIncomplete, History: []record.NodeChange{{State: record.NodeIncomplete,
			Reason: "the run ended before step start of stage restart; done on it: drain and restart/stop"}}}}
	open := passes.Run.OpenStage()
	passes.ProblemNodes[0].Stages = []record.NodeStage{{Name: open.Name, Pass: open.Pass, PassNumber: open.PassNumber}}

	retried := failed
	retried.Run.State, retried.Run.Error, retried.Run.Reason, retried.ProblemNodes = record.RunDone, nil, "", nil
	retried.Run.Counts = nodeCounts{record.NodeDone: 10}
	retried.Run.LastCommand = &record.LastCommand{Verb: record.VerbRetry, Actor: "ann@desk", TS: started}
	retried.Run.Stages = append(slices.Clone(failed.Run.Stages),
		record.RunStage{Name: "restart", Pass: record.PassRetry, PassNumber: 1, State: record.StageDone, Batch: 8, Batches: 8, Total: 8, Counts: nodeCounts{record.NodeDone: 8}},
		record.RunStage{Name: "verify_everything", Pass: record.PassRetry, PassNumber: 1, State: record.StageDone, Batch: 10, Batches: 10, Total: 10, Counts: nodeCounts{record.NodeDone: 10}})

	for name, c := range map[string]struct {
		view  View
		width int
	}{
		"retried-120.txt": {retried, 120},
		"passes-120.txt":  {passes, 120},
		"running-100.txt": {runningView(), 100}, "running-40.txt": {runningView(), 40}, "failed-100.txt": {failed, 100}, "large-120.txt": {large, 120},
		"new-80.txt": {View{Run: record.Run{ID: "0195-bb", Cluster: "demo", State: record.RunPending, CreatedTS: started,
			Waiting: &record.Wait{For: record.WaitQueue, Message: "run 0195-aa of the same cluster has to end first"}}}, 80},
	} {
		lines := Overview(c.view, c.width, MaxReasonLines, started.Add(61*time.Second+300*time.Millisecond))
		lines = append(lines, SuggestionLines(AfterRun(c.view), c.width)...)
		for _, line := range lines {
			if n := utf8.RuneCountInString(line); n > c.width {
				t.Errorf("%s: a line of %d: %q", name, n, line)
			}
		}
		golden.Compare(t, name, strings.Join(lines, "\n")+"\n")
	}
}

func TestTheEndOfAWaitIsVisibleWhereverItsTextIsCut(t *testing.T) {
	v, until := runningView(), started.Add(time.Minute)
	v.Run.Waiting.Message = strings.Repeat("many words ", 100) + "; waiting until 2026-03-01T12:01:00Z"
	v.Run.Waiting.Until = &until
	for _, most := range []int{layout.Unbounded, MaxReasonLines} {
		for _, width := range []int{40, 160} {
			if text := strings.Join(Overview(v, width, most, started), "\n"); strings.Count(text, "2026-03-01T12:01:00Z") != 1 {
				t.Errorf("in %d columns, %d lines at most:\n%s", width, most, text)
			}
		}
	}
}

func TestANodeShowsAWaitThatIsStoredInItsRun(t *testing.T) {
	run := record.Run{Waiting: &record.Wait{For: record.WaitAgent, Node: "c", Message: "the agent of node c does not answer"}, Stages: []record.RunStage{{Groups: []record.StageGroup{{Waiting: &record.Wait{For: record.WaitGate, Data: record.Document{
		"named": []any{map[string]any{"node": "a", "message": "its status is UNHEALTHY"}}}}}}}}}
	for _, c := range []struct {
		node  string
		state record.NodeStageState
		want  string
	}{
		{"a", record.NodeStageChecking, "not healthy yet: its status is UNHEALTHY"},
		{"b", record.NodeStageChecking, "the health check of its batch is in progress"},
		{"b", record.NodeStagePassed, "it has passed its steps and waits for the other nodes of its batch"},
		{"b", record.NodeStageActing, ""},
		{"c", record.NodeStageActing, "the agent of node c does not answer"},
	} {
		node := record.RunNode{Node: c.node, State: record.NodeRunning, Stages: []record.NodeStage{{State: c.state}}}
		if got := runWaitReason(&node, &run); got != c.want {
			t.Errorf("%s in %s: %q", c.node, c.state, got)
		}
	}
}

func TestControlCharactersFromAnAgentAreNotPrinted(t *testing.T) {
	v := runningView()
	v.ProblemNodes[0].Error.Message = "\x1b[2Jgone\r\nsecond\tline\u009b1A"
	for _, line := range Overview(v, 200, MaxReasonLines, started) {
		if strings.ContainsAny(line, "\x1b\r\n\t\u009b") {
			t.Errorf("want no control character; got %q", line)
		}
	}
}

func TestAMeterHasAMarkForEveryCountThatIsNotZero(t *testing.T) {
	for _, c := range []struct {
		counts nodeCounts
		want   string
	}{
		{nil, "[          ]"},
		{nodeCounts{record.NodeDone: 5}, "[##########]"},
		{nodeCounts{record.NodeFailed: 1, record.NodePending: 9999}, "[!.........]"},
		{nodeCounts{record.NodeDone: 5, record.NodeFailed: 1, record.NodeRunning: 2, record.NodePending: 2}, "[#####!>>..]"},
		{nodeCounts{record.NodeDone: 2, record.NodeIncomplete: 3, record.NodeWaiting: 3, "SLEEPING": 2}, "[##///===~~]"},
	} {
		if got := strings.TrimRight(meter(c.counts, 10), " "); got != c.want {
			t.Errorf("%v: %s, wanted %s", c.counts, got, c.want)
		}
	}
}

func TestEveryEventIsPrintedAsOneLine(t *testing.T) {
	var text strings.Builder
	for _, e := range []record.Event{
		{Type: record.EventRunCreated, Actor: "ana@desk"},
		{Type: record.EventRunCreated, Data: map[string]any{"disabled": []any{"b", "c"}, "disabled_total": int64(2)}},
		{Type: record.EventRunCreated, Data: map[string]any{"disabled": []any{"b"}, "disabled_total": int64(101)}},
		{Type: record.EventRunCreated, Data: map[string]any{"no_probe": []any{"b"}, "no_probe_total": int64(1)}},
		{Type: record.EventLimitOverridden, Data: map[string]any{"reason": "they are spares"}, Actor: "ana"},
		{Type: record.EventRunWaiting, Data: map[string]any{"for": "queue", "message": "run x of the same cluster has to end first"}},
		{Type: record.EventRunWaiting, Data: map[string]any{"for": "pause", "until": "2026-03-01T12:00:10Z", "message": "the pause between batches"}},
		{Type: record.EventRunWaiting, Data: map[string]any{"for": "pause", "until": "2026-03-01T12:00:10Z",
			"message": "the pause between batches ends at 2026-03-01T12:00:10Z"}},
		{Type: record.EventRunWaiting, Data: map[string]any{}},
		{Type: record.EventRunPaused, Data: map[string]any{"reason": "2 failures"}},
		{Type: record.EventRunClaimed, Data: map[string]any{"term": int64(4)}},
		{Type: record.EventStageStarted, Stage: "restart", Data: map[string]any{"nodes": int64(10)}},
		{Type: record.EventBatchStarted, Stage: "restart", Data: map[string]any{"batch": int64(1), "size": int64(2), "nodes": []any{"a", "b"}}},
		{Type: record.EventBatchStarted, Stage: "restart", Data: map[string]any{"batch": int64(1), "size": int64(500), "nodes": []any{"a", "b"}}},
		{Type: record.EventBatchStarted, Stage: "restart", Data: map[string]any{"group": "zone-a", "batch": int64(1), "nodes": []any{"a"}}},
		{Type: record.EventBatchChecking, Stage: "restart", Data: map[string]any{"batch": int64(1)}},
		{Type: record.EventBatchFinished, Stage: "restart", Data: map[string]any{"batch": int64(1)}},
		{Type: record.EventNodeState, Node: "a", Data: map[string]any{"state": "FAILED", "reason": "exit 1\nmore"}},
		{Type: record.EventNodesState, Stage: "restart", Data: map[string]any{"state": "RUNNING", "nodes": []any{"a", "b"}, "batch": int64(1)}},
		{Type: record.EventNodesState, Data: map[string]any{"state": "PENDING", "nodes": []any{"a"}}},
		{Type: record.EventNodeAdded, Node: "b"},
		{Type: record.EventNodeRemoved, Node: "b"},
		{Type: record.EventNodeReturned, Node: "b"},
		{Type: record.EventNodeResolved, Node: "a", Data: map[string]any{"state": "DONE", "reason": "I looked"}, Actor: "ana"},
		{Type: record.EventActionFailed, Node: "a", Stage: "restart", Step: "stop", Data: map[string]any{"attempt": int64(2), "message": "status 1"}},
		{Type: record.EventActionRetry, Node: "a", Stage: "restart", Step: "stop",
			Data: map[string]any{"attempt": int64(1), "attempts": int64(3), "message": "exit code 1", "next_ts": "2026-03-01T12:00:05.5Z"}},
		{Type: record.EventActionUnknown, Node: "a", Stage: "restart", Step: "stop", Data: map[string]any{"attempt": int64(1)}},
		{Type: record.EventActionSettled, Node: "a", Stage: "restart", Step: "stop", Data: map[string]any{"state": "DONE"}},
		{Type: record.EventActionSettled, Node: "a", Stage: "restart", Step: "stop", Data: map[string]any{"state": "FAILED", "code": "exit", "message": "exit code 3"}},
		{Type: record.EventActionSettled, Node: "a", Stage: "restart", Step: "stop",
			Data: map[string]any{"state": "UNKNOWN", "code": "lost", "message": "it was running when its agent stopped"}},
		{Type: record.EventActionSettled, Node: "a", Stage: "restart", Step: "stop", Actor: "ann",
			Data: map[string]any{"state": "UNKNOWN", "code": "node_forgotten", "message": "the node was forgotten by ann"}},
		{Type: record.EventRunWaiting, Data: map[string]any{"state": "FAILED"}},
		{Type: record.EventStepSkipped, Node: "a", Stage: "restart", Step: "stop"},
		{Type: record.EventActionCannotStop, Node: "a", Stage: "restart", Step: "stop"},
		{Type: record.EventStageFinished, Stage: "restart", Data: map[string]any{"state": "DONE"}},
		{Type: record.EventRunFinished, Data: map[string]any{"state": "DONE"}},
		{Type: "moon.full", Node: "a", Data: map[string]any{"phase": "full"}},
	} {
		e.TS = started
		(&EventPrinter{To: &text}).write(e)
	}
	golden.Compare(t, "events.txt", text.String())
}

func TestANodeThatIsDoneHasNoReason(t *testing.T) {
	node := record.RunNode{State: record.NodeRunning, Actions: []record.Action{
		{Step: "a", Attempt: 1, FinishTS: &started, Error: &record.Error{Message: "it broke"}}, {Step: "a", Attempt: 2}}}
	if got := nodeReason(&node); got != "attempt 2 of step a runs; attempt 1 failed: it broke" {
		t.Errorf("during the second attempt: %q", got)
	}
	node.Actions[1].Step = "b"
	if got := nodeReason(&node); got != "" {
		t.Errorf("in the next step: %q", got)
	}
	node.State = record.NodeDone
	if got := nodeReason(&node); got != "" {
		t.Errorf("when it is done: %q", got)
	}
}

func TestAReasonThatIsShownBelowIsNotRepeatedInTheError(t *testing.T) {
	exit := map[string]any{"step": "stop", "exit_code": int64(3), "last_stderr_line": "disk full"}
	run := record.Run{State: record.RunFailed, Error: text.ForError(&record.Error{Code: record.CodeMaxFailures, Data: record.Document{
		"stage": "s", "failed": int64(1), "nodes": int64(2),
		"named": []any{map[string]any{"node": "a", "error": map[string]any{"code": record.CodeExit, "data": exit}}}}})}
	grown := maps.Clone(exit)
	grown["always_left"] = []any{"start"}
	for name, ofNode := range map[string]*record.Error{
		"the same reason":         {Code: record.CodeExit, Data: exit},
		"a reason that has grown": {Code: record.CodeExit, Data: grown},
		"another reason":          {Code: record.CauseResolved},
		"no reason":               nil,
	} {
		view := View{Run: run, ProblemNodes: []record.RunNode{{Node: "a", State: record.NodeFailed, Error: text.ForError(ofNode)}}}
		overview := strings.Join(Overview(view, PlainWidth, MaxReasonLines, started), "\n")
		for _, part := range []string{"error: 1 of 2 nodes failed in stage s\n", "exit code 3", "disk full", "Read the step's output", "allows no failure"} {
			if strings.Count(overview, part) != 1 {
				t.Errorf("the node has %s: want %q once; got\n%s", name, part, overview)
			}
		}
	}
}

func TestEveryNodeStateIsShown(t *testing.T) {
	for _, state := range record.NodeStates {
		if entries := inOrder(nodeCounts{state: 1}); len(entries) != 1 || entries[0].mark == otherMark {
			t.Errorf("%s: %+v", state, entries)
		}
	}
}

func TestTheReasonOfANodeIsWhatItWaitsForOrWhyItEnded(t *testing.T) {
	wait := &record.Wait{For: record.WaitRetry, Message: "the next attempt starts at 12:00"}
	for _, c := range []struct {
		node record.RunNode
		want string
	}{
		{record.RunNode{State: record.NodeRunning, Stages: []record.NodeStage{{Name: "a"}, {Name: "b", Waiting: wait}}}, wait.Message},
		{record.RunNode{State: record.NodeIncomplete, History: []record.NodeChange{{State: record.NodeRunning}, {State: record.NodeIncomplete,
			Reason: "the run ended before step stop of stage restart"}}}, "the run ended before step stop of stage restart"},
		{record.RunNode{State: record.NodePending, History: []record.NodeChange{{Reason: "it appeared during the run"}}}, ""},
	} {
		if got := nodeReason(&c.node); got != c.want {
			t.Errorf("%s: %q, wanted %q", c.node.State, got, c.want)
		}
	}
}

func TestADecisionAboutANodeSaysWhatFollows(t *testing.T) {
	wait := &record.Wait{For: record.WaitRetry, Message: "attempt 2 of 3 starts at 12:00"}
	for want, c := range map[string]struct {
		node record.RunNode
		run  record.RunState
	}{
		"node a: DONE; the run had ended and stays FAILED, but other runs may use the node": {record.RunNode{State: record.NodeDone}, record.RunFailed},
		"node a: FAILED; this run has finished with the node, and other runs may use it":    {record.RunNode{State: record.NodeFailed}, record.RunRunning},
		"node a: WAITING; it continues with its next step, in the next batch of its stage":  {record.RunNode{State: record.NodeWaiting}, record.RunRunning},
		"node a: FAILED; run its outstanding `always` steps (sync) with: replictl run retry r": {record.RunNode{State: record.NodeFailed,
			Error: &record.Error{Data: record.Document{"always_left": []any{"sync"}}}}, record.RunFailed},
		"node a: RUNNING; it continues: attempt 2 of 3 starts at 12:00": {record.RunNode{State: record.NodeRunning,
			Stages: []record.NodeStage{{Waiting: wait}}}, record.RunRunning},
	} {
		c.node.Node = "a"
		if got := resolvedLine(&c.node, &record.Run{ID: "r", State: c.run}); got != want {
			t.Errorf("%q, wanted %q", got, want)
		}
	}
}

func TestCancellingARunThatHasOnlyWaitedLeavesNothingToUndo(t *testing.T) {
	run := &record.Run{Counts: map[record.NodeState]int{record.NodeCancelled: 1, record.NodeNotReached: 2}}
	if got := NotUndone(run, []record.RunNode{{}}); got != "" {
		t.Errorf("want nothing for a node without actions; got %q", got)
	}
	if got := NotUndone(run, []record.RunNode{{Actions: []record.Action{{State: record.ActionDone}}}}); !strings.Contains(got, "1 of 3 nodes") {
		t.Errorf("want the node counted after an action; got %q", got)
	}
}

func TestTheChangedSettingsIncludeThoseOfAnEarlierAttempt(t *testing.T) {
	node := record.RunNode{Node: "db-1", Actions: []record.Action{
		{State: record.ActionFailed, Changed: []record.SettingChange{{Name: "databases"}}}, {State: record.ActionDone, StartReport: &record.StartReport{}}}}
	if got := strings.Join(ChangedSettings(&record.Run{}, []record.RunNode{node}), "\n"); !strings.Contains(got, "databases  db-1") {
		t.Errorf("want the change of the first attempt; got %q", got)
	}
}

func TestAStageErrorIsNotRepeatedUnderARunThatLeftSomethingBehind(t *testing.T) {
	stage := &record.Error{Explanation: &record.Explanation{Headline: "1 node failed", Cause: []string{"The stage allows no failure."}, Advice: "Retry."}}
	whole := *stage.Explanation
	whole.Cause = append(whole.Cause, "Left behind: the server on n1 is down.")
	run := &record.Run{Error: &record.Error{Message: whole.Line(), Explanation: &whole}, Stages: []record.RunStage{{Name: "restart", Error: stage}}}
	if lines := stageErrorLines(run); lines != nil {
		t.Errorf("want no lines; got %q", lines)
	}
}
