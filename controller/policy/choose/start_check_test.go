package choose_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestARunAddsTheChecksThatItsPlaybookLacks(t *testing.T) {
	step := func(name string) string { return "{name: " + name + ", action: " + record.CommandPrefix + name + "}" }
	restart, stop, start := step("restart"), step("stop"), step("start")
	for name, c := range map[string]struct{ stages, want string }{
		"no stop":                  {"{name: a, steps: [" + step("backup") + "]}", "{false false [] []}"},
		"a built-in restart":       {"{name: a, steps: [{name: r, action: agent.replicante.io/restart}]}", "{true true [] []}"},
		"a built-in reboot":        {"{name: a, steps: [{name: r, action: agent.replicante.io/reboot}]}", "{true true [a] []}"},
		"a command":                {"{name: a, steps: [" + restart + "]}", "{true true [a] []}"},
		"a comparison of its own":  {"{name: a, steps: [" + restart + ", {name: c, action: agent.replicante.io/check_start}]}", "{true true [] []}"},
		"a rollback":               {"{name: a, on_failure: rollback, steps: [" + step("edit") + "], rollback: [" + restart + "]}", "{true true [] [a]}"},
		"a start in a later stage": {"{name: a, health: none, steps: [" + stop + "]}, {name: b, steps: [" + start + "]}", "{true true [b] []}"},
		"a start in a cleanup":     {"{name: a, health: none, steps: [" + stop + "]}, {name: b, always: true, steps: [" + start + "]}", "{true false [b] []}"},
		"a server that stays down": {"{name: a, health: none, steps: [" + stop + "]}", "{true false [] []}"},
		"a check that it is down":  {`{name: a, health: {check: 'node.status == "UNAVAILABLE"'}, steps: [` + stop + "]}", "{true false [] []}"},
	} {
		t.Run(name, func(t *testing.T) {
			parsed, err := playbook.Parse("p.yaml", []byte("{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: p}, spec: {stages: ["+c.stages+"]}}"))
			if err != nil {
				t.Fatal(err)
			}
			p, nodes := parsed[0], []record.Node{{NodeID: "n", Kinds: []string{record.FeatureStartCheck}}}
			missing := choose.MissingChecks(record.Run{}, p.Spec, nodes)
			if got := fmt.Sprint(missing); got != c.want {
				t.Fatalf("want %s; got %s", c.want, got)
			}
			document, err := missing.AddTo(p.Document, p.Spec)
			if err != nil {
				t.Fatal(err)
			}
			whole, err := playbook.Load(document)
			if err != nil {
				t.Fatal(err)
			}
			if left := choose.MissingChecks(record.Run{}, whole, nodes); left.Final || left.After != nil || left.AfterRollback != nil {
				t.Errorf("want nothing missing in the run's copy; got %+v", left)
			}
			if without := choose.MissingChecks(record.Run{}, p.Spec, []record.Node{{NodeID: "n"}}); without.Stops || without.Final || without.After != nil {
				t.Errorf("want no checks for a node without a driver; got %+v", without)
			}
		})
	}
}
