package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOutstandingStepsWithAlwaysAreNamed(t *testing.T) {
	sync := map[string]any{"node": "a", "always_left": []any{"sync"}}
	for want, got := range map[string]string{
		"resolved by an operator; step sync has always: true, and is outstanding": Error(&record.Error{Code: record.CauseResolved, Data: sync}),
		"steps a and b have always: true, and are outstanding": Error(&record.Error{Code: record.CodeAgentLost,
			Data: record.Document{"always_left": []any{"a", "b"}}}),
		"the run; steps with always are outstanding on a (sync), and 2 more nodes: a resume, or a cancel without kill, runs them": waitText(
			&record.Wait{For: record.WaitPause, Data: record.Document{"named": []any{sync}, "nodes": int64(3)}}),
	} {
		if !strings.HasSuffix(got, want) {
			t.Errorf("%q does not end with %q", got, want)
		}
	}
}

func TestAnExpressionThatIsOneValueIsNotRepeated(t *testing.T) {
	for code, key := range map[string]string{record.CauseCheckFalse: "check", record.CodeExpect: "expect"} {
		got := Error(&record.Error{Code: code, Data: record.Document{key: "a.paused", "values": []any{map[string]any{"name": "a.paused", "value": "false"}}}})
		if strings.Count(got, "a.paused is false") != 1 {
			t.Errorf("%s: %q", code, got)
		}
	}
}
