package playbook_test

import (
	"encoding/json"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
)

// FuzzExpressions evaluates every input that compiles. The cost must be bounded, and the result must be serializable.
func FuzzExpressions(f *testing.F) {
	for _, text := range []string{
		`node.role == "PRIMARY" && nodes.exists(n, n.status != "HEALTHY")`, `params.items.map(i, string(i)).join("-")`, `{'a': [1u, 2.5, duration("1h"), null]}`,
		`results.a.one["node-1"].payload.version.matches("^7[.]")`, `"x" + '}' + r"\{"`, `lists.range(3000).map(i, lists.range(3000).map(j, j)).size()`,
		`has(node.attributes.rack.row) ? node.shards[0].lag.value / 0 : secret('a')`, `timestamp("2026-01-01T00:00:00Z") + duration("999999h")`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		quoted, err := json.Marshal("${" + text + "}")
		if err != nil {
			t.Fatal(err)
		}
		playbooks, err := playbook.Parse("fuzz.yaml", []byte(expand("STEP\n          args: {a: "+string(quoted)+"}\n"+allParams)))
		if err != nil {
			return
		}
		args, _, err := playbooks[0].Spec.Stages[0].Steps[0].Args.Resolve(facts())
		if err != nil {
			return
		}
		if _, err := json.Marshal(args); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	})
}
