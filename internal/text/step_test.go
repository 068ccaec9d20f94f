package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOutstandingStepsWithAlwaysAreNamed(t *testing.T) {
	sync := map[string]any{"node": "a", "always_left": []any{"sync"}}
	for want, got := range map[string]string{
		`resolved by an operator. Steps marked "always" still have to run on the node: sync.`: Error(&record.Error{Code: record.CauseResolved, Data: sync}),
		"still have to run on the node: a and b.": Error(&record.Error{Code: record.CodeAgentLost,
			Data: record.Document{"always_left": []any{"a", "b"}}}),
		`on node a: sync. … and 2 more. The steps marked "always" run after a resume, or after a cancel without kill.`: waitText(
			&record.Wait{For: record.WaitPause, Data: record.Document{"named": []any{sync}, "nodes": int64(3)}}),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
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
