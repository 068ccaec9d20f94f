package playbook_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestWhatIsGivenNowIsCheckedMoreStrictlyThanWhatIsStored(t *testing.T) {
	parsed, err := playbook.Parse("", []byte("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: x}\nspec:\n  params:\n"+
		"    - {name: host, type: string, required: true}\n    - {name: note, type: string}\n    - {name: options, type: map}\n"+
		"    - {name: hosts, type: list}\n  stages:\n    - name: s\n      steps: [{name: a, action: x/a}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	spec := parsed[0].Spec
	for _, c := range []struct {
		name  string
		value any
		want  string
	}{
		{"host", "a", ""},
		{"note", "", ""},
		{"options", `{a: ""}`, ""},
		{"options", "{a: null, b: x}", ""},
		{"options", map[string]any{"a": nil, "b": "x"}, ""},
		{"hosts", `["a\u00a0b"]`, ""}, // an escaped character is deliberate
		{"host", "", "param host: is required, and its value is empty"},
		{"host", " \r\n", "param host: is required, and its value is empty"},
		{"options", "{a: }", "param options: a: has no value"},
		{"hosts", "['a\u200b']", "param hosts: [0]: has a zero-width space"},
	} {
		given := record.Document{"host": "a"}
		given[c.name] = c.value
		if _, problems := spec.BindParams(given); len(problems) > 0 {
			t.Errorf("%s=%q as it is stored: %v", c.name, c.value, problems)
		}
		got := ""
		if problems := spec.CheckGiven(given); len(problems) > 0 {
			got = problems.Error()
		}
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s=%q as it is given: %q, not %q", c.name, c.value, got, c.want)
		}
	}
}
