package playbook_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// twoStages returns a playbook whose two stages have the given keys.
func twoStages(t *testing.T, spec, first, second string) record.Problems {
	t.Helper()
	const steps = "steps: [{name: restart, action: x}]"
	return parse(t, "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: x}\nspec:\n"+spec+
		"  params: [{name: old, type: string}]\n  stages:\n    - name: replicas\n      "+steps+"\n"+indent(first)+"    - name: primary\n      "+steps+"\n"+indent(second))[0].Spec.Warnings()
}

func indent(keys string) string {
	if keys == "" {
		return ""
	}
	return "      " + strings.ReplaceAll(keys, "\n", "\n      ") + "\n"
}

// TestStagesThatDivideTheNodesByWhatCanChangeAreWarnedOf covers stages that select nodes by a fact such as the role, which a
// failover can change between the stages.
func TestStagesThatDivideTheNodesByWhatCanChangeAreWarnedOf(t *testing.T) {
	for _, c := range []struct{ first, second, fact string }{
		{`node.role == "SECONDARY"`, `node.role == "PRIMARY"`, "node.role"},
		{`node.role != "PRIMARY"`, `node.role == "PRIMARY"`, "node.role"},
		{`"PRIMARY" != node.role`, `node.role == 'PRIMARY'`, "node.role"},
		{`!(node.role == "PRIMARY")`, `node.role in ["PRIMARY"]`, "node.role"},
		{`!has(node.role) || node.role != "PRIMARY"`, `has(node.role) && node.role == "PRIMARY"`, "node.role"},
		{`has(node.role) ? node.role != "PRIMARY" : true`, `has(node.role) ? node.role == "PRIMARY" : false`, "node.role"},
		{`!has(node.role)`, `has(node.role)`, "node.role"},
		{`node.role in ["SECONDARY", "ARBITER"] && node.attributes.zone == "a"`, `node.role == "PRIMARY"`, "node.role"},
		{`node.status == "HEALTHY"`, `node.status != "HEALTHY"`, "node.status"},
		{`int(node.store_version.split(".")[0]) < 8`, `int(node.store_version.split(".")[0]) >= 8`, "node.store_version"},
		{`node.shards.all(s, s.role != "PRIMARY")`, `!node.shards.all(s, s.role != "PRIMARY")`, "node.shards"},
		{`node.store_id == params.old`, `node.store_id != params.old`, "node.store_id"},
	} {
		warnings := twoStages(t, "", "targets: |-\n  "+c.first, "targets: |-\n  "+c.second)
		want := "targets: stages replicas and primary divide the nodes by " + c.fact + ", which can change"
		if len(warnings) != 1 || warnings[0].Code != "divided_stages" || !strings.HasPrefix(warnings[0].Message, want) ||
			warnings[0].Path != "spec.stages[1].targets" || warnings[0].Line != 13 {
			t.Errorf("%s, %s: %+v", c.first, c.second, warnings)
		}
	}
}

func TestStagesThatDoNotDivideTheNodesByWhatCanChange(t *testing.T) {
	const replicas, primary = `targets: 'node.role == "SECONDARY"'`, `targets: 'node.role == "PRIMARY"'`
	for _, c := range []struct{ spec, first, second string }{
		{"", "", primary},
		{"", replicas, ""},
		{"", replicas, replicas},
		{"", replicas + "\npick: 1", primary},
		{"", replicas, primary + "\nalways: true"},
		{"  together: [[replicas, primary]]\n", replicas, primary},
		{"", replicas, `targets: 'node.id in results.replicas.restart && node.role == "PRIMARY"'`},
		{"", `targets: 'node.attributes.canary'`, `targets: '!node.attributes.canary'`},
		{"", `targets: 'node.id == params.old'`, `targets: 'node.id != params.old'`},
		{"", `targets: 'node.attributes.zone == "a" && node.role == "SECONDARY"'`, `targets: 'node.attributes.zone == "b" && node.role == "PRIMARY"'`},
		{"", `targets: 'node.status == "HEALTHY"'`, primary},
		{"", `targets: 'node.role == "SECONDARY" || node.status == "HEALTHY"'`, primary},
		{"", `targets: '` + strings.Repeat(`(node.role == "A" || node.role == "B") && `, 10) + `true'`, primary},
	} {
		if warnings := twoStages(t, c.spec, c.first, c.second); len(warnings) > 0 {
			t.Errorf("%s, %s: %v", c.first, c.second, warnings)
		}
	}
}

func TestARebootThatNothingWaitsForIsWarnedOf(t *testing.T) {
	for step, warned := range map[string]bool{
		"action: external.agent.replicante.io/reboot":                    true,
		"action: external.agent.replicante.io/safe-reboot":               true,
		"action: external.agent.replicante.io/Reboot_host":               true,
		"action: external.agent.replicante.io/reboot, wait_for: reboot":  false,
		"action: external.agent.replicante.io/reboot, wait_for: restart": false,
		"action: external.agent.replicante.io/restart-redis":             false,
		"action: external.agent.replicante.io/reboot-if-needed":          false,
		"action: external.agent.replicante.io/check-reboot-required":     false,
		"action: reboot.example/drain":                                   false,
	} {
		warnings := parse(t, "STAGE\n      rollback: [{name: undo, "+step+"}]\n")[0].Spec.Warnings()
		if warned != (len(warnings) == 1) || warned && (warnings[0].Code != "no_wait_for" || !strings.Contains(warnings[0].Message, "write wait_for: reboot")) {
			t.Errorf("%s: %v", step, warnings)
		}
	}
}

func TestAnExpectThatIgnoresHowTheActionEndedIsWarnedOf(t *testing.T) {
	for expect, warned := range map[string]bool{
		`!result.stdout.contains("Failed")`:           true,
		`!result.stdout.contains("result.exit_code")`: true,
		`!has(result.payload.error)`:                  true,
		`true`:                                        true,
		`result.exit_code == 0 && !result.stdout.contains("Failed")`: false,
		`!has(result.error) && result.payload.ok`:                    false,
	} {
		warnings := parse(t, "STEP\n          expect: '"+expect+"'\n")[0].Spec.Warnings()
		if warned != (len(warnings) == 1) || warned && (warnings[0].Code != "unchecked_exit" || !strings.Contains(warnings[0].Message, "write result.exit_code == 0 &&")) {
			t.Errorf("%s: %v", expect, warnings)
		}
	}
}

func TestWarningsAreOfTheirOwnDocument(t *testing.T) {
	named := func(name, text string) string {
		return strings.Replace(expand(text), "{name: x}", "{name: "+name+"}", 1)
	}
	text := named("a", "STAGE\n") + "---\n" + named("b", "STAGE\n    - {name: b, steps: [{name: r, action: reboot}]}\n") + "---\n" + named("c", "STAGE\n")
	var counts []int
	for _, p := range parse(t, text) {
		counts = append(counts, len(p.Spec.Warnings()))
	}
	if fmt.Sprint(counts) != "[0 1 0]" {
		t.Errorf("want a warning for the second document only; got %v", counts)
	}
}
