package render

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
)

func TestTheLogsSayThatAnEarlierAttemptKeepsNoOutput(t *testing.T) {
	code := 3
	out := Logs([]ActionLog{
		{Node: "a", Stage: "s", Step: "one", Attempt: 1, State: record.ActionFailed, ExitCode: &code, Error: &record.Error{Code: record.CodeExit, Message: `exit code 3: "no"`,
			Data: record.Document{"exit_code": int64(3)}}},
		{Node: "a", Stage: "s", Step: "one", Attempt: 2, State: record.ActionDone},
		{Node: "a", Stage: "s", Step: "two", Attempt: 1, State: record.ActionDone, Stdout: "x\n"},
	}, false)
	want := "a  s/one  attempt 1  FAILED: exit code 3: \"no\"\n  its output is not kept: attempt 2 followed\n" +
		"a  s/one  attempt 2  DONE\na  s/two  attempt 1  DONE\n  stdout:\n    x\n"
	if out != want {
		t.Errorf("want a note for the earlier attempt; got %s", out)
	}
}

func TestLogsNodesAndTheOverviewShowDigests(t *testing.T) {
	node := record.RunNode{Node: "a", Actions: []record.Action{{Digest: record.Digest{Action: "77ab", Program: "3fa9"}}, {}}}
	run := record.Run{Warnings: []record.Error{{Code: record.CodeRanDifferently, Message: "they differ"}}}
	for want, got := range map[string]string{
		"\n  digest: program 3fa9, action 77ab\n": Logs(LogsOf(&node), true),
		" 3fa9\n":              RunNodes([]record.RunNode{node}, &run)(layout.Style{}),
		"warning: they differ": strings.Join(Overview(View{Run: run}, PlainWidth, MaxReasonLines, time.Now()), "\n"),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
