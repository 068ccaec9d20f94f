package recap

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// pastLines returns the lines of a history, the newest first. Each change is "TIME|KIND|NODES|FROM|TO|REASON|late", and may end early. TIME may be
// a period, such as 1s-9s. If there is a run, it has caused the changes of primary and the interruptions.
func pastLines(t *testing.T, run *record.Run, changes ...string) []record.HistoryLine {
	h := History{Condition: &record.Condition{}, Now: noon.Add(time.Hour)}
	if run != nil {
		run.ID, run.Playbook.Name, run.State, run.CreatedTS, run.EndTS = "run", "restart", record.RunDone, noon, new(noon.Add(time.Minute))
		h.Entries, h.Runs = append(h.Entries, text.RunInHistory(run, h.Now)), map[string]*record.Run{run.ID: run}
	}
	for i, change := range changes {
		f := strings.Split(change+"||||", "|")
		from, until, _ := strings.Cut(f[0], "-")
		after, err := time.ParseDuration(from)
		last, lastErr := time.ParseDuration(cmp.Or(until, from))
		if err != nil || lastErr != nil {
			t.Fatal(err, lastErr)
		}
		nodes := strings.Fields(f[2])
		e := record.HistoryEntry{ID: fmt.Sprintf("%03d", i), Kind: record.HistoryKind(f[1]), TS: noon.Add(after), LastTS: noon.Add(last), Nodes: nodes,
			NodeCount: len(nodes), Times: len(nodes), HistoryDetails: record.HistoryDetails{From: f[3], To: f[4], Reason: f[5], Unplanned: true, Late: f[6] != ""}}
		if run != nil && isOneOf(&e, record.HistoryPrimary, record.HistoryInterrupted) {
			e.RunID, e.Unplanned = run.ID, false
		}
		if e.Kind == record.HistoryWritesUp { // outages begin at noon
			e.PauseMS = after.Milliseconds()
		}
		h.Entries = append(h.Entries, text.ForHistory(e))
	}
	_, past := h.Lines()
	listed := map[string]bool{}
	for _, l := range past {
		for _, e := range l.Entries {
			listed[e.ID] = true
		}
	}
	if len(listed) != len(h.Entries) {
		t.Errorf("the lines have only %d of %d entries", len(listed), len(h.Entries))
	}
	return past
}

// told returns the texts of pastLines.
func told(t *testing.T, run *record.Run, changes ...string) string {
	var lines []string
	for _, l := range pastLines(t, run, changes...) {
		lines = append(lines, l.Text)
	}
	return strings.Join(lines, "\n")
}

const (
	runDone    = "run of restart ended DONE after 1m0s"
	handedOver = runDone + "; node b took over from a as primary"
)

func wantLines(t *testing.T, want, got string) {
	t.Helper()
	if got != want {
		t.Errorf("want\n%s\ngot\n%s", want, got)
	}
}

func TestAPassingRoleHasNoLineOfItsOwn(t *testing.T) {
	const recovering, down = "9s|role|b|SECONDARY|RECOVERING", "9.001s|down|b|SECONDARY|UNHEALTHY"
	wantLines(t, handedOver, told(t, &record.Run{}, recovering, down, "10s|up|b", "10s|primary|b|a"))
	wantLines(t, "failover: node b took over from a as primary", told(t, nil, recovering, "10s|primary|b|a"))
	wantLines(t, "node b was UNHEALTHY for 5m0s", told(t, nil, recovering, down, "309s|role|b|RECOVERING|SECONDARY", "309s|up|b"))
	wantLines(t, "node c changed from SECONDARY to RECOVERING\n"+handedOver, told(t, &record.Run{}, "9s|role|c|SECONDARY|RECOVERING", "10s|primary|b|a"))
	wantLines(t, "node b became UNHEALTHY\nnode b changed from SECONDARY to RECOVERING", told(t, nil, recovering, down))
}

func TestNodesThatFollowANewPrimaryAtOnceAreNotCalledUnhealthy(t *testing.T) {
	const down, promoted = "19s|down|b c|SECONDARY|UNHEALTHY", "20s|primary|b|a"
	wantLines(t, handedOver, told(t, &record.Run{}, down, promoted, "21s|up|b c"))
	wantLines(t, handedOver+"; unhealthy meanwhile: c", told(t, &record.Run{}, down, promoted, "21s|up|b", "40s|up|c"))
	wantLines(t, handedOver+"; unhealthy meanwhile: c", told(t, &record.Run{}, "6s|down|c|SECONDARY|UNHEALTHY", promoted, "21s|up|c"))
	wantLines(t, "node c was UNAVAILABLE for 2s\n"+handedOver, told(t, &record.Run{}, "19s|down|c|SECONDARY|UNAVAILABLE", promoted, "21s|up|c"))
	outage := []string{"0s|writes_down|a||down", "1s|down|b c|SECONDARY|UNHEALTHY", "20s|writes_up|a||up", "21s|up|b c"}
	wantLines(t, "writes were down for about 20s; unhealthy meanwhile: b, c", told(t, nil, outage...))
	wantLines(t, "failover: node b took over from a as primary; writes were down for about 20s", told(t, nil, append(outage, promoted)...))
}

func TestARetriedRunSaysWhyItHadFailed(t *testing.T) {
	failure := &record.Error{Code: record.CodeMaxFailures, Data: record.Document{"stage": "restart", "failed": int64(1), "nodes": int64(3),
		"named": []any{map[string]any{"node": "c", "error": map[string]any{"code": "server_down", "data": map[string]any{"step": "restart",
			"message": "nothing listens at c:6379", "last_stderr_line": "Can't open the log file"}}}}}}
	wantLines(t, runDone+"; it had FAILED (1 of 3 nodes failed in stage restart. Node c: the server did not start), and was retried",
		told(t, &record.Run{Retries: 1, Stages: []record.RunStage{{State: record.StageFailed, Error: failure}, {Pass: record.PassRetry}}}))
	wantLines(t, runDone+"; it was retried 2 times", told(t, &record.Run{Retries: 2}))
}

func TestALineAboutSeveralNodesSaysWhoseCauseItGives(t *testing.T) {
	const silent, up = "0s|silent|c a b|||its agent is gone", "9s|up|a b c"
	wantLines(t, "nodes a, b, c were silent for up to 9s (each node: its agent is gone)", told(t, nil, silent, up))
	wantLines(t, "nodes a, b, c were not healthy for up to 9s (node a: port 1 is closed)",
		told(t, nil, silent, "1s|down|b||UNKNOWN|port 2 is closed|late", "2s|down|a||UNKNOWN|port 1 is closed|late", up))
	wantLines(t, "nodes a, b, c were not healthy for up to 9s (each of a, c: it hangs)", told(t, nil, silent, "1s|down|c a||UNKNOWN|it hangs|late", up))
	wantLines(t, "found: nodes a, b, c would not come back well from a restart (each node: It is full)", told(t, nil, "0s|finding|c a b||bad_start|It is full."))
}

func TestAProblemNeverGetsTheEndOrTheCauseOfAnother(t *testing.T) {
	wantLines(t, "node b was UNHEALTHY for 5s (later)\nnode b was UNHEALTHY for 1s (short)",
		told(t, nil, "1s-9s|up|b", "8s|down|b||UNHEALTHY|short", "100s|down|b||UNHEALTHY|later", "105s|up|b"))
	wantLines(t, "node a was UNKNOWN for 10s (wrong password)\nnode a became UNAVAILABLE",
		told(t, nil, "0s|down|a||UNAVAILABLE", "600s|down|a||UNKNOWN|wrong password", "610s|up|a"))
	wantLines(t, "node a was UNKNOWN for 10s (wrong password)\nfailover: node b took over from a as primary",
		told(t, nil, "0s|primary|b|a", "40s|down|a|PRIMARY|UNKNOWN|wrong password", "50s|up|a"))
}

func TestStandbysThatWaitForTheirRestartedPrimaryBelongToTheLineOfTheRun(t *testing.T) {
	const restarted = "20s-50s|interrupted|b c a"
	const lost, starting = "45s|down|b|SECONDARY|UNHEALTHY|it does not stream", "48s|down|c|SECONDARY|UNHEALTHY|the database system is starting up"
	wantLines(t, runDone, told(t, &record.Run{}, restarted, lost, starting, "51s|up|b c"))
	wantLines(t, runDone+"; unhealthy meanwhile: c", told(t, &record.Run{}, restarted, lost, starting, "51s|up|b", "80s|up|c"))
	wantLines(t, runDone+"; writes paused for about 30s",
		told(t, &record.Run{Writes: &record.RunWrites{LongestPause: &record.WritePause{MS: 30_000}}}, restarted, "21s|down|b|SECONDARY|UNHEALTHY", "55s|up|b"))

	wantLines(t, "node b was UNHEALTHY for 5m0s (it does not stream)\n"+runDone, told(t, &record.Run{}, restarted, lost, "345s|up|b"))
	wantLines(t, "node b was UNAVAILABLE for 6s\n"+runDone, told(t, &record.Run{}, restarted, "45s|down|b|SECONDARY|UNAVAILABLE", "51s|up|b"))
	wantLines(t, "node b was UNHEALTHY for 6s (it does not stream)\n"+runDone, told(t, &record.Run{}, lost, "51s|up|b"))
	wantLines(t, "node b was UNHEALTHY for 2s\n"+runDone,
		told(t, &record.Run{StartTS: new(noon)}, "2s|interrupted|a", "40s|down|b|SECONDARY|UNHEALTHY", "42s|up|b"))
}

func TestTheLengthOfARunLeavesOutItsTimeInTheQueue(t *testing.T) {
	wantLines(t, "run of restart ended DONE after 20s", told(t, &record.Run{StartTS: new(noon.Add(40 * time.Second))}))
}

func TestARunDoesNotAnswerForAnOutageFromBeforeItsFirstAction(t *testing.T) {
	for beforeRun, want := range map[bool]string{true: runDone + " ", false: runDone + ", with writes still down error"} {
		run := &record.Run{ID: "run", State: record.RunDone, CreatedTS: noon, EndTS: new(noon.Add(time.Minute)),
			Writes: &record.RunWrites{Shards: []record.ShardWrites{{State: record.WritesDown, Since: &noon, Alarm: true, BeforeRun: beforeRun}}}}
		run.Playbook.Name = "restart"
		h := History{Condition: &record.Condition{}, Entries: []record.HistoryEntry{text.RunInHistory(run, noon)}, Runs: map[string]*record.Run{run.ID: run}}
		_, past := h.Lines()
		wantLines(t, want, past[0].Text+" "+string(past[0].Severity))
	}
}

func TestEachErrorFindingIsInALineThatIsAnError(t *testing.T) {
	const found, ended = "1s|finding|a||server_down", "61s|finding_ended|a||server_down"
	for want, changes := range map[string][]string{
		"error: found for 1m0s: the server of node a is down\nwarning: node a was silent for 1m0s": {"0s|silent|a", found, "60s|up|a", ended},
		"error: node a was UNAVAILABLE for 1m0s":                                                   {"0s|down|a||UNAVAILABLE", found, "60s|up|a", ended},
		"error: failover: node b took over from a as primary; node a was UNAVAILABLE for 1m0s": {
			"0s|down|a|PRIMARY|UNAVAILABLE", found, "9s|primary|b|a", "60s|up|a", ended},
		"error: found: node a would not come back well from a restart": {"0s|finding|a||bad_start"},
		"warning: found: node a might not start after a reboot":        {"0s|finding|a||bad_boot"},
	} {
		var got []string
		for _, l := range pastLines(t, nil, changes...) {
			got = append(got, string(l.Severity)+": "+l.Text)
		}
		wantLines(t, want, strings.Join(got, "\n"))
	}
}

func TestAServerThatIsStillDownHasOneLine(t *testing.T) {
	for _, begin := range []record.HistoryEntry{{Kind: record.HistorySilent}, {Kind: record.HistoryDown, HistoryDetails: record.HistoryDetails{To: "UNAVAILABLE"}}} {
		down := record.ClusterFinding{Code: record.FindingServerDown, Severity: record.SeverityError, Nodes: []string{"a"}, Since: noon}
		h := History{Condition: text.ForCondition(record.Condition{Findings: []record.ClusterFinding{down}}, noon), Now: noon}
		for i, e := range []record.HistoryEntry{begin, {Kind: record.HistoryFinding, HistoryDetails: record.HistoryDetails{To: string(down.Code)}}} {
			e.ID, e.TS, e.LastTS, e.Nodes, e.NodeCount, e.Times = fmt.Sprint(i), noon, noon, down.Nodes, 1, 1
			h.Entries = append(h.Entries, text.ForHistory(e))
		}
		if lasting, past := h.Lines(); len(lasting) != 1 || len(lasting[0].Entries) != 2 || len(past) != 0 {
			t.Errorf("after %s: want one lasting line with both entries; got %+v and %+v", begin.Kind, lasting, past)
		}
	}
}
