package text

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
)

func TestEveryCodeAndWaitHasAHeadlineOfOneClause(t *testing.T) {
	all := codes(t, "Code")
	maps.Copy(all, codes(t, "Cause"))
	delete(all, "CodeBadParams") // these two are lists of problems
	delete(all, "CodeBadWhere")
	headlines := map[string]string{}
	for name, code := range all {
		headlines[name] = explainRejection(&record.RejectedError{Code: code}).Headline
	}
	for name, reason := range constants(t, "../../record/wait.go", "Wait") {
		if waitExplainers[record.WaitReason(reason)] == nil {
			t.Errorf("record.%s has no explanation", name)
		}
		headlines[name] = explainWait(&record.Wait{For: record.WaitReason(reason)}).Headline
	}
	for name, headline := range headlines {
		if headline == "" || strings.ContainsAny(headline, ":;.{") {
			t.Errorf("record.%s: want a headline of one clause; got %q", name, headline)
		}
	}
}

// The errors and waits in testdata/samples.jsonl were produced by the engine, in its tests.
func TestExplanations(t *testing.T) {
	samples, err := os.ReadFile("testdata/samples.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for line := range strings.Lines(string(samples)) {
		var sample struct {
			Error *record.Error
			Wait  *record.Wait
		}
		if err := json.Unmarshal([]byte(line), &sample); err != nil {
			t.Fatal(err)
		}
		if sample.Wait != nil {
			fmt.Fprintf(&all, "wait %s: %s\n", sample.Wait.For, author.ForWait(sample.Wait).Explanation)
			wantOneWording(t, ForWait(sample.Wait).Message, ForWait(sample.Wait).Explanation)
		} else {
			fmt.Fprintf(&all, "%s: %s\n", sample.Error.Code, author.ForError(sample.Error).Explanation)
			wantOneWording(t, ForError(sample.Error).Message, ForError(sample.Error).Explanation)
		}
	}
	golden.Compare(t, "explanations.txt", all.String())
}

func TestExplanationsShowNoHashesAndNoExpressions(t *testing.T) {
	const raw = "3fa9c1d2e0b4"
	data := record.Document{"digest": raw, "other_digest": raw, "check": raw, "expect": raw, "targets": raw, "where": raw,
		"groups": []any{map[string]any{"digest": raw, "nodes": []any{"a"}}}}
	for code := range explainers {
		if got := ForError(&record.Error{Code: code, Data: data}).Explanation.String(); strings.Contains(got, raw) {
			t.Errorf("%s: want it without %s; got %s", code, raw, got)
		}
	}
}

func TestBracesInDataAreNotTakenForPlaceholders(t *testing.T) {
	got := ForError(&record.Error{Code: record.CodeFailed, Data: record.Document{"step": "s", "message": "bad {step} {x}; remove {step} first"}})
	if want := "step s failed\n  The agent reports: bad {step} {x}.\n  Remove {step} first."; got.Explanation.String() != want {
		t.Errorf("want %q; got %q", want, got.Explanation)
	}
}

func TestTheReasonOfAnUnreachableNodeIsNotAReportOfItsAgent(t *testing.T) {
	data := record.Document{"status": "UNREACHABLE", "status_reason": "connection timed out"}
	for _, code := range []string{record.CauseStatus, record.CauseNotInEffect, record.CodeHealthLost} {
		got := ForError(&record.Error{Code: code, Data: data}).Explanation
		if text := got.String(); strings.Contains(text, "agent reports") || !strings.Contains(text, "connection timed out") || got.Advice != checkAgent {
			t.Errorf("%s: want the reason, and the advice to check the agent; got %s", code, got)
		}
	}
}

func TestAdviceIsSplitOffAOneLineError(t *testing.T) {
	for line, want := range map[string]string{
		"the disk is full; make room":          "the disk is full\n  Make room.",
		"no token; run replictl login":         "no token\n  Run replictl login",
		"it is down; nothing was stopped":      "it is down; nothing was stopped",
		`it printed "a; run b"; check the log`: "it printed \"a; run b\"\n  Check the log.",
		"it failed (a; see b)":                 "it failed (a; see b)",
		"a; add b\nc; add d":                   "a; add b\nc; add d",
		"":                                     "",
	} {
		if got := explainParts(record.GuessParts(line)).String(); got != want {
			t.Errorf("%q: want %q; got %q", line, want, got)
		}
	}
}

func TestAMeasuredSettleTimeIsRounded(t *testing.T) {
	for settle, want := range map[string]string{"12.345678s": " 12s", "1.5s": " 1.5s", "2m": " 2m"} {
		data := record.Document{"stage": "s", "settle": settle, "timeout": "5m"}
		check := func(message string, e *record.Explanation) {
			if !strings.Contains(message, want) || !strings.Contains(e.String(), want) {
				t.Errorf("want %q in the message and in the explanation; got %q and %q", want, message, e)
			}
		}
		wait := ForWait(&record.Wait{For: record.WaitGate, Stage: "s", Data: data})
		check(wait.Message, wait.Explanation)
		for _, code := range []string{record.CodeHealthTimeout, record.CodeUnseenStart} {
			e := ForError(&record.Error{Code: code, Data: data})
			check(e.Message, e.Explanation)
		}
	}
}

func TestAWaitIsNotCalledUsualIfTheServersLogReportsACause(t *testing.T) {
	for reason, usual := range map[string]bool{"it is catching up": true, record.LogReports + "a full disk; it is catching up": false} {
		why := map[string]any{"code": record.CauseStatus, "data": map[string]any{"status": "JOINING", "status_reason": reason, "explained": !usual}}
		got := ForWait(&record.Wait{For: record.WaitGate, Stage: "s", Since: record.Now(),
			Data: record.Document{"unhealthy": int64(1), "named": []any{map[string]any{"node": "a", "error": why}}}}).Explanation.String()
		if strings.Contains(got, "This is usual") != usual || strings.Contains(got, "The server's log reports a full disk.") == usual {
			t.Errorf("%q: want either the cause, or a usual wait; got %s", reason, got)
		}
	}
}

func wantOneWording(t *testing.T, message string, e *record.Explanation) {
	t.Helper()
	for _, part := range append([]string{e.Headline, e.Advice, e.Command}, e.Cause...) {
		if !strings.Contains(message, part) || strings.Contains(message, "\n") {
			t.Errorf("want one line with %q; got %q", part, message)
		}
	}
}

func TestTheMessageOfAWaitHasNoAge(t *testing.T) {
	w := ForWait(&record.Wait{For: record.WaitNode, Data: record.Document{"code": record.CauseOtherWork, "next": "a",
		"work_since": Time(time.Now().Add(-5 * time.Hour))}})
	if strings.Contains(w.Message, "5h") || !strings.Contains(w.Explanation.String(), "5h") {
		t.Errorf("want the age only in the explanation; got %q and %q", w.Message, w.Explanation)
	}
}

func TestASoundHandOverDoesNotReadLikeAFailure(t *testing.T) {
	w := &record.Wait{For: record.WaitNode, Since: record.Now(), Data: record.WaitData(record.Document{"code": record.CauseMaxUnavailable, "next": "n2",
		"step": "restart", "out": int64(1), "named": []any{map[string]any{"node": "n1", "status": "UNHEALTHY"}}}, record.KeyHandedOver.Is(true))}
	if got := waitText(w); !strings.Contains(got, "settle after the hand-over") || strings.Contains(got, "blocked") {
		t.Errorf("want a usual wait; got %q", got)
	}
	w.Since = w.Since.Add(-record.RoutineFor)
	if got := waitText(w); !strings.Contains(got, "n1 is out of service") {
		t.Errorf("want the node that has not recovered; got %q", got)
	}
}

func TestTextOfUsersIsNeitherRewordedNorSplit(t *testing.T) {
	const own = "db cannot be asked: EOF; run it again"
	for _, e := range []*record.Error{
		{Code: record.CodeExit, Data: record.Document{"exit_code": int64(1), "last_stderr_line": own}},
		{Code: record.CodeCancelled, Data: record.Document{"reason": own}},
		{Code: record.CodeFailed, Message: own},
	} {
		if got := explainError(e).done().String(); !strings.Contains(got, own) {
			t.Errorf("want %q; got %q", own, got)
		}
	}
}

func TestRejectionsKeepTheHintsThatReleasedClientsMatch(t *testing.T) {
	for code, want := range map[string]string{record.CodePlaybookNotFound: "; apply it first", record.CodeUnknownNodes: "did you mean a?"} {
		if got := Rejection(&record.RejectedError{Code: code, Data: record.Document{"playbook": "p", "meant": "a"}}); !strings.HasSuffix(got, want) {
			t.Errorf("want %q at the end; got %q", want, got)
		}
	}
}

func TestAHoldKeepsTheWordsThatTheAnsibleRoleMatches(t *testing.T) {
	hold := map[string]any{"node": "a", "cluster": "c", "holder": "play", "state": string(record.HoldGranted), "granted_ts": Time(record.Now())}
	for _, w := range []*record.Wait{
		{For: record.WaitQueue, Data: record.Document{"hold": hold}},
		{For: record.WaitNode, Data: record.Document{"hold": hold, "code": record.CauseCopies}},
	} {
		for _, want := range []string{"node a is held by play (", "run: replictl node release a"} {
			if got := ForHold(record.Run{Waiting: w}).Waiting.Message; !strings.Contains(got, want) {
				t.Errorf("want %q; got %q", want, got)
			}
		}
	}
}

func TestTheGuardsOfBuiltInPlaybooksAreExplainedWithoutTheirNames(t *testing.T) {
	seen := 0
	for _, p := range builtin.All() {
		for _, stage := range values(p.Spec).objects("stages") {
			for part, check := range stage.object("guard").object("check") {
				seen++
				why := map[string]any{"code": record.CauseCheckFalse, "data": map[string]any{"part": part, "check": check}}
				got := waitText(&record.Wait{For: record.WaitGuard, Data: record.Document{"error": why}}) +
					Error(&record.Error{Code: record.CodeGuardTimeout, Data: record.Document{"why": why}})
				if strings.Contains(got, part) || strings.Contains(got, "guard") {
					t.Errorf("%s: want a row in builtinChecks; got %q", p.Name, got)
				}
			}
		}
	}
	if seen == 0 {
		t.Error("want guards; got none")
	}
}

func TestAnOrdinaryReleaseDoesNotAdviseToGiveUpTheHold(t *testing.T) {
	now := record.Now()
	for ago, givesUp := range map[time.Duration]bool{0: false, 6 * time.Second: false, record.RoutineFor: true} {
		hold := record.Hold{Node: "a", RunID: "r", State: record.HoldReleased}
		w := ForWait(&record.Wait{For: record.WaitHold, Node: "a", Since: now.Add(-time.Hour), Until: new(now.Add(record.HoldReturnTimeout - ago)),
			Data: record.Document{"hold": hold.Data()}})
		if strings.Contains(w.Message, "--kill") != givesUp || (w.Explanation.Command != "") != givesUp {
			t.Errorf("%s after the release: got %q and %q", ago, w.Message, w.Explanation)
		}
	}
}

func TestAReassignmentIsNotCalledAResharding(t *testing.T) {
	got := Error(&record.Error{Code: record.CauseOtherWork, Data: record.Document{"next": "a", "kind": string(record.WorkResharding), "why": "a reassignment is moving t-0"}})
	if !strings.HasPrefix(got, "node a is busy with a data migration") {
		t.Errorf("got %q", got)
	}
}

func TestALineAboutANodeNamesItOnce(t *testing.T) {
	for headline, want := range map[string]string{
		"node db-1 is unreachable":        "Node db-1 is unreachable.",
		"the server of node db-1 is down": "The server of node db-1 is down.",
		"node db-10 is unreachable":       "Node db-1: node db-10 is unreachable.",
		"the step has failed":             "Node db-1: the step has failed.",
	} {
		if got := (values{}).headline(headline).linesAbout("Node", "db-1")[0]; got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
