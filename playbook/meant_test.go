package playbook_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// withValue returns a playbook with one line inserted into its stage, and another into its step's args.
func withValue(stage, arg string) string {
	return "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: x}\nspec:\n  stages:\n    - name: a\n      " + stage +
		"\n      steps:\n        - name: b\n          action: external.agent.replicante.io/b\n          args:\n            " + arg + "\n"
}

func TestCharactersThatNobodyMeansAreRefused(t *testing.T) {
	for _, c := range []struct{ stage, arg, want string }{
		{`targets: 'node.role != "PRIMARY` + "\u200b" + `"'`, "a: 1", "7:38: targets: has a zero-width space (U+200B) here"},
		{`targets: 'node.role != "“PRIMARY”"'`, "a: 1", "7:31: targets: the typographic quotes are part of this text"},
		{"max_failures: 1", "host: \"db\u00a01\"", "12:22: host: has a no-break space (U+00A0) here"},
		{"max_failures: 1", "host: '${node.id + \"\u200b\"}'", "12:33: host: has a zero-width space"},
		{"max_failures: 1", "host: “db1”", "12:19: host: “ is not a quote in YAML"},
		{"max_failures: 1", "host:", "12:13: host: has no value"},
		{"max_failures: 1", "hosts: [{name: }]", "12:22: name: has no value"},
		{"max_failures: 1", "hosts:\n              -\n              - db1", "hosts[0]: has no value"},
	} {
		_, err := playbook.Parse("x.yaml", []byte(withValue(c.stage, c.arg)))
		if problems := (record.Problems{}); !errors.As(err, &problems) || len(problems) != 1 || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, %s: got %v, wanted %s", c.stage, c.arg, err, c.want)
		}
	}
}

func TestLabelsThatSelectClustersAreWhatTheyLookLike(t *testing.T) {
	for _, document := range []string{
		"kind: Cluster\nmetadata: {name: c, labels: {LABEL}}",
		"kind: Freeze\nmetadata: {name: f}\nspec: {selector: {LABEL}, reason: sales}",
		"kind: Schedule\nmetadata: {name: s}\nspec: {playbook: p, cron: '0 2 * * *', selector: {LABEL}}",
	} {
		for label, want := range map[string]string{
			"env: \u201cproduction\u201d": "is not a quote in YAML", "env: \"production\u200b\"": "U+200B", "env\u200b: production": "U+200B",
		} {
			text := "apiVersion: replicante.io/v1\n" + strings.Replace(document, "LABEL", label, 1)
			if _, err := playbook.ParseDocuments("x.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q gives %v, want %q", text, err, want)
			}
		}
	}
}

func TestASchedulesExpressionIsCheckedBeforeItsPlaybookIsKnown(t *testing.T) {
	_, err := playbook.ParseDocuments("x.yaml", []byte("apiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: x}\nspec:\n  playbook: x\n  cluster: c\n"+
		"  cron: 0 3 * * *\n  where: 'node.role == \"PRIMARY\u200b\"'\n  params: {host: }\n"))
	for _, want := range []string{"x.yaml:8:32: where: has a zero-width space", "x.yaml:9:12: host: has no value"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing: %v", want, err)
		}
	}
}

func TestWhatIsMeantIsAccepted(t *testing.T) {
	for _, arg := range []string{
		`text: "10\u00a0%"`, `text: it’s “done”`, `text: '“done”'`, "text: \"👩\u200d💻 می\u200cخواهم 再起動\u3000中\"", "none: null", "none: ~", `none: ""`, `text: '${"\u200b"}'`,
	} {
		if _, err := playbook.Parse("x.yaml", []byte(withValue("max_failures: 1", arg))); err != nil {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

func TestWhatWasStoredStillStartsWithAWarning(t *testing.T) {
	spec, err := playbook.Load(record.Document{"stages": []any{map[string]any{
		"name": "a", "targets": "node.role != \"PRIMARY\u200b\"",
		"steps": []any{map[string]any{"name": "b", "action": "external.agent.replicante.io/b", "args": map[string]any{"host": "db\u00a01", "none": nil}}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(spec.Warnings()); !strings.Contains(got, "targets: has a zero-width space") || !strings.Contains(got, "host: has a no-break space") {
		t.Errorf("the warnings are %s", got)
	}
	where := "node.role == \"PRIMARY\u200b\""
	if _, problems := spec.Where(where); len(problems) > 0 {
		t.Errorf("what a run was stored with is refused: %v", problems)
	}
	if _, problems := spec.ParseWhere(where); len(problems) != 1 {
		t.Errorf("what is given now has the problems %v", problems)
	}
}
