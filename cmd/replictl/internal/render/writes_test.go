package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
)

// runWith returns a run as the API sends it. Call it in a synctest bubble, because the texts depend on the time.
func runWith(state record.RunState, wait *record.Wait, shards ...record.ShardWrites) record.Run {
	start := time.Now().Add(-time.Hour)
	run := record.Run{ID: "r1", Cluster: "shop", Playbook: record.PlaybookCopy{Name: "restart", Revision: 1}, State: state, CreatedTS: start, StartTS: &start,
		Waiting: wait, Writes: &record.RunWrites{Shards: shards}}
	if state.Final() {
		run.EndTS, run.Writes.LongestPause = new(time.Now()), &record.WritePause{Shard: "main", Since: start, MS: 21400}
	}
	return text.ForRun(run)
}

func downFor(d time.Duration) record.ShardWrites {
	return record.ShardWrites{Shard: "main", State: record.WritesDown, Since: new(time.Now().Add(-d)), Node: "n1", Cause: "Writes are paused for a hand-over.",
		Advice: "Read Sentinel's log.", Alarm: d >= record.WritesAlarmAfter}
}

func waitedFor(d time.Duration, reason record.WaitReason, data record.Document) *record.Wait {
	data["step"], data["next"] = "restart", "n1"
	return &record.Wait{For: reason, Since: time.Now().Add(-d), Until: new(time.Now().Add(time.Hour)), Stage: "restart", Node: "n1", Data: data}
}

func TestTheFirstScreenNamesTheCauseAndTheNextStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		up, unknown := record.ShardWrites{State: record.WritesUp}, record.ShardWrites{State: record.WritesUnknown}
		announced := record.ShardWrites{Shard: "solo", State: record.WritesDown, Since: new(time.Now().Add(-time.Hour)), Announced: true}
		settling := record.Document{"code": record.CauseUnsafeToStop, "why": "a failover by Sentinel is under way", "handed_over": true}
		backup := waitedFor(time.Minute, record.WaitNode, record.Document{"code": record.CauseOtherWork, "kind": "backup", "why": "pg_dump is running",
			"work_since": text.Time(time.Now().Add(-20 * time.Minute))})
		backup.Until = nil
		var all []string
		var runs []record.Run
		for _, c := range []struct {
			name string
			run  record.Run
		}{
			{"a short pause", runWith(record.RunRunning, nil, downFor(2*time.Second))},
			{"an alarm beside announced downtime", runWith(record.RunRunning, nil, announced, downFor(21*time.Second), unknown, up)},
			{"an end without writes", runWith(record.RunCancelled, nil, downFor(21*time.Second))},
			{"just after a hand-over", runWith(record.RunRunning, waitedFor(time.Second, record.WaitNode, settling), up)},
			{"long after a hand-over", runWith(record.RunRunning, waitedFor(time.Minute, record.WaitNode, settling), up)},
			{"a backup", runWith(record.RunRunning, backup, unknown)},
			{"a blocked hand-over", runWith(record.RunRunning, waitedFor(time.Second, record.WaitNode, record.Document{"code": record.CauseHandOverBlocked, "why": "no replica has caught up"}), up)},
			{"a long step", runWith(record.RunRunning, waitedFor(time.Minute, record.WaitStep, record.Document{"why": "nothing listens"}), up)},
		} {
			v := View{Run: c.run}
			runs = append(runs, c.run)
			all = slices.Concat(all, []string{"== " + c.name}, Overview(v, PlainWidth, layout.Unbounded, time.Now()), SuggestionLines(AfterRun(v), PlainWidth),
				[]string{EndedWithoutWrites(&c.run)})
			if Blocked(&c.run) {
				t.Errorf("%s: want --wait to go on; got a blocked run", c.name)
			}
		}
		all = slices.Concat(all, []string{"== the list"}, ListOutages(runs, time.Now()))
		golden.Compare(t, "writes.txt", layout.Lines(all...)+Runs(runs, false)(layout.Style{}))
	})
}

func TestChangesWithoutAnEventArePrintedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := EventPrinter{To: &out}
		poll := func(wait *record.Wait, shard record.ShardWrites) {
			for range 3 {
				p.PrintChanges(new(runWith(record.RunRunning, wait, shard)), time.Now())
				time.Sleep(time.Second)
			}
		}
		event := func(kind record.EventType, data record.Document) {
			p.Print(text.ForListedEvent(record.Event{TS: time.Now(), Type: kind, Node: "n1", Data: data}, false))
		}
		up, alarm := record.ShardWrites{Shard: "main", State: record.WritesUp}, downFor(time.Minute)
		for _, after := range []record.WriteState{record.WritesUp, record.WritesUnknown} {
			poll(nil, downFor(0))
			poll(nil, record.ShardWrites{Shard: "main", State: after})
		}
		event(record.EventWritesDown, alarm.Data())
		poll(nil, alarm)
		event(record.EventWritesUp, record.Document{"shard": "main", "writes": "up", "pause_ms": int64(75000)})
		for percent := range 3 {
			poll(waitedFor(0, record.WaitStep, record.Document{"why": fmt.Sprintf("the server has loaded %d%%", percent)}), up)
		}
		event(record.EventRunFinished, record.Document{"state": "CANCELLED", "writes_down": map[string]any(alarm.Data())})
		golden.Compare(t, "changes.txt", out.String())
	})
}

func TestAPostponedActionIsNoFailure(t *testing.T) {
	postponed := record.Action{Step: "hand_over", Attempt: 1, State: record.ActionFailed, Error: &record.Error{Code: record.CodePostponed, Data: record.Document{"message": "it lags"}}}
	node := text.ForNode(record.RunNode{Actions: []record.Action{postponed, {Step: "hand_over", Attempt: 2, State: record.ActionRunning}}})
	history, _ := record.NewNodeRun(&record.RunSummary{}, &node)
	for _, got := range []string{workReason(&node), nodeStepsText(&history), Logs([]ActionLog{{State: postponed.State, Error: node.Actions[0].Error}}, false)} {
		if strings.Contains(strings.ToLower(got), "fail") || strings.Contains(got, "attempts") {
			t.Errorf("want no failure and no count of attempts; got %q", got)
		}
	}
}

func TestANodeShowsItsOtherWorkOnceAndNoStaleWrites(t *testing.T) {
	now := time.Now()
	node := record.Node{Status: record.StatusHealthy, ObservedTS: &now, UnsafeToStop: "a dump runs", Upkeep: &record.Upkeep{Driver: "postgresql",
		Writes: &record.WritesReport{State: record.WritesUp}, OtherWork: []record.OtherWork{{What: "a dump runs", Since: now.Add(-10 * time.Minute)}}}}
	if got := Node(node, false); strings.Count(got, "a dump runs") != 1 || !strings.Contains(got, "(10m)") || !strings.Contains(got, " up\n") {
		t.Errorf("want writes up, and the work once with its age; got:\n%s", got)
	}
	node.Status = record.StatusUnreachable
	if got := Node(node, false); strings.Contains(got, " up\n") {
		t.Errorf("want writes unknown; got:\n%s", got)
	}
}

func TestTheReasonForARetryStaysUntilTheNextResult(t *testing.T) {
	ended := func(stage, code string) record.Action {
		return record.Action{Stage: stage, Step: "a", Attempt: 1, State: record.ActionFailed, FinishTS: new(time.Now()),
			Error: &record.Error{Code: code, Data: record.Document{"message": "it lags"}}}
	}
	next := record.Action{Stage: "s", Step: "a", Attempt: 2, State: record.ActionRunning}
	for _, c := range []struct {
		state   record.NodeStageState
		actions []record.Action
		want    string
	}{
		{record.NodeStageReady, []record.Action{ended("s", record.CodePostponed)}, "the last attempt could not begin: it lags"},
		{record.NodeStageActing, []record.Action{ended("s", record.CodePostponed), next}, "the last attempt could not begin: it lags"},
		{record.NodeStageReady, []record.Action{ended("s", record.CodeHandOverFailed)}, "attempt 1 failed: the hand-over failed. The agent reports: it lags. The agent does not repeat the hand-over, because each attempt can stop writes"},
		{record.NodeStageReady, []record.Action{ended("earlier", record.CodePostponed)}, ""},
	} {
		node := text.ForNode(record.RunNode{Actions: c.actions, Stages: []record.NodeStage{{Name: "s", State: c.state}}})
		if got := workReason(&node); got != c.want {
			t.Errorf("want %q for a node that is %s; got %q", c.want, c.state, got)
		}
	}
}
